use std::sync::Arc;

use navarch_proto::fleet::{Accepted, DailyCounts, RecordJobResults, record_job_results::Entry};

use crate::{event::Context, outcome::Refusal, proposal::shared, state::FleetState};

/// Maximum distinct users whose job failures are counted per node and day.
const MAX_USERS: usize = 16;

/// Adds the jobs that ended in a period to the job statistics of their nodes.
pub(crate) fn apply(
    proposal: &RecordJobResults,
    state: &mut FleetState,
    context: &Context<'_>,
) -> Result<Accepted, Refusal> {
    let mut pool = shared::pool(state, &proposal.pool)?;
    if pool.jobs_counted_ms != proposal.after_ms || proposal.until_ms <= proposal.after_ms {
        return Err(Refusal::stale(format!("pool {} has counted these jobs already", pool.name)));
    }
    for entry in &proposal.nodes {
        let add = |today: &mut DailyCounts| add(entry, today);
        state.nodes.update(&entry.node_id, |node| node.count_today(context.now, add));
    }
    Arc::make_mut(&mut pool).jobs_counted_ms = proposal.until_ms;
    state.pools.insert(pool.name.clone(), pool);
    Ok(Accepted::default())
}

/// Adds job counts. A user's failures count once a day, so a buggy script is not blamed on nodes.
fn add(entry: &Entry, today: &mut DailyCounts) {
    today.jobs = today.jobs.saturating_add(entry.jobs);
    for failure in &entry.failures {
        if today.users.len() < MAX_USERS && !today.users.contains(&failure.user) {
            today.users.push(failure.user);
            let share = failure.thousandths.min(1_000);
            today.failed_job_thousandths = today.failed_job_thousandths.saturating_add(share);
        }
    }
}
