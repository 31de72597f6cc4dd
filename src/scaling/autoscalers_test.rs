use navarch_proto::fleet::{Autoscaling, Queue, autoscaling::Strategy};

use super::*;
use crate::{Cause, Limits};

/// A custom autoscaler with a fixed name and decision function.
struct StubAutoscaler(&'static str, fn(&PoolView) -> Decision);

impl Autoscaler for StubAutoscaler {
    fn name(&self) -> &str {
        self.0
    }

    fn needs(&self) -> Needs {
        Needs { queue_depth: true, ..Needs::default() }
    }

    fn decide(&self, view: &PoolView) -> Decision {
        self.1(view)
    }
}

fn custom(name: &'static str, decide: fn(&PoolView) -> Decision) -> Autoscalers {
    let autoscaler: Arc<dyn Autoscaler> = Arc::new(StubAutoscaler(name, decide));
    Autoscalers::new(BTreeMap::from([("a".to_owned(), autoscaler)])).unwrap()
}

/// Returns a pool that is configured with the queue strategy.
fn pool(name: &str) -> PoolSpec {
    let strategy = Some(Strategy::Queue(Queue { jobs_per_node: 10 }));
    let autoscaling = Some(Autoscaling { strategy });
    PoolSpec { name: name.to_owned(), autoscaling, ..PoolSpec::default() }
}

fn view() -> PoolView {
    PoolView {
        target: 4,
        size: 4,
        healthy: 4,
        limits: Limits { min: 2, max: 8 },
        queue_depth: Some(60),
        now_ms: 10_000,
        ..PoolView::default()
    }
}

const FREE: ScalingHolds =
    ScalingHolds { scale_up_after_ms: 0, scale_down_after_ms: 0, hold_until_ms: 0 };
const COOLING: ScalingHolds =
    ScalingHolds { scale_up_after_ms: 20_000, scale_down_after_ms: 20_000, ..FREE };
const HELD: ScalingHolds = ScalingHolds { hold_until_ms: 20_000, ..FREE };

#[test]
fn custom_autoscaler_replaces_configured_strategy_only_for_its_pool() {
    let autoscalers = custom("x-seven", |view| Decision::demand(view, 7, "always seven"));
    let decision = autoscalers.plan(&pool("a"), &view(), FREE);
    assert_eq!((decision.target, decision.cause), (7, Cause::Demand));
    assert_eq!(decision.reason, "x-seven: always seven: 4 to 7");
    assert_eq!(Autoscalers::author(&decision.reason), Some("x-seven"));
    assert_eq!(autoscalers.custom_name("a").as_deref(), Some("x-seven"));
    assert!(
        !autoscalers.needs(&pool("a")).pending_jobs,
        "the pool must use the custom autoscaler's metrics"
    );

    let other = autoscalers.plan(&pool("b"), &view(), FREE);
    assert_eq!((other.target, Autoscalers::author(&other.reason)), (6, None));
    assert!(
        autoscalers.needs(&pool("b")).pending_jobs,
        "the other pool must use the queue strategy's metrics"
    );
}

fn claim(view: &PoolView, target: u32, cause: Cause) -> Decision {
    let limits = Limits { min: target, max: target };
    Decision { target, limits, cause, reason: format!("target {} is not enough", view.target) }
}

#[test]
fn custom_autoscaler_cannot_bypass_pool_limits_cooldown_or_operator_scaling_pause() {
    type Case = (fn(&PoolView) -> Decision, ScalingHolds, u32, Cause);
    let cases: [Case; 12] = [
        (|view| claim(view, 90, Cause::Demand), FREE, 8, Cause::Demand),
        (|view| claim(view, 0, Cause::Steady), FREE, 2, Cause::Demand),
        (|view| claim(view, 6, Cause::Steady), FREE, 6, Cause::Demand),
        (|view| claim(view, 4, Cause::Demand), FREE, 4, Cause::Steady),
        (|view| claim(view, 4, Cause::NoData), FREE, 4, Cause::NoData),
        (|view| claim(view, 6, Cause::Demand), COOLING, 4, Cause::Cooldown),
        (|view| claim(view, 6, Cause::Limits), COOLING, 4, Cause::Cooldown),
        (|view| claim(view, 5, Cause::Repair), COOLING, 4, Cause::Cooldown),
        (|view| claim(view, 6, Cause::ByHand), COOLING, 4, Cause::Cooldown),
        (|view| claim(view, 6, Cause::NoData), COOLING, 4, Cause::Cooldown),
        (|view| claim(view, 6, Cause::Demand), HELD, 4, Cause::ByHand),
        (|view| claim(view, 6, Cause::Limits), HELD, 4, Cause::ByHand),
    ];
    for (number, (decide, holds, target, cause)) in cases.into_iter().enumerate() {
        let decision = custom("x-claims", decide).plan(&pool("a"), &view(), holds);
        assert_eq!((decision.target, decision.cause), (target, cause), "case {number}");
        assert_eq!(decision.limits, view().limits, "case {number}");
    }
    let repair = custom("x-claims", |view| claim(view, 5, Cause::Repair));
    let degraded = PoolView { healthy: 1, ..view() };
    let decision = repair.plan(&pool("a"), &degraded, COOLING);
    assert_eq!(
        (decision.target, decision.cause),
        (5, Cause::Repair),
        "a real repair must bypass the cooldown"
    );
    let outside = PoolView { target: 9, ..view() };
    let decision = repair.plan(&pool("a"), &outside, COOLING);
    assert_eq!(
        (decision.target, decision.cause),
        (8, Cause::Limits),
        "a return to the limits must bypass the cooldown"
    );
}

#[test]
fn custom_autoscaler_panic_is_reported_and_leaves_the_target_pool_size_unchanged() {
    let autoscalers = custom("x-breaks", |_| panic!("division by zero"));
    let decision = autoscalers.plan(&pool("a"), &view(), FREE);
    assert_eq!((decision.target, decision.cause), (4, Cause::NoData));
    assert_eq!(
        decision.reason,
        "x-breaks: the custom autoscaler panicked: division by zero: holding 4"
    );
    assert_eq!(autoscalers.plan(&pool("b"), &view(), FREE).target, 6);
}

#[test]
fn custom_autoscaler_name_without_x_prefix_is_rejected() {
    let autoscaler: Arc<dyn Autoscaler> =
        Arc::new(StubAutoscaler("queue", Decision::within_limits));
    let refused = Autoscalers::new(BTreeMap::from([("a".to_owned(), autoscaler)])).unwrap_err();
    assert!(refused.to_string().starts_with(r#"autoscaler "queue": a custom name must be"#));
}
