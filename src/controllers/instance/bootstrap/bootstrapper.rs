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
use navarch_fleet::{
    EventKind, FleetState, Instance, InstanceId, InstanceState, LogTime, ProviderName,
};
use navarch_host::Instant;
use navarch_proto::fleet::{FailInstance, FailureKind, proposal::Kind};
use navarch_provider::{Machine, ProviderError, set_up::set_up_of};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    set_up::{BootLimit, Outcome, ScriptRun, SetUp, Step},
    set_ups::{Progress, SetUps},
};
use crate::{
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provider::providers::Providers,
    scheduler::schedulers::Schedulers,
    ssh::{access::SshAccess, client::Session},
};

const NAME: &str = "bootstrapper";
/// The target that users' log filters name. It is a released name, and not the module's path.
const LOG_TARGET: &str = "navarch_controllers::bootstrap::bootstrapper";
/// How long one run of the controller waits for SSH and provider calls to finish. The next run
/// handles the calls that finish later, and also picks up new machines.
const PASS_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent SSH sessions. An unresponsive machine holds a session for
/// `ssh_connect_timeout` and then moves to the back of the queue.
const SESSIONS: usize = 64;

/// The controller that runs a pool's setup commands on new machines before their agents register.
pub(crate) struct Bootstrapper {
    providers: Arc<Providers>,
    access: Arc<SshAccess>,
    set_ups: SetUps,
    schedulers: Schedulers,
    machines: BTreeMap<InstanceId, SetUp>,
    /// Setup failures that have not been committed to the log yet.
    failed: BTreeMap<InstanceId, String>,
    /// In-flight SSH and provider calls, one per machine at most. Canceled when leadership ends.
    calls: FuturesUnordered<BoxFuture<'static, (InstanceId, Answer)>>,
    busy: BTreeMap<InstanceId, Lane>,
}

/// The concurrency limit that a call counts against.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Lane {
    Provider(ProviderName),
    Sessions,
}

enum Answer {
    Address(Box<Result<Option<Machine>, ProviderError>>),
    Ran(Session),
    /// The call was skipped because the leader lease could not be confirmed.
    Skipped,
}

impl Bootstrapper {
    pub(crate) fn new(
        providers: Arc<Providers>,
        access: Arc<SshAccess>,
        set_ups: SetUps,
        schedulers: Schedulers,
    ) -> Self {
        Self {
            providers,
            access,
            set_ups,
            schedulers,
            machines: BTreeMap::new(),
            failed: BTreeMap::new(),
            calls: FuturesUnordered::new(),
            busy: BTreeMap::new(),
        }
    }

    /// Starts tracking new machines and drops those that are gone. A machine whose agent has
    /// already registered still runs its remaining commands.
    async fn sync_machines(&mut self, leader: &LeaderSession, report: &mut Report) {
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
            self.untrack(&id).await;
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

    async fn untrack(&mut self, id: &InstanceId) {
        if self.machines.remove(id).is_some() {
            self.access.remote.forget(id.as_str()).await;
        }
    }

    /// Starts the SSH and provider calls that are due, longest-waiting first.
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

    /// Returns a future that performs the setup `step` when polled, and the concurrency limit that
    /// applies to the step.
    fn call(
        &self,
        leader: &LeaderSession,
        instance: &Arc<Instance>,
        step: Step,
    ) -> (Lane, BoxFuture<'static, Answer>) {
        match step {
            Step::QueryAddress => {
                let answer =
                    fetch_machine(self.providers.clone(), leader.clone(), Arc::clone(instance));
                let answer = answer.map(|answer| Answer::Address(Box::new(answer)));
                (Lane::Provider(instance.provider.clone()), answer.boxed())
            }
            Step::Run(script_run) => {
                (Lane::Sessions, run(self.access.clone(), leader.clone(), script_run).boxed())
            }
        }
    }

    /// Processes the result of an SSH or provider call and updates the machine's setup progress.
    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        id: InstanceId,
        answer: Answer,
        report: &mut Report,
    ) {
        self.busy.remove(&id);
        let now = leader.store().clock().now();
        let Some(set_up) = self.machines.get_mut(&id) else { return };
        let outcome = match answer {
            Answer::Address(answer) => set_up.on_address(*answer, now),
            Answer::Ran(session) => set_up.answered(session, now),
            Answer::Skipped => {
                set_up.not_before = now + BUSY_PERIOD;
                Outcome::InProgress(
                    "setup is postponed, because this replica may no longer be the leader"
                        .to_owned(),
                )
            }
        };
        match outcome {
            Outcome::InProgress(reason) if reason.is_empty() => {}
            Outcome::InProgress(reason) => {
                tracing::debug!(target: LOG_TARGET, instance = %id, reason, "waiting for the machine to accept setup commands");
                report.summary = format!("{id}: {reason}");
            }
            Outcome::Retry(problem) => {
                tracing::info!(target: LOG_TARGET, instance = %id, problem, "retrying a setup command");
                report.fail(format!("{id}: {problem}"));
            }
            Outcome::Done => {
                tracing::info!(target: LOG_TARGET, instance = %id, "machine setup finished");
                report.steps += 1;
                self.set_ups.set(&id, Progress::Done { at_ms: leader.now_ms() });
                self.untrack(&id).await;
            }
            Outcome::Failed(reason) => {
                tracing::warn!(target: LOG_TARGET, instance = %id, reason, "machine setup failed");
                self.failed.insert(id, reason);
            }
        }
    }

