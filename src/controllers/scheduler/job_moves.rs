//! Remembers the jobs that have just left a node or started on it. A job that a failure has crashed can
//! disappear before the failure is known.

use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{LogTime, Node};
use navarch_scheduler::Work;

use super::view::SchedulerView;

/// How long a move is remembered, in milliseconds.
pub(super) const REMEMBER_MS: u64 = 120_000;

/// A job that one poll has on a node, and the poll before or after it has not.
pub(super) struct Move {
    pub(super) job: Work,
    /// The scheduler's name for the node.
    pub(super) node_name: String,
    /// The time of the poll without the job.
    pub(super) at_ms: u64,
    /// Whether the node did not respond in that poll.
    pub(super) is_cut_off: bool,
}

/// The recent moves, by node ID.
#[derive(Default)]
pub(super) struct JobMoves {
    previous: Option<Arc<SchedulerView>>,
    departed: BTreeMap<String, Vec<Move>>,
    arrived: BTreeMap<String, Vec<Move>>,
}

fn is_same(one: &Work, other: &Work) -> bool {
    (&one.id, &one.attempt) == (&other.id, &other.attempt)
}

impl JobMoves {
    /// Notes the jobs that have left their nodes or started since the previous poll.
    pub(super) fn compare(&mut self, view: &Arc<SchedulerView>) {
        let Some(previous) = self.previous.replace(Arc::clone(view)) else { return };
        for (changes, with, without) in
            [(&mut self.departed, &previous, view), (&mut self.arrived, view, &previous)]
        {
            changes.retain(|_, moves| {
                moves.retain(|one| view.at_ms < one.at_ms.saturating_add(REMEMBER_MS));
                !moves.is_empty()
            });
            for (id, seen) in with.indexes.keys().filter_map(|id| Some((id, with.node(id)?))) {
                let other = without.node(id);
                let others = other.map_or(&[][..], |seen| &seen.work);
                for job in
                    seen.work.iter().filter(|job| !others.iter().any(|one| is_same(one, job)))
                {
                    changes.entry(id.clone()).or_default().push(Move {
                        job: job.clone(),
                        node_name: seen.name.clone(),
                        at_ms: without.at_ms,
                        is_cut_off: other.is_none_or(|seen| !seen.is_responding),
                    });
                }
            }
        }
    }

    /// Returns the IDs of the nodes that jobs have left.
    pub(super) fn left_nodes(&self) -> impl Iterator<Item = &String> {
        self.departed.keys()
    }

    pub(super) fn departed(&self, node_id: &str) -> &[Move] {
        self.departed.get(node_id).map_or(&[], Vec::as_slice)
    }

    pub(super) fn has_started_since(&self, node: &Node, job: &Work, since: LogTime) -> bool {
        let mut arrived = self.arrived.get(node.id.as_str()).into_iter().flatten();
        arrived.any(|one| one.at_ms > since.as_ms() && is_same(&one.job, job))
    }
}
