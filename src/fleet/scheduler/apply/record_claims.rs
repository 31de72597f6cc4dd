//! Stores the claims of jobs on machines, and what has become of the jobs.

use navarch_proto::fleet::{Accepted, JobClaim, RecordClaims};
use navarch_util::truncated;

use super::jobs;
use crate::{
    event::Context,
    limits::{
        MAX_CLAIMED_NODES, MAX_CLAIMS, MAX_ID_BYTES, MAX_JOBS_PER_ENTRY, MAX_REASON_BYTES,
        RETAIN_CLAIMS_MS,
    },
    state::FleetState,
};

pub(crate) fn apply(
    proposal: &RecordClaims,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Accepted {
    for job in proposal.records.iter().take(MAX_JOBS_PER_ENTRY) {
        if let Some(node) = state.nodes.get(&job.node_id).cloned() {
            jobs::record(state, context, &node, job, true);
        }
    }
    // No leader follows the claims of a scheduler that has left the configuration.
    let is_old = |one: &&JobClaim| one.until_ms < context.now.minus_ms(RETAIN_CLAIMS_MS).as_ms();
    let old: Vec<_> = state.claims.all().filter(is_old).filter_map(|one| one.job.clone()).collect();
    old.iter().chain(&proposal.ended).for_each(|job| state.claims.remove(job));
    for claim in proposal.claims.iter().take(MAX_JOBS_PER_ENTRY).map(bounded) {
        let is_known = claim.job.as_ref().is_some_and(|job| state.claims.has(job));
        if is_known || state.claims.count() < MAX_CLAIMS {
            state.claims.put(claim);
        }
    }
    Accepted::default()
}

fn bounded(claim: &JobClaim) -> JobClaim {
    let short = |text: &String| truncated(text, MAX_ID_BYTES).to_owned();
    let ids = |all: &[String]| all.iter().take(MAX_CLAIMED_NODES).map(short).collect();
    JobClaim {
        job: claim.job.as_ref().map(jobs::bounded),
        node_ids: ids(&claim.node_ids),
        failed_node_ids: ids(&claim.failed_node_ids),
        number: short(&claim.number),
        owner: short(&claim.owner),
        obstacle: truncated(&claim.obstacle, MAX_REASON_BYTES).to_owned(),
        ..*claim
    }
}
