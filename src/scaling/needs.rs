use navarch_proto::fleet::{Autoscaling, autoscaling::Strategy};

/// The metrics that a strategy requires. Collecting metrics has a cost, so only these are
/// collected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// Whether the autoscaler needs the current GPU utilization.
    pub utilization: bool,
    /// Whether the autoscaler needs earlier GPU utilization samples.
    pub history: bool,
    /// Whether the autoscaler needs the number of pending jobs.
    pub pending_jobs: bool,
    /// Whether the autoscaler needs the number of pending and running jobs.
    pub queue_depth: bool,
}

impl Needs {
    /// Returns the metrics that a strategy requires, including its members and fallbacks.
    pub fn of(strategy: Option<&Autoscaling>) -> Self {
        let Some(strategy) = strategy.and_then(|autoscaling| autoscaling.strategy.as_ref()) else {
            return Self::default();
        };
        match strategy {
            Strategy::Reactive(_) => Self { utilization: true, ..Self::default() },
            // The demand strategy needs no metrics, because the leader always polls the scheduler.
            Strategy::Demand(_) => Self::default(),
            Strategy::Queue(_) => Self { pending_jobs: true, queue_depth: true, ..Self::default() },
            Strategy::Scheduled(scheduled) => Self::of(scheduled.fallback.as_deref()),
            Strategy::Predictive(predictive) => {
                let fallback = Self::of(predictive.fallback.as_deref());
                Self { utilization: true, history: true, ..fallback }
            }
            Strategy::Composite(composite) => {
                let members = composite.autoscalers.iter().map(|member| Self::of(Some(member)));
                members.fold(Self::default(), Self::or)
            }
        }
    }

    /// Returns whether no metric is required.
    pub fn is_none(self) -> bool {
        self == Self::default()
    }

    fn or(self, other: Self) -> Self {
        Self {
            utilization: self.utilization || other.utilization,
            history: self.history || other.history,
            pending_jobs: self.pending_jobs || other.pending_jobs,
            queue_depth: self.queue_depth || other.queue_depth,
        }
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::{Composite, Predictive, Queue, Reactive, Scheduled};

    use super::*;

    fn of(strategy: Strategy) -> Autoscaling {
        Autoscaling { strategy: Some(strategy) }
    }

    #[test]
    fn autoscaler_requires_the_metrics_of_its_nested_and_fallback_strategies() {
        let queue = || of(Strategy::Queue(Queue { jobs_per_node: 1 }));
        let reactive = || of(Strategy::Reactive(Reactive::default()));
        let scheduled = |fallback: Option<Autoscaling>| {
            let fallback = fallback.map(Box::new);
            of(Strategy::Scheduled(Box::new(Scheduled { fallback, ..Scheduled::default() })))
        };
        let predictive = |fallback: Option<Autoscaling>| {
            let fallback = fallback.map(Box::new);
            of(Strategy::Predictive(Box::new(Predictive { fallback, ..Predictive::default() })))
        };
        let composite = of(Strategy::Composite(Composite {
            autoscalers: vec![scheduled(None), queue(), predictive(None)],
            ..Composite::default()
        }));
        for (strategy, expected) in [
            (reactive(), "u"),
            (queue(), "pq"),
            (scheduled(None), ""),
            (scheduled(Some(reactive())), "u"),
            (predictive(None), "uh"),
            (predictive(Some(queue())), "uhpq"),
            (composite, "uhpq"),
            (Autoscaling::default(), ""),
        ] {
            let needs = Needs::of(Some(&strategy));
            let letters: String = [
                (needs.utilization, 'u'),
                (needs.history, 'h'),
                (needs.pending_jobs, 'p'),
                (needs.queue_depth, 'q'),
            ]
            .into_iter()
            .filter_map(|(needed, letter)| needed.then_some(letter))
            .collect();
            assert_eq!(letters, expected, "{strategy:?}");
            assert_eq!(needs.is_none(), expected.is_empty());
        }
        assert!(Needs::of(None).is_none());
    }
}