    /// Marks instances whose setup failed as failed, which leads to their termination. An instance
    /// whose agent has already registered stays in service.
    async fn fail(&mut self, leader: &LeaderSession, report: &mut Report) {
        let fleet = leader.view().fleet;
        let (mut steps, mut served) = (Vec::new(), Vec::new());
        for (id, reason) in &self.failed {
            match fleet.instance(id.as_str()) {
                Some(one) if one.state == InstanceState::PendingRegistration => {
                    let now_ms = leader.now_ms();
                    let denial =
                        fleet.gate(LogTime::from_ms(now_ms)).check_instance(one, false).err();
                    let work = || self.schedulers.work_without_agent(&fleet, one, now_ms);
                    match denial.map(|denial| denial.reason).or_else(work) {
                        Some(why) => report.fail(format!("{id}: {reason}; not terminated: {why}")),
                        None => steps.push(fail(one, reason)),
                    }
                }
                Some(_) | None => served.push((id.clone(), reason.clone())),
            }
        }
        let _ = leader.apply_steps(steps, report).await;
        for (id, reason) in served {
            report.fail(format!("{id}: {reason}"));
            self.failed.remove(&id);
            self.untrack(&id).await;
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
        lacked_capacity: false,
    })
}

async fn fetch_machine(
    providers: Arc<Providers>,
    leader: LeaderSession,
    instance: Arc<Instance>,
) -> Result<Option<Machine>, ProviderError> {
    let provider = providers.get(&leader.view().fleet, instance.provider.as_str());
    let provider = provider.map_err(ProviderError::Unreachable)?;
    let Some(provider_ref) = &instance.provider_ref else { return Ok(None) };
    let answer = provider.acquire().await.get(provider_ref.as_str()).await;
    provider.record_retry_after(answer)
}

async fn run(access: Arc<SshAccess>, leader: LeaderSession, script_run: ScriptRun) -> Answer {
    if leader.check_lease().is_err() {
        return Answer::Skipped;
    }
    leader.crash_point("set-up", "before");
    let session = access.remote.run(&script_run.target, &script_run.script, script_run.limit).await;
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

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::InstanceBought]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let clock = leader.store().clock().clone();
        self.sync_machines(leader, &mut report).await;
        let until = clock.now() + PASS_TIMEOUT;
        loop {
            self.begin(leader, &leader.view().fleet, clock.now());
            let Ok(Some((id, answer))) = clock.timeout_at(until, self.calls.next()).await else {
                break;
            };
            self.conclude(leader, id, answer, &mut report).await;
        }
        self.fail(leader, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "bootstrapper_test.rs"]
mod tests;
