use super::{oracle::Invariant, run::Swarm, scenario::Scenario};

impl Swarm {
    /// Minimizes a failing scenario by removing the events that are not needed to violate
    /// `invariant`.
    pub fn shrink(&self, mut scenario: Scenario, invariant: Invariant) -> Scenario {
        let mut size = scenario.events.len().div_ceil(2);
        while size > 0 {
            let mut end = scenario.events.len();
            while end > 0 {
                let (start, mut smaller) = (end.saturating_sub(size), scenario.clone());
                smaller.events.drain(start..end);
                let violation = self.run(&smaller).ok().and_then(|outcome| outcome.violation);
                if violation.is_some_and(|violation| violation.invariant == invariant) {
                    scenario = smaller;
                }
                end = start;
            }
            size /= 2;
        }
        scenario
    }
}
