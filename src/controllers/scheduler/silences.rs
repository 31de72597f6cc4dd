//! Records silent nodes for their incidents, and whether their machines are known to be down.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{FleetState, LogTime, Node, limits::MAX_REFRESHED};
use navarch_proto::fleet::{RecordSilence, SilentNode, proposal::Kind};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use super::{
    schedulers::{SchedulerAnswer, Schedulers},
    view::SchedulerView,
};
use crate::{
    breaker::{
        heartbeats::{HeartbeatSnapshot, NodeHeartbeat},
        missing_instances::MissingInstances,
    },
    periods::IDLE_PERIOD,
    provider::providers::Providers,
};

/// How long a lost node with jobs must not respond to its scheduler to count as down. Nodes can
/// appear unresponsive for a moment after an outage of the scheduler.
const UNRESPONSIVE_MS: u64 = 15_000;

fn is_brief(view: &SchedulerView, node: &Node) -> bool {
    let since_ms = view.unresponsive_since_ms.get(node.id.as_str());
    since_ms.is_some_and(|ms| view.at_ms < ms.saturating_add(UNRESPONSIVE_MS))
}

/// The controller that keeps silent nodes from counting as available, even while a breaker keeps
/// them from being declared lost.
pub(crate) struct Silences {
    pub(crate) providers: Arc<Providers>,
    pub(crate) liveness: Arc<Liveness>,
    pub(crate) missing_instances: MissingInstances,
    pub(crate) schedulers: Schedulers,
}

impl Silences {
    fn plan(&self, fleet: &FleetState, now_ms: u64) -> Vec<SilentNode> {
        let missing = self.missing_instances.all();
        let change = |one: NodeHeartbeat<'_>| {
            let silent_ms = Some(one.silent_for_ms(now_ms)).filter(|ms| *ms >= one.timeout_ms)?;
            let known = fleet.recorded_silence(one.node.id.as_str()).map(|one| &one.confirmation);
            let confirmation = self.confirmation(fleet, one.node, &missing, now_ms);
            let confirmation = confirmation.or(known.cloned()).unwrap_or_default();
            (known != Some(&confirmation)).then(|| SilentNode {
                node_id: one.node.id.to_string(),
                since_ms: now_ms - silent_ms,
                confirmation,
            })
        };
        let heartbeats =
            HeartbeatSnapshot::new(fleet, &self.liveness, &self.missing_instances, now_ms);
        heartbeats.nodes().filter_map(change).collect()
    }

    /// Returns what confirms that a silent node's machine is down, or an empty text if nothing
    /// does. Returns `None` if this leader has no answer, so that the recorded one stays.
    fn confirmation(
        &self,
        fleet: &FleetState,
        node: &Node,
        missing: &BTreeSet<String>,
        now_ms: u64,
    ) -> Option<String> {
        let by_provider = fleet.instance_of(node).and_then(|instance| {
            if missing.contains(instance.id.as_str()) {
                return Some("no longer lists the machine");
            }
            let provider = self.providers.get(fleet, instance.provider.as_str()).ok()?;
            let is_stopped = provider.is_stopped(instance.provider_ref.as_ref()?.as_str());
            is_stopped.then_some("lists the machine as stopped")
        });
        let by_provider =
            by_provider.map(|what| format!("the agent is silent, and the provider {what}"));
        match self.schedulers.of_any(fleet, node.pool.as_ref(), now_ms) {
            _ if fleet.is_silence_expected(node, LogTime::from_ms(now_ms)) => Some(String::new()),
            SchedulerAnswer::Fresh(view) => Some(match view.node(node.id.as_str()) {
                Some(seen) if seen.is_responding => String::new(),
                Some(seen) if !seen.work.is_empty() && is_brief(&view, node) => return by_provider,
                Some(_) => format!("the node responds neither to Navarch nor to {}", view.name),
                None => by_provider.unwrap_or_default(),
            }),
            SchedulerAnswer::NoScheduler => Some(by_provider.unwrap_or_default()),
            SchedulerAnswer::NotYet | SchedulerAnswer::Silent(_) => by_provider,
        }
    }
}

#[async_trait]
impl Controller for Silences {
    fn name(&self) -> &'static str {
        "silences"
    }

    /// A silence is backdated to the last heartbeat, so a late pass changes no total.
    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        Duration::from_millis(fleet.settings().heartbeat_timeout_ms / 3).max(IDLE_PERIOD)
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let (mut report, fleet) = (Report::default(), leader.view().fleet);
        let now_ms = leader.now_ms();
        // If every machine is down, no heartbeats are logged. An empty entry then keeps the next
        // leader from taking that time for an outage of the control plane.
        let idle = Duration::from_millis(now_ms.saturating_sub(fleet.log_time_ms()));
        let is_marked = idle >= self.period(&fleet, now_ms)
            && fleet.nodes().any(|node| fleet.is_confirmed_down(node));
        for nodes in
            self.plan(&fleet, now_ms).chunks(MAX_REFRESHED).chain(is_marked.then_some(&[][..]))
        {
            let silence = Kind::RecordSilence(RecordSilence { nodes: nodes.to_vec() });
            if report.proposed(leader.propose(silence).await).is_break() {
                break;
            }
        }
        report
    }
}
