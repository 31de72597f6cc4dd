use navarch_proto::fleet::Reactive;

use super::{
    capacity::Capacity,
    decision::{Cause, Decision},
    view::{PoolView, with_origin},
};

/// The number of nodes that one decision adds or removes.
const STEP: u32 = 1;

/// How far below `scale_up_at` the utilization must stay after a removal, in percentage points, so
/// that noise does not add the machine again. Thresholds that are close together get less.
pub(super) const MARGIN: f64 = 5.0;

/// Adds one node if the pool's [`Capacity`] leaves the utilization above `scale_up_at`, and removes
/// one below `scale_down_at`, unless the others would then be too busy. Exactly at a threshold, the
/// target is kept. A target outside the limits is clamped immediately. One node is also added while
/// too few nodes are healthy, unless booting machines or replacements cover the gap.
///
/// The last machine goes only if it has no load, and a metric exists that can bring it back.
pub(super) fn decide(reactive: &Reactive, view: &PoolView) -> Decision {
    decide_beside(reactive, view, false)
}

/// Like [`decide`], for a member of a composite. `has_queue` is whether another member follows the
/// pool's jobs, and can therefore grow an empty pool.
pub(super) fn decide_beside(reactive: &Reactive, view: &PoolView, has_queue: bool) -> Decision {
    let held = Decision::within_limits(view);
    if held.cause == Cause::Limits {
        return held;
    }
    if let Some(repair) = repair(view) {
        return repair;
    }
    let Some(utilization) = view.utilization.filter(|value| value.is_finite()) else {
        let missing = with_origin("no recent utilization data", &view.origins.utilization);
        return Decision::no_data(view, &missing);
    };
    let capacity = Capacity(view);
    let current =
        with_origin(&format!("utilization {utilization:.1} %"), &view.origins.utilization);
    let (up, down) = (reactive.scale_up_at, reactive.scale_down_at);
    let level = match utilization {
        percent if percent > up => format!("above {up} %"),
        percent if percent < down => format!("below {down} %"),
        _ => format!("within {down} to {up} %"),
    };
    let metrics = format!("{current} is {level}{}", capacity.outlook(utilization));
    let coming = capacity.utilization_at(view.target, utilization);
    if utilization > up && coming > up {
        // Surplus machines that have kept serving are needed again, all at once.
        let more = view.target.saturating_add(STEP).max(view.healthy);
        return Decision::demand(view, more, &metrics);
    }
    let is_load_unknown = view.healthy == 0 || capacity.is_saturated();
    if coming >= down || (is_load_unknown && utilization >= down) {
        return Decision::demand(view, view.target, &metrics);
    }
    let fewer = view.target.saturating_sub(STEP);
    let can_regrow = has_queue || view.origins.has_outside_utilization();
    if view.limits.clamp(fewer) == 0 && view.target > 0 && (utilization > 0.0 || !can_regrow) {
        let why = if can_regrow { "it has work" } else { "an empty pool reports no utilization" };
        let metrics = format!("{metrics}, but the last machine stays, because {why}");
        return Decision::demand(view, view.target, &metrics);
    }
    let after = capacity.utilization_at(fewer, utilization);
    if after > up - MARGIN.min((up - down) / 4.0) && fewer >= view.limits.min.max(1) {
        let metrics = format!("{metrics}, but would be {after:.1} % with one node fewer");
        return Decision::demand(view, view.target, &metrics);
    }
    Decision::demand(view, fewer, &metrics)
}

