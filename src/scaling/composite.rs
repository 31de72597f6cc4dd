use navarch_proto::fleet::{Composite, autoscaling::Strategy};

use super::{
    capacity::Capacity,
    decision::{Cause, Decision},
    reactive,
    view::{Limits, PoolView},
};

/// Returns the maximum, minimum or average of the member strategies' targets.
///
/// A member without data has no vote. It may be the one that needs the machines, so only a minimum
/// lowers the target meanwhile. The members' limits are combined like their targets, so that a
/// schedule window bypasses cooldowns as it does alone. So does a lack of healthy nodes.
pub(super) fn decide(composite: &Composite, view: &PoolView) -> Decision {
    let mode = match composite.mode.as_str() {
        mode @ ("min" | "avg") => mode,
        _ => "max",
    };
    let members = members(composite, view);
    let of_members = |value: &dyn Fn(&Decision) -> u32| {
        combine(mode, members.iter().map(value), u32::MAX).map(|nodes| view.limits.clamp(nodes))
    };
    let limits = of_members(&|one| one.limits.min).zip(of_members(&|one| one.limits.max));
    let limits = limits.map_or(view.limits, |(min, max)| Limits { min, max });
    let inner = &PoolView { limits, ..view.clone() };
    let (votes, without_data): (Vec<_>, Vec<_>) =
        members.iter().partition(|vote| vote.cause != Cause::NoData);
    let missing = without_data.iter().map(|one| one.missing()).collect::<Vec<_>>().join("; ");
    let Some(mut wanted) = combine(mode, votes.iter().map(|vote| vote.target), view.target) else {
        let count = members.len();
        let missing = format!("none of the {count} scaling strategies has data [{missing}]");
        return Decision::no_data(inner, &missing);
    };
    if mode == "avg" {
        wanted = adjusted_average(composite, view, &members, wanted);
    }
    if mode != "min" && wanted < view.target && !without_data.is_empty() {
        return Decision::no_data(inner, &missing);
    }
    let abstained = match without_data.len() {
        0 => String::new(),
        count => format!(", {count} without data [{missing}]"),
    };
    let reasons: Vec<&str> = votes.iter().map(|vote| vote.reason.as_str()).collect();
    let metrics = format!("{mode} of [{}]{abstained}", reasons.join("; "));
    let without_load = |vote: &&Decision| match vote.starts_cooldown() {
        true => vote.limits.clamp(view.target),
        false => vote.target,
    };
    let urgent = combine(mode, votes.iter().map(without_load), view.target);
    let urgent = limits.clamp(urgent.unwrap_or(wanted));
    let decision = Decision::demand(inner, wanted, &metrics);
    if urgent > limits.clamp(view.target) && votes.iter().any(|vote| vote.cause == Cause::Repair) {
        return Decision { cause: Cause::Repair, ..Decision::demand(inner, urgent, &metrics) };
    }
    match decision.cause == Cause::Demand && decision.target == urgent {
        true => Decision { cause: Cause::Limits, ..decision },
        false => decision,
    }
}

/// Returns each member's decision.
fn members(composite: &Composite, view: &PoolView) -> Vec<Decision> {
    let has_queue = composite.autoscalers.iter().any(|member| {
        matches!(member.strategy, Some(Strategy::Queue(_) | Strategy::Demand(_)))
            && super::decide(member, view).cause != Cause::NoData
    });
    let decisions = composite.autoscalers.iter().map(|member| match &member.strategy {
        Some(Strategy::Reactive(spec)) => reactive::decide_beside(spec, view, has_queue),
        _ => super::decide(member, view),
    });
    decisions.collect()
}

/// Keeps an average from stalling or oscillating. A saturated pool grows if any member asks for it,
/// because that member cannot know how many machines are missing. A pool shrinks only to a size from
/// which it would not grow again under a slightly higher load, and not to zero against a member.
fn adjusted_average(
    composite: &Composite,
    view: &PoolView,
    votes: &[Decision],
    average: u32,
) -> u32 {
    if is_starved(view, votes) {
        return average.max(view.target + 1);
    }
    let is_stable = |target: &u32| {
        let mut smaller = Capacity(view).resized(*target);
        let samples = smaller.history.iter_mut().map(|sample| &mut sample.utilization);
        for utilization in samples.chain(&mut smaller.utilization) {
            *utilization *= 1.0 + reactive::MARGIN / 100.0;
        }
        let votes = members(composite, &smaller);
        let next = combine("avg", votes.iter().map(|vote| vote.target), *target);
        next <= Some(*target) && !is_starved(&smaller, &votes)
    };
    let wants_one = votes.iter().any(|vote| vote.target > 0 && vote.cause != Cause::NoData);
    let fewest = average.max(wants_one.into());
    (fewest..view.target).find(is_stable).unwrap_or(fewest.max(view.target))
}

