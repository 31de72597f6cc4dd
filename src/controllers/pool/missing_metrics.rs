//! Reports the pools that keep their size because their strategy gets no metrics.

use std::time::Duration;

use navarch_analysis::{Problem, ProblemKind};
use navarch_fleet::FleetState;
use navarch_proto::fleet::PoolSpec;
use navarch_scaling::{Autoscalers, Cause};

use crate::alert::sources::ProblemSource;

/// How long metrics may be missing, which covers a restart of their source.
const MISSING_FOR: Duration = Duration::from_mins(15);

pub(crate) struct MissingMetrics(pub(crate) Autoscalers);

impl MissingMetrics {
    fn problem(&self, fleet: &FleetState, spec: &PoolSpec) -> Option<Problem> {
        let (name, needs) = (spec.name.as_str(), self.0.needs(spec));
        let pool = fleet.pool(name).filter(|_| !spec.retiring && !fleet.is_paused(name))?;
        let prometheus = spec.metrics.as_ref().and_then(|metrics| metrics.prometheus.as_ref());
        let has_query = prometheus.is_some_and(|one| !one.utilization_query.is_empty());
        // A pool without machines has no utilization of its own, and a silent scheduler is a separate
        // problem.
        let is_expected = needs.queue_depth
            || needs.pending_jobs
            || (needs.utilization && (has_query || fleet.pool_counts(name).running > 0));
        let is_missing = pool.decision.as_ref()?.cause == Cause::NoData.as_str();
        (is_expected && is_missing).then(|| {
            let text = format!("pool {name} cannot follow its load: {}", pool.reason);
            Problem::of_pool(ProblemKind::NoMetrics, name, text).confirm_after(MISSING_FOR)
        })
    }
}

impl ProblemSource for MissingMetrics {
    fn problems(&self, fleet: &FleetState, _: u64) -> Vec<Problem> {
        let pools = fleet.spec().into_iter().flat_map(|spec| &spec.pools);
        pools.filter_map(|spec| self.problem(fleet, spec)).collect()
    }
}
