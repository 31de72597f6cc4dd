use navarch_fleet::RepairAction;

use crate::scenario::Scenario;

/// The strategies to compare, each with its name, its allowed repairs and whether it keeps spares.
const STRATEGIES: [(&str, &[RepairAction], bool); 4] = [
    ("by hand", &[], false),
    ("replacement", &[RepairAction::Replace], false),
    ("repair first", &RepairAction::ALL, false),
    ("spares", &RepairAction::ALL, true),
];

/// A copy of a scenario with one strategy and one failure rate.
pub struct Variant {
    pub strategy: &'static str,
    pub rate: f64,
    pub scenario: Scenario,
}

/// Returns a variant for each combination of strategy and failure rate, or none if the scenario has
/// no jobs or failures. Variants have no assertions, because the file's assertions apply only to
/// the file's strategy.
pub fn variants(scenario: &Scenario) -> Vec<Variant> {
    let vary =
        |rate: f64, (strategy, repairs, has_spares): (&'static str, &[RepairAction], bool)| {
            let mut scenario = Scenario { assertions: Vec::new(), ..scenario.clone() };
            let plan = scenario.training.as_mut()?;
            plan.rates = vec![rate];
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
    let rates = scenario.training.iter().flat_map(|plan| &plan.rates);
    rates.flat_map(|rate| STRATEGIES.map(|strategy| vary(*rate, strategy))).flatten().collect()
}