/// Returns whether the pool is saturated, and a member asks for more machines.
fn is_starved(view: &PoolView, votes: &[Decision]) -> bool {
    Capacity(view).is_saturated() && votes.iter().any(|vote| vote.target > view.target)
}

/// Combines numbers of nodes. An average is rounded away from `present`, so that it follows a single
/// member's step of one node in either direction.
fn combine(mode: &str, values: impl ExactSizeIterator<Item = u32>, present: u32) -> Option<u32> {
    match mode {
        "min" => values.min(),
        "avg" => {
            let count = u64::try_from(values.len()).ok()?;
            let sum = values.map(u64::from).sum::<u64>();
            let down = u32::try_from(sum.checked_div(count)?).ok()?;
            Some(down + u32::from(down >= present && sum % count > 0))
        }
        _ => values.max(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use navarch_proto::fleet::{
        Autoscaling, Demand, Queue, Reactive, Scheduled, Window, autoscaling::Strategy,
    };

    fn queue(jobs_per_node: u32) -> Autoscaling {
        Autoscaling { strategy: Some(Strategy::Queue(Queue { jobs_per_node })) }
    }

    fn reactive() -> Autoscaling {
        Autoscaling {
            strategy: Some(Strategy::Reactive(Reactive { scale_up_at: 80.0, scale_down_at: 20.0 })),
        }
    }

    fn view(queue_depth: Option<u32>, utilization: Option<f64>) -> PoolView {
        PoolView {
            target: 4,
            size: 4,
            healthy: 4,
            limits: Limits { min: 1, max: 20 },
            queue_depth,
            utilization,
            ..PoolView::default()
        }
    }

    #[test]
    fn composite_autoscaler_takes_max_min_or_average_of_strategies_that_have_data() {
        let members = vec![queue(10), queue(5), reactive()];
        for (mode, depth, utilization, expected, cause) in [
            ("max", Some(60), Some(90.0), 12, Cause::Demand), // The member strategies recommend 6, 12 and 5 nodes.
            ("min", Some(60), Some(90.0), 5, Cause::Demand),
            ("avg", Some(60), Some(90.0), 8, Cause::Demand), // The average of the three targets, 23 / 3, rounds away from 4.
            ("", Some(60), Some(90.0), 12, Cause::Demand),
            ("max", None, Some(90.0), 5, Cause::Demand),
            ("min", Some(60), None, 6, Cause::Demand),
            ("avg", Some(60), None, 9, Cause::Demand),
            ("avg", None, Some(50.0), 4, Cause::Steady),
            ("max", None, None, 4, Cause::NoData),
        ] {
            let composite = Composite { mode: mode.to_owned(), autoscalers: members.clone() };
            let decision = decide(&composite, &view(depth, utilization));
            assert_eq!(
                (decision.target, decision.cause),
                (expected, cause),
                "{mode}: {}",
                decision.reason
            );
        }
        let none = decide(&Composite::default(), &view(Some(1), Some(1.0)));
        assert_eq!((none.target, none.cause), (4, Cause::NoData));
    }

    #[test]
    fn average_follows_a_single_step_unless_it_would_be_taken_back() {
        for (depth, utilization, expected) in [
            (4, 100.0, 5),
            (1, 100.0, 5),
            // Two machines would be saturated.
            (1, 50.0, 3),
            (4, 10.0, 3),
            (3, 30.0, 3),
            // Three machines would be at 93 % or at 79 %, which is too close to the threshold.
            (3, 70.0, 4),
            (3, 59.5, 4),
        ] {
            let autoscalers = vec![queue(1), reactive()];
            let composite = Composite { mode: "avg".to_owned(), autoscalers };
            let decision = decide(&composite, &view(Some(depth), Some(utilization)));
            assert_eq!(decision.target, expected, "{}", decision.reason);
        }
    }

    #[test]
    fn reactive_member_gives_up_the_last_machine_only_if_it_is_idle_and_a_queue_is_known() {
        for (mode, other, depth, utilization, expected) in [
            ("max", queue(1), Some(0), 0.0, 0),
            ("max", queue(1), Some(0), 12.5, 1),
            ("avg", queue(1), Some(0), 0.0, 0),
            ("avg", queue(1), Some(0), 12.5, 1),
            ("min", queue(1), None, 0.0, 1),
            ("min", reactive(), None, 0.0, 1),
        ] {
            let composite =
                Composite { mode: mode.to_owned(), autoscalers: vec![other, reactive()] };
            let mut view = view(depth, Some(utilization));
            (view.target, view.size, view.healthy, view.limits.min) = (1, 1, 1, 0);
            let decision = decide(&composite, &view);
            assert_eq!(decision.target, expected, "{}", decision.reason);
        }
    }

    #[test]
    fn reason_of_a_composite_autoscaler_names_the_metric_that_a_member_lacks() {
        let composite =
            Composite { mode: "max".to_owned(), autoscalers: vec![queue(1), reactive()] };
        let reason = decide(&composite, &view(None, Some(90.0))).reason;
        assert!(reason.contains("1 without data [no recent queue depth data"), "{reason}");
    }

    #[test]
    fn schedule_inside_composite_autoscaler_cannot_exceed_the_pool_maximum() {
        let window = Window { end_hour: 24, min_nodes: 50, max_nodes: 60, ..Window::default() };
        let scheduled = Scheduled { schedule: vec![window], ..Scheduled::default() };
        let member = Autoscaling { strategy: Some(Strategy::Scheduled(Box::new(scheduled))) };
        let composite = Composite { mode: "max".to_owned(), autoscalers: vec![member] };
        let decision = decide(&composite, &view(None, None));
        assert_eq!((decision.target, decision.limits.max), (20, 20));
    }

    #[test]
    fn composite_autoscaler_does_not_treat_unknown_scheduler_demand_as_zero() {
        for (mode, nodes, depth, expected) in [
            ("max", None, 1, (4, Cause::NoData)),
            ("avg", None, 1, (4, Cause::NoData)),
            ("min", None, 1, (1, Cause::Demand)),
            ("max", None, 6, (6, Cause::Demand)),
            ("max", Some(2), 1, (2, Cause::Demand)),
        ] {
            let demand = Demand { nodes, figures: "Slurm".to_owned() };
            let member = Autoscaling { strategy: Some(Strategy::Demand(demand)) };
            let autoscalers = vec![member, queue(1)];
            let composite = Composite { mode: mode.to_owned(), autoscalers };
            let decision = decide(&composite, &view(Some(depth), None));
            assert_eq!((decision.target, decision.cause), expected, "{mode}: {}", decision.reason);
        }
    }

    #[test]
    fn composite_maximum_keeps_the_minimum_of_a_schedule_window_whose_fallback_has_no_data() {
        for (min_nodes, expected) in [(6, (6, Cause::Limits)), (2, (4, Cause::NoData))] {
            let window = Window { end_hour: 24, min_nodes, max_nodes: 8, ..Window::default() };
            let fallback = Some(Box::new(queue(1)));
            let scheduled = Scheduled { schedule: vec![window], fallback, ..Scheduled::default() };
            let member = Autoscaling { strategy: Some(Strategy::Scheduled(Box::new(scheduled))) };
            let autoscalers = vec![member, reactive()];
            let composite = Composite { mode: "max".to_owned(), autoscalers };
            let decision = decide(&composite, &view(None, Some(5.0)));
            assert_eq!((decision.target, decision.cause), expected, "{}", decision.reason);
        }
    }

    /// The reported cause matters, because a scale-up for unhealthy nodes bypasses the cooldown.
    #[test]
    fn composite_autoscaler_reports_unhealthy_node_replacement_as_the_cause_of_a_scale_up() {
        let composite = Composite { mode: "max".to_owned(), autoscalers: vec![reactive()] };
        let mut view = view(None, Some(50.0));
        view.limits.min = 3;
        view.healthy = 1;
        let decision = decide(&composite, &view);
        assert_eq!((decision.target, decision.cause), (5, Cause::Repair));
    }
}
