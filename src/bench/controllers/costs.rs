use std::{collections::BTreeMap, time::Duration};

use serde::Serialize;

/// The measured time of each pass (one reconciliation run) of each controller.
#[derive(Default)]
pub struct Costs {
    by_controller: BTreeMap<&'static str, Vec<Cost>>,
}

#[derive(Clone, Copy)]
struct Cost {
    wall: Duration,
    processor: Duration,
}

/// Timing summary, in milliseconds, for one controller or for all controllers combined.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Line {
    /// The controller's name, or `all`.
    pub controller: &'static str,
    /// Median CPU time per controller run.
    pub cpu_ms: f64,
    /// Maximum CPU time per controller run.
    pub cpu_ms_max: f64,
    /// Median wall-clock time per controller run.
    pub wall_ms: f64,
}

impl Costs {
    /// Records the time of one reconciliation run of a controller.
    pub(super) fn add(&mut self, controller: &'static str, wall: Duration, processor: Duration) {
        self.by_controller.entry(controller).or_default().push(Cost { wall, processor });
    }

    /// Returns the combined summary, followed by one per controller in descending order of CPU
    /// time.
    pub fn lines(&self) -> Vec<Line> {
        let mut lines: Vec<Line> =
            self.by_controller.iter().map(|(name, costs)| line(name, costs)).collect();
        lines.sort_by(|left, right| right.cpu_ms.total_cmp(&left.cpu_ms));
        lines.insert(0, line("all", &self.rounds()));
        lines
    }

    /// Returns the total time of each round. Round N consists of every controller's Nth run.
    fn rounds(&self) -> Vec<Cost> {
        let mut rounds: Vec<Cost> = Vec::new();
        for costs in self.by_controller.values() {
            for (index, cost) in costs.iter().enumerate() {
                match rounds.get_mut(index) {
                    Some(round) => {
                        round.wall += cost.wall;
                        round.processor += cost.processor;
                    }
                    None => rounds.push(*cost),
                }
            }
        }
        rounds
    }
}

fn line(controller: &'static str, costs: &[Cost]) -> Line {
    let sorted = |of: fn(&Cost) -> Duration| {
        let mut times: Vec<Duration> = costs.iter().map(of).collect();
        times.sort_unstable();
        times
    };
    let (processor, wall) = (sorted(|cost| cost.processor), sorted(|cost| cost.wall));
    Line {
        controller,
        cpu_ms: millis(median(&processor)),
        cpu_ms_max: millis(processor.last().copied().unwrap_or_default()),
        wall_ms: millis(median(&wall)),
    }
}

fn median(sorted: &[Duration]) -> Duration {
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}

fn millis(time: Duration) -> f64 {
    (time.as_secs_f64() * 1_000_000.0).round() / 1_000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controller_benchmark_sums_cpu_time_per_round_and_reports_the_median_sum() {
        let mut costs = Costs::default();
        for (first, second) in [(1, 30), (2, 10), (9, 20)] {
            let both = |ms| (Duration::from_millis(ms), Duration::from_millis(ms));
            let ((wall, processor), other) = (both(first), both(second));
            costs.add("first", wall, processor);
            costs.add("second", other.0, other.1);
        }
        let summaries: Vec<_> =
            costs.lines().iter().map(|one| (one.controller, one.cpu_ms, one.cpu_ms_max)).collect();
        assert_eq!(summaries, [("all", 29.0, 31.0), ("second", 20.0, 30.0), ("first", 2.0, 9.0)]);
    }
}