fn repair(view: &PoolView) -> Option<Decision> {
    let promised = view.healthy.saturating_add(view.booting);
    let min = view.limits.min;
    let moving = view.size < view.target;
    if promised >= min || view.target >= view.limits.max || view.replacing > 0 || moving {
        return None;
    }
    let target = view.limits.clamp(view.target.saturating_add(STEP));
    let (healthy, booting) = (view.healthy, view.booting);
    Some(Decision {
        target,
        limits: view.limits,
        cause: Cause::Repair,
        reason: format!(
            "the pool has {healthy} healthy and {booting} starting nodes, fewer than the minimum \
             {min}: {} to {target}",
            view.target
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Limits;

    const REACTIVE: Reactive = Reactive { scale_up_at: 80.0, scale_down_at: 20.0 };

    fn view(target: u32, utilization: Option<f64>) -> PoolView {
        PoolView {
            target,
            size: target,
            healthy: target,
            limits: Limits { min: 2, max: 8 },
            utilization,
            ..PoolView::default()
        }
    }

    #[test]
    fn reactive_autoscaler_scales_only_beyond_thresholds_and_within_pool_limits() {
        for (target, utilization, expected, cause) in [
            (4, Some(80.1), 5, Cause::Demand),
            (4, Some(80.0), 4, Cause::Steady),
            (4, Some(50.0), 4, Cause::Steady),
            (4, Some(20.0), 4, Cause::Steady),
            (4, Some(19.9), 3, Cause::Demand),
            (4, Some(0.0), 3, Cause::Demand),
            (8, Some(99.0), 8, Cause::AtLimit),
            (2, Some(1.0), 2, Cause::AtLimit),
            (0, Some(1.0), 2, Cause::Limits),
            (1, None, 2, Cause::Limits),
            (9, Some(99.0), 8, Cause::Limits),
            (4, None, 4, Cause::NoData),
            (4, Some(f64::NAN), 4, Cause::NoData),
        ] {
            let decision = decide(&REACTIVE, &view(target, utilization));
            let seen = (decision.target, decision.cause);
            assert_eq!(seen, (expected, cause), "{target} {utilization:?}: {}", decision.reason);
        }
    }

    #[test]
    fn reactive_autoscaler_compares_the_load_with_the_machines_that_will_serve() {
        for (size, healthy, booting, utilization, expected) in [
            (3, 3, 0, 90.0, 4),
            (4, 3, 1, 90.0, 4),
            (4, 3, 0, 90.0, 5),
            (5, 5, 0, 90.0, 5),
            (7, 7, 0, 90.0, 7),
            (7, 4, 0, 10.0, 3),
            (7, 7, 0, 15.0, 4),
            (5, 4, 1, 10.0, 3),
            (4, 2, 2, 30.0, 3),
            (4, 0, 4, 100.0, 4),
        ] {
            let view = PoolView { size, healthy, booting, ..view(4, Some(utilization)) };
            let decision = decide(&REACTIVE, &view);
            assert_eq!(decision.target, expected, "{view:?}: {}", decision.reason);
        }
    }

    #[test]
    fn autoscaler_compensates_for_unhealthy_nodes_only_if_no_new_node_is_already_pending() {
        for (healthy, booting, replacing, size, expected, cause) in [
            (1, 0, 0, 4, 5, Cause::Repair),
            (0, 0, 0, 4, 5, Cause::Repair),
            (1, 1, 0, 4, 4, Cause::Steady),
            (0, 4, 0, 4, 4, Cause::Steady),
            (1, 0, 1, 4, 4, Cause::Steady),
            (1, 0, 0, 3, 4, Cause::Steady),
            (2, 0, 0, 4, 4, Cause::Steady),
        ] {
            let mut view = view(4, Some(50.0));
            (view.healthy, view.booting, view.replacing, view.size) =
                (healthy, booting, replacing, size);
            let decision = decide(&REACTIVE, &view);
            assert_eq!(
                (decision.target, decision.cause),
                (expected, cause),
                "{healthy} {booting} {replacing} {size}"
            );
        }
        let mut full = view(8, Some(50.0));
        full.healthy = 0;
        assert_eq!(decide(&REACTIVE, &full).target, 8);
    }

    #[test]
    fn last_machine_goes_only_if_it_is_idle_and_its_metric_outlives_it() {
        for (source, utilization, expected) in [
            ("heartbeats", 12.5, 1),
            ("heartbeats", 0.0, 1),
            ("pushed", 12.5, 1),
            ("prometheus", 12.5, 1),
            ("pushed", 0.0, 0),
            ("prometheus", 0.0, 0),
            ("x-own", 0.0, 0),
        ] {
            let mut view = view(1, Some(utilization));
            (view.limits.min, view.origins.utilization) = (0, format!("{source} 3 s ago"));
            let decision = decide(&REACTIVE, &view);
            assert_eq!(decision.target, expected, "{}", decision.reason);
        }
    }

    #[test]
    fn reactive_scaling_reason_includes_utilization_and_its_data_source() {
        let reason = decide(&REACTIVE, &view(4, Some(91.26))).reason;
        assert_eq!(reason, "utilization 91.3 % is above 80 %: 4 to 5");
        let mut view = view(4, Some(91.26));
        view.origins.utilization = "heartbeats 3 s ago".to_owned();
        let reason = decide(&REACTIVE, &view).reason;
        assert_eq!(reason, "utilization 91.3 % (heartbeats 3 s ago) is above 80 %: 4 to 5");
    }
}
