use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures::{
    StreamExt as _,
    future::{BoxFuture, FutureExt as _},
    stream::FuturesUnordered,
};
use navarch_fleet::{FleetState, Instance, InstanceId, InstanceState, ProviderName};
use navarch_host::Instant;
use navarch_proto::fleet::{FailInstance, FailureKind, proposal::Kind};
use navarch_provider::{Machine, ProviderError, set_up::set_up_of};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    access::SshAccess,
    set_up::{BootLimit, Outcome, SetUp, Step, Visit},
    set_ups::{Progress, SetUps},
    ssh::Session,
};
use crate::{
    Providers,
    periods::{BUSY_PERIOD, IDLE_PERIOD},
};

const NAME: &str = "bootstrapper";
/// How long one pass waits for answers; later ones are taken up by the next pass, which sees new machines meanwhile.
const PATIENCE: Duration = Duration::from_secs(5);
/// SSH sessions at once. A machine that does not answer has one for `ssh_connect_timeout`, and then waits behind the others.
const SESSIONS: usize = 64;

/// Runs the set-up commands of pools on their new machines, before the agents there register.
pub(crate) struct Bootstrapper {
    providers: Arc<Providers>,
    access: Arc<SshAccess>,
    set_ups: SetUps,
    machines: BTreeMap<InstanceId, SetUp>,
    /// What a machine's failure was, until it is in the log.
    failed: BTreeMap<InstanceId, String>,
    /// Calls under way, one a machine. They end with the session.
    calls: FuturesUnordered<BoxFuture<'static, (InstanceId, Answer)>>,
    busy: BTreeMap<InstanceId, Lane>,
}

/// What a call takes a share of.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Lane {
    Provider(ProviderName),
    Sessions,
}

enum Answer {
    Looked(Box<Result<Option<Machine>, ProviderError>>),
    Ran(Session),
    /// This replica may lead no more.
    NotAsked,
}

impl Bootstrapper {
    pub(crate) fn new(providers: Arc<Providers>, access: Arc<SshAccess>, set_ups: SetUps) -> Self {
        Self {
            providers,
            access,
            set_ups,
            machines: BTreeMap::new(),
            failed: BTreeMap::new(),
            calls: FuturesUnordered::new(),
            busy: BTreeMap::new(),
        }
    }

    /// Takes up new machines, and lets go of those that are gone. One whose agent has registered goes on to its last command.
    async fn take_up(&mut self, leader: &LeaderSession, report: &mut Report) {
        let (fleet, now) = (&*leader.view().fleet, leader.store().clock().now());
        let is_open = |id: &InstanceId| {
            fleet.instance(id.as_str()).is_some_and(|one| {
                matches!(one.state, InstanceState::PendingRegistration | InstanceState::Running)
            })
        };
        self.set_ups.retain(is_open);
        self.failed.retain(|id, _| is_open(id));
        let gone: Vec<_> = self.machines.keys().filter(|id| !is_open(id)).cloned().collect();
        for id in gone {
            self.let_go(&id).await;
        }
        let mut faults = BTreeMap::new();
        for instance in fleet.instances_in_state(InstanceState::PendingRegistration) {
            let Some(bootstrap) = set_up_of(fleet, instance) else { continue };
            let Entry::Vacant(entry) = self.machines.entry(instance.id.clone()) else { continue };
            if self.set_ups.is_done(&instance.id) {
                continue;
            }
            let pool = instance.pool.as_str();
            let fault = faults.entry(pool).or_insert_with(|| {
                fleet.pool_spec(pool).and_then(|spec| self.access.fault(fleet, spec))
            });
            let progress = match fault {
                Some(fault) => {
                    report.fail(format!("{}: {fault}", instance.id));
                    Progress::Held(fault.clone())
                }
                None => {
                    let length = Duration::from_millis(fleet.boot_timeout_ms(instance));
                    let age_ms = leader.now_ms().saturating_sub(instance.state_since.as_ms());
                    let ends = now + length.saturating_sub(Duration::from_millis(age_ms));
                    let limit = BootLimit { length, ends };
                    entry.insert(SetUp::new(Arc::clone(instance), bootstrap.clone(), limit, now));
                    Progress::UnderWay
                }
            };
            self.set_ups.set(&instance.id, progress);
        }
    }

    async fn let_go(&mut self, id: &InstanceId) {
        if self.machines.remove(id).is_some() {
            self.access.remote.forget(id.as_str()).await;
        }
    }

    /// Begins what is due, those first that have waited longest.
    fn begin(&mut self, leader: &LeaderSession, fleet: &FleetState, now: Instant) {
        let waits = |id: &InstanceId| !self.busy.contains_key(id) && !self.failed.contains_key(id);
        let all = self.machines.iter();
        let mut due: Vec<_> = all.filter(|(id, one)| one.not_before <= now && waits(id)).collect();
        due.sort_by_key(|(_, one)| one.not_before);
        for (id, set_up) in due {
            let (lane, call) = match set_up.next(&self.access, now) {
                Ok(step) => self.call(leader, &set_up.instance, step),
                Err(reason) => {
                    self.failed.insert(id.clone(), reason);
                    continue;
                }
            };
            let most = match &lane {
                Lane::Sessions => SESSIONS,
                Lane::Provider(name) => {
                    self.providers.get(fleet, name.as_str()).map_or(1, |cloud| cloud.at_once)
                }
            };
            if self.busy.values().filter(|busy| **busy == lane).count() < most {
                self.busy.insert(id.clone(), lane);
                let id = id.clone();
                self.calls.push(call.map(|answer| (id, answer)).boxed());
            }
        }
    }

