use std::collections::BTreeSet;

use navarch_fleet::RepairAction;

use crate::{losses::Losses, scenario::Scenario};

/// The default repairs of reserved machines in a cloud.
const REPAIR_FIRST: &[RepairAction] = &[
    RepairAction::ResetGpu,
    RepairAction::Reboot,
    RepairAction::RepairHost,
    RepairAction::Replace,
];

/// The failure recovery strategies that `--compare` runs, each with its name, its allowed repairs
/// and whether it keeps spare nodes.
const STRATEGIES: [(&str, &[RepairAction], bool); 4] = [
    ("by hand", &[], false),
    ("replacement", &[RepairAction::Replace], false),
    ("repair first", REPAIR_FIRST, false),
    ("spares", REPAIR_FIRST, true),
];

/// A copy of a scenario that uses one failure recovery strategy and one failure rate.
pub struct Variant {
    pub strategy: &'static str,
    /// Failures per 1,000 node-days, or `None` if the failures come from a trace.
    pub rate: Option<f64>,
    pub scenario: Scenario,
}

/// Returns a variant for each combination of strategy and failure rate, or none if the scenario has
/// no jobs or failures. Variants have no assertions, because the file's assertions apply only to
/// the file's strategy.
pub fn variants(scenario: &Scenario) -> Vec<Variant> {
    let vary =
        |rate: Option<f64>,
         (strategy, repairs, has_spares): (&'static str, &[RepairAction], bool)| {
            let mut scenario = Scenario { assertions: Vec::new(), ..scenario.clone() };
            let plan = scenario.training.as_mut()?;
            plan.rates = Vec::from_iter(rate);
            let pool =
                scenario.config.fleet.pools.iter_mut().find(|pool| pool.name == plan.pool)?;
            pool.auto_replace = !repairs.is_empty();
            pool.repair = repairs.iter().map(|action| action.name().to_owned()).collect();
            if !has_spares {
                (pool.spares, pool.spares_from) = (0, String::new());
            }
            let is_new = !has_spares || pool.spares > 0 || !pool.spares_from.is_empty();
            is_new.then_some(Variant { strategy, rate, scenario })
        };
    let rates = scenario.training.iter().flat_map(|plan| {
        plan.rates.iter().copied().map(Some).chain(plan.trace.as_ref().map(|_| None))
    });
    rates.flat_map(|rate| STRATEGIES.map(|strategy| vary(rate, strategy))).flatten().collect()
}

/// A copy of a scenario with a different number of spare nodes, for `--sweep-spares`.
pub struct SpareVariant {
    pub spares: u32,
    pub scenario: Scenario,
    /// Number of machines in all jobs.
    job_machines: u32,
}

impl SpareVariant {
    /// Returns the cost of the spares in GPU-hours. A spare costs the same whether it is idle, in a
    /// job or in repair.
    pub fn gpu_hours_paid(&self, losses: &Losses) -> f64 {
        losses.gpu_hours_of_jobs * f64::from(self.spares) / f64::from(self.job_machines)
    }
}

/// Returns a variant for each spare count in `counts`, in ascending order, or none if the scenario
/// has no jobs or failures. The default counts are 0 and the powers of two up to 4 or an eighth of
/// the jobs' machines, whichever is larger. The pool's maximum size and its reservation change by
/// the same amount as its spare count.
pub fn spare_variants(scenario: &Scenario, counts: &[u32]) -> Vec<SpareVariant> {
    let vary = |spares: u32| {
        let mut scenario = Scenario { assertions: Vec::new(), ..scenario.clone() };
        let plan = scenario.training.as_mut();
        let plan = plan.filter(|plan| plan.trace.is_some() || !plan.rates.is_empty())?;
        let pool = scenario.config.fleet.pools.iter_mut().find(|pool| pool.name == plan.pool)?;
        let (before, least) = (pool.spares, pool.min_nodes);
        let resize = |size: u32| size.saturating_sub(before).max(least).saturating_add(spares);
        (pool.max_nodes, plan.reservation) = (resize(pool.max_nodes), plan.reservation.map(resize));
        (pool.spares, pool.spares_from) = (spares, String::new());
        let job_machines = plan.jobs.iter().map(|job| job.machines).sum();
        Some(SpareVariant { spares, scenario, job_machines })
    };
    let mut counts = BTreeSet::from_iter(counts.iter().copied());
    if counts.is_empty() {
        let most = vary(0).map_or(0, |one| one.job_machines / 8).max(4);
        counts.extend([0].into_iter().chain((0..=most.ilog2()).map(|power| 1 << power)));
    }
    counts.into_iter().filter_map(vary).collect()
}
