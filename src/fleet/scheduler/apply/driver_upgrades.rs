use navarch_proto::fleet::MachineActivity;

use crate::{
    event::Context,
    health::condition::ConditionClass,
    node::model::Node,
    operation::apply::{holds::SCHEDULER_LAG_MS, lifecycle::edit},
    state::FleetState,
};

/// Records that a driver upgrade has started or ended since `before`.
pub(super) fn follow(state: &mut FleetState, context: &Context<'_>, before: &Node) {
    let (id, now) = (before.id.as_str(), context.now);
    let is_upgrading = |node: &Node| node.activity() == MachineActivity::UpgradingDriver;
    match (is_upgrading(before), state.nodes.get(id).is_some_and(|node| is_upgrading(node))) {
        // The agent can report the missing driver before the leader has seen the upgrade.
        (false, true) => edit(state, id, |lifecycle| {
            for one in &mut lifecycle.conditions {
                if one.may_follow_from_upgrade() && now < one.first_seen.plus_ms(SCHEDULER_LAG_MS) {
                    one.class = ConditionClass::Advisory;
                }
            }
        }),
        (true, false) => edit(state, id, |lifecycle| lifecycle.driver_upgraded_at = Some(now)),
        _ => {}
    }
}
