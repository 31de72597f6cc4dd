use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_analysis::clear_step;
use navarch_fleet::{
    EventKind, FleetState, LogTime, Node, Operation, OperationId, OperationState, ReplaceMethod,
    Step,
};
use navarch_proto::fleet::{
    HandOver, MachineActivity, RemoveNodes, advance_operation::Change, proposal::Kind,
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    owners::{Owners, RequestError},
    planner::advance,
};
use crate::{
    keyed_calls::{BusyKeys, KeyedCalls},
    notify::notifiers::Notifiers,
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provider::providers::Providers,
    retries::Retries,
    scheduler::{
        removals,
        schedulers::{SchedulerAnswer, Schedulers},
    },
};

/// Maximum number of concurrent calls to owners.
const MAX_IN_FLIGHT: usize = 16;
/// How long one run of the controller waits for responses. The next run handles later ones.
const PASS_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval between checks of a machine that its owner has accepted.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The controller that asks owners to replace machines. The machine's identity is in the log before
/// the request is sent, and a request that the next leader repeats has no second effect.
pub(crate) struct HandOvers {
    owners: Owners,
    schedulers: Schedulers,
    calls: KeyedCalls<OperationId, Result<Option<Kind>, String>>,
    polls: Retries<OperationId>,
}

/// Returns the identity of a node's machine in its scheduler, or why that is not known.
pub(super) fn identify(
    fleet: &FleetState,
    schedulers: &Schedulers,
    node: &Node,
    now_ms: u64,
) -> Result<HandOver, String> {
    let view = match schedulers.of_any(fleet, node.pool.as_ref(), now_ms) {
        SchedulerAnswer::NoScheduler => return Ok(HandOver::default()),
        SchedulerAnswer::NotYet => return Err("waiting for a poll of the scheduler".to_owned()),
        SchedulerAnswer::Silent(why) => return Err(why),
        SchedulerAnswer::Fresh(view) => view,
    };
    let Some(seen) = view.node(node.id.as_str()) else {
        return match node.activity() {
            MachineActivity::Unlisted => Err("the scheduler no longer lists the node".to_owned()),
            _ => Ok(HandOver::default()),
        };
    };
    let (uid, provider_id) = (seen.ownership.uid.clone(), seen.ownership.provider_id.clone());
    Ok(HandOver { name: seen.name.clone(), uid, provider_id, ..HandOver::default() })
}

fn record(operation: &Operation, change: Change, reason: &str) -> Kind {
    Kind::AdvanceOperation(advance(operation, change, reason))
}

impl HandOvers {
    pub(crate) fn new(
        providers: Arc<Providers>,
        notifiers: Arc<Notifiers>,
        schedulers: Schedulers,
    ) -> Self {
        let (calls, polls) = (KeyedCalls::new(BusyKeys::default()), Retries::new());
        Self { owners: Owners { providers, notifiers }, schedulers, calls, polls }
    }

    /// Returns the proposal for what the scheduler shows about a hand-over. This needs no permit.
    fn observed(&self, fleet: &FleetState, node: &Node, now_ms: u64) -> Option<Kind> {
        let (operation, target) = (node.operation()?, node.hand_over()?);
        let SchedulerAnswer::Fresh(view) =
            self.schedulers.of_any(fleet, node.pool.as_ref(), now_ms)
        else {
            return None;
        };
        let seen = &view.node(node.id.as_str())?.ownership;
        let is_labeled = seen.hand_over_key.as_ref() == Some(&target.key);
        match operation.step()? {
            Step::HandOver if is_labeled || seen.is_deleted => {
                Some(record(operation, Change::Confirm, ""))
            }
            Step::AwaitOwner if is_labeled && operation.state != OperationState::Blocked => {
                let (failure, id) = (seen.failure.as_ref()?, &node.id);
                let remedy = format!("to ask again, run `navarch node repair {id} --replace`");
                Some(record(operation, Change::Refuse, &format!("{failure}; {remedy}")))
            }
            _ => None,
        }
    }

    /// Starts the call that a node's hand-over needs now, if any.
    fn begin(&mut self, leader: &LeaderSession, fleet: &FleetState, node: &Arc<Node>) {
        let Some(operation) = node.operation().filter(|one| one.started_at.is_some()) else {
            return;
        };
        let (id, now) = (operation.id, leader.store().clock().now());
        if self.calls.count() >= MAX_IN_FLIGHT || self.calls.is_busy(&id) {
            return;
        }
        let (owners, schedulers, node) =
            (self.owners.clone(), self.schedulers.clone(), Arc::clone(node));
        if operation.step() == Some(Step::HandOver) {
            let leader = leader.clone();
            self.calls.begin(id, async move {
                Ok(request(&leader, &owners, &schedulers, node.id.as_str()).await)
            });
        } else if operation.replace_method() == Some(ReplaceMethod::AwsGroup)
            && self.polls.is_due(&id, now)
            && removals::is_silent(fleet, &schedulers.liveness, &node, leader.now_ms())
        {
            self.polls.rest(id, now + POLL_INTERVAL);
            self.calls.begin(id, async move {
                let nodes =
                    vec![removals::removal(&node, "the Auto Scaling group terminated the machine")];
                let is_gone = owners.is_terminated(&node).await;
                is_gone.map(|is_gone| is_gone.then_some(Kind::RemoveNodes(RemoveNodes { nodes })))
            });
        }
    }
}

/// Sends a node's request if the gate still allows it. Returns the proposal for the response.
async fn request(
    leader: &LeaderSession,
    owners: &Owners,
    schedulers: &Schedulers,
    id: &str,
) -> Option<Kind> {
    let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
    let node = fleet.node(id)?;
    let operation = node.operation().filter(|one| one.step() == Some(Step::HandOver))?;
    let target = operation.hand_over.as_ref()?;
    let clearance = clear_step(&fleet, node, &schedulers.observe(&fleet, node, now), now).ok()?;
    let permit = fleet.gate(now).check(node, Step::HandOver, clearance.witness()).ok()?;
    leader.check_lease().ok()?;
    leader.crash_point("request", "before");
    let response = owners.request((permit, clearance), leader, node, operation, target).await;
    leader.crash_point("request", "after");
    Some(match response {
        Ok(()) => record(operation, Change::Confirm, ""),
        Err(RequestError::Refused(why)) => record(operation, Change::Refuse, &why),
        Err(RequestError::Uncertain(why)) => record(operation, Change::Postpone, &why),
    })
}

#[async_trait]
impl Controller for HandOvers {
    fn name(&self) -> &'static str {
        "hand-overs"
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        let is_due = fleet.operations().any(|(_, one)| one.step() == Some(Step::HandOver));
        if is_due || self.calls.count() > 0 { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::OperationStepStarted]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let (mut report, fleet) = (Report::default(), leader.view().fleet);
        let mut steps = Vec::new();
        for node in fleet.tracked_nodes().filter(|node| node.hand_over().is_some()) {
            match self.observed(&fleet, node, leader.now_ms()) {
                Some(step) => steps.push(step),
                None => self.begin(leader, &fleet, node),
            }
        }
        let _ = leader.apply_steps(steps, &mut report).await;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PASS_TIMEOUT;
        while let Some((id, answer)) = self.calls.next(&clock, until).await {
            match answer {
                Ok(step) => {
                    let _ = leader.apply_steps(step, &mut report).await;
                }
                Err(why) => report.fail(format!("cannot check the machine of {id}: {why}")),
            }
        }
        self.polls.retain(|id| fleet.operations().any(|(_, one)| one.id == *id));
        report
    }
}