    /// The call that a step is, which has not begun, and what it takes a share of.
    fn call(
        &self,
        leader: &LeaderSession,
        instance: &Arc<Instance>,
        step: Step,
    ) -> (Lane, BoxFuture<'static, Answer>) {
        match step {
            Step::Look => {
                let answer = look(self.providers.clone(), leader.clone(), Arc::clone(instance));
                let answer = answer.map(|answer| Answer::Looked(Box::new(answer)));
                (Lane::Provider(instance.provider.clone()), answer.boxed())
            }
            Step::Run(visit) => {
                (Lane::Sessions, run(self.access.clone(), leader.clone(), visit).boxed())
            }
        }
    }

    /// Takes in an answer, and notes what a machine came to.
    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        (id, answer): (InstanceId, Answer),
        report: &mut Report,
    ) {
        self.busy.remove(&id);
        let now = leader.store().clock().now();
        let Some(set_up) = self.machines.get_mut(&id) else { return };
        let outcome = match answer {
            Answer::Looked(answer) => set_up.looked(*answer, now),
            Answer::Ran(session) => set_up.answered(session, now),
            Answer::NotAsked => {
                set_up.not_before = now + BUSY_PERIOD;
                Outcome::GoesOn("this replica may not lead any more".to_owned())
            }
        };
        match outcome {
            Outcome::GoesOn(reason) if reason.is_empty() => {}
            Outcome::GoesOn(reason) => {
                tracing::debug!(instance = %id, reason, "a machine is waited for");
                report.summary = format!("{id}: {reason}");
            }
            Outcome::Again(problem) => {
                tracing::info!(instance = %id, problem, "a set-up command is tried again");
                report.fail(format!("{id}: {problem}"));
            }
            Outcome::Done => {
                tracing::info!(instance = %id, "a machine is set up");
                report.steps += 1;
                self.set_ups.set(&id, Progress::Done { at_ms: leader.now_ms() });
                self.let_go(&id).await;
            }
            Outcome::Failed(reason) => {
                tracing::warn!(instance = %id, reason, "a machine cannot be set up");
                self.failed.insert(id, reason);
            }
        }
    }

    /// Fails machines that cannot be set up; their termination follows. One whose agent has registered serves all the same.
    async fn fail(&mut self, leader: &LeaderSession, report: &mut Report) {
        let fleet = leader.view().fleet;
        let (mut steps, mut served) = (Vec::new(), Vec::new());
        for (id, reason) in &self.failed {
            match fleet.instance(id.as_str()) {
                Some(one) if one.state == InstanceState::PendingRegistration => {
                    steps.push(fail(one, reason));
                }
                Some(_) | None => served.push((id.clone(), reason.clone())),
            }
        }
        let _ = leader.carry_out(steps, report).await;
        for (id, reason) in served {
            report.fail(format!("{id}: {reason}"));
            self.failed.remove(&id);
            self.let_go(&id).await;
        }
    }
}

fn fail(instance: &Instance, reason: &str) -> Kind {
    Kind::FailInstance(FailInstance {
        instance_id: instance.id.to_string(),
        kind: FailureKind::Stale.into(),
        reason: reason.to_owned(),
        instance_revision: instance.revision.0,
        ended_ms: 0,
    })
}

async fn look(
    providers: Arc<Providers>,
    leader: LeaderSession,
    instance: Arc<Instance>,
) -> Result<Option<Machine>, ProviderError> {
    let provider = providers.get(&leader.view().fleet, instance.provider.as_str());
    let provider = provider.map_err(ProviderError::Unreachable)?;
    let Some(provider_ref) = &instance.provider_ref else { return Ok(None) };
    let answer = provider.acquire().await.get(provider_ref.as_str()).await;
    provider.heed(answer)
}

async fn run(access: Arc<SshAccess>, leader: LeaderSession, visit: Visit) -> Answer {
    if leader.check_lease().is_err() {
        return Answer::NotAsked;
    }
    leader.crash_point("set-up", "before");
    let session = access.remote.run(&visit.target, &visit.script, visit.limit).await;
    leader.crash_point("set-up", "after");
    Answer::Ran(session)
}

#[async_trait]
impl Controller for Bootstrapper {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        if self.machines.is_empty() { IDLE_PERIOD } else { BUSY_PERIOD }
    }

    fn wakes_on(&self) -> &'static [&'static str] {
        &["instance-bought"]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let clock = leader.store().clock().clone();
        self.take_up(leader, &mut report).await;
        let until = clock.now() + PATIENCE;
        loop {
            self.begin(leader, &leader.view().fleet, clock.now());
            let Ok(Some(answered)) = clock.timeout_at(until, self.calls.next()).await else {
                break;
            };
            self.conclude(leader, answered, &mut report).await;
        }
        self.fail(leader, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "bootstrapper_test.rs"]
mod tests;
