//! Plans the operations of the nodes that a write has changed, so that its caller sees their result.

use navarch_analysis::due_changes;
use navarch_host::Instant;

use crate::{Author, Caller, Committed, FleetStore};

/// How often a plan is made again for one write, because other writes have changed its nodes.
const ROUNDS: usize = 4;

impl FleetStore {
    /// Proposes what has become due for the `changed` nodes, on behalf of the write's author. The
    /// write stands even if this fails: the `operations` controller then makes the plan.
    pub(crate) async fn follow_up(
        &self,
        mut changed: Vec<String>,
        caller: Caller<'_>,
        author: &Author,
        deadline: Instant,
        write: &mut Committed,
    ) {
        let author = Author { request: None, ..author.clone() };
        for _ in 0..ROUNDS {
            let ids = std::mem::take(&mut changed);
            let plans =
                due_changes(&self.view().fleet, ids.iter().map(String::as_str), self.log_time());
            for plan in plans {
                let Ok(done) = self.commit(caller, plan, &author, deadline).await else { return };
                write.index = done.index;
                changed.extend(done.accepted.changed_nodes);
            }
        }
    }
}
