use navarch_proto::fleet::{Autoscaling, Demand, autoscaling::Strategy};

use super::{decision::Decision, view::PoolView};

/// Targets the number of nodes that the scheduler's running and pending work needs.
pub(super) fn decide(demand: &Demand, view: &PoolView) -> Decision {
    match demand.nodes {
        Some(nodes) => Decision::demand(view, nodes, &demand.figures),
        None if demand.figures.is_empty() => {
            Decision::no_data(view, "`type: demand` needs a `notifier` of type slurm or kubernetes")
        }
        None => Decision::no_data(view, &demand.figures),
    }
}

/// Returns a copy of the strategy with the scheduler's demand filled into every nested demand
/// strategy.
pub fn with_demand(autoscaling: &Autoscaling, reported: &Demand) -> Autoscaling {
    let mut filled = autoscaling.clone();
    fill(&mut filled, reported);
    filled
}

fn fill(autoscaling: &mut Autoscaling, reported: &Demand) {
    match &mut autoscaling.strategy {
        Some(Strategy::Demand(demand)) => *demand = reported.clone(),
        Some(Strategy::Scheduled(one)) => {
            one.fallback.iter_mut().for_each(|one| fill(one, reported))
        }
        Some(Strategy::Predictive(one)) => {
            one.fallback.iter_mut().for_each(|one| fill(one, reported))
        }
        Some(Strategy::Composite(one)) => {
            one.autoscalers.iter_mut().for_each(|one| fill(one, reported));
        }
        Some(Strategy::Reactive(_) | Strategy::Queue(_)) | None => {}
    }
}

#[cfg(test)]
mod tests {
    use navarch_fleet::needs_demand;
    use navarch_proto::fleet::{Composite, Predictive, Queue, Scheduled};

    use super::*;
    use crate::{Cause, Limits};

    fn of(strategy: Strategy) -> Autoscaling {
        Autoscaling { strategy: Some(strategy) }
    }

    #[test]
    fn demand_autoscaler_sets_pool_size_within_limits_and_keeps_the_size_without_data() {
        let view = PoolView { target: 4, limits: Limits { min: 1, max: 8 }, ..PoolView::default() };
        for (nodes, target, cause) in [
            (Some(6), 6, Cause::Demand),
            (Some(0), 1, Cause::Demand),
            (Some(40), 8, Cause::Demand),
            (Some(4), 4, Cause::Steady),
            (None, 4, Cause::NoData),
        ] {
            let decision = decide(&Demand { nodes, figures: "Slurm".to_owned() }, &view);
            assert_eq!((decision.target, decision.cause), (target, cause), "{nodes:?}");
        }
    }

    #[test]
    fn scheduler_demand_is_passed_to_nested_autoscaling_strategies() {
        let demand = || of(Strategy::Demand(Demand::default()));
        let queue = || of(Strategy::Queue(Queue { jobs_per_node: 1 }));
        let composite = |autoscalers| {
            of(Strategy::Composite(Composite { autoscalers, ..Composite::default() }))
        };
        let scheduled = Scheduled { fallback: Some(Box::new(demand())), ..Scheduled::default() };
        let predictive = Predictive { fallback: Some(Box::new(demand())), ..Predictive::default() };
        let all = composite(vec![
            queue(),
            of(Strategy::Scheduled(Box::new(scheduled))),
            of(Strategy::Predictive(Box::new(predictive))),
        ]);
        assert!(needs_demand(&all));
        assert!(!needs_demand(&composite(vec![queue()])));
        let filled = with_demand(&all, &Demand { nodes: Some(7), figures: "seven".to_owned() });
        assert_eq!(format!("{filled:?}").matches("seven").count(), 2);
    }
}
