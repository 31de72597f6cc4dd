use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures::future::join_all;
use navarch_fleet::{
    EventKind, FleetState, Instance, InstanceId, InstanceState, LogTime, PoolName, ProviderName,
};
use navarch_host::{
    Instant,
    planted::{self, Bug},
};
use navarch_proto::fleet::proposal::Kind;
use navarch_provider::{Machine, Order, ProviderError, RetryAdvice};
use navarch_scaling::LaunchHold;
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    earlier_cluster::EarlierCluster,
    launch_attempt::{Attempted, LaunchAttempt},
    launch_planner::LaunchPlanner,
    launch_response::{fail, failure_kind, had_no_effect, record_launch},
    sent_launches::SentLaunches,
    shortage,
    unresolved_launches::UnresolvedLaunches,
    withdrawal::{unneeded, withdraw},
};
use crate::{
    instance::acts::Acts,
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provider::{
        in_flight_calls::{Due, InFlightCalls},
        providers::Providers,
    },
    retries::Retries,
};

const NAME: &str = "provisioner";
/// How long one run of the provisioner waits for provider responses. The next run handles responses
/// that arrive later, and also plans new launches.
const PASS_TIMEOUT: Duration = Duration::from_secs(5);
/// Retry delay for a launch request that could not be sent.
const UNSENT_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The controller that brings every pool up to its target. It commits each launch request to the
/// log before sending it, and retries until the provider gives a definite response.
pub(crate) struct Provisioner {
    providers: Arc<Providers>,
    calls: InFlightCalls<Attempted>,
    /// When each unconfirmed launch request is retried. A new leader starts without this state and
    /// retries immediately, which is safe because the instance ID is the idempotency key.
    retries: Retries<InstanceId>,
    unresolved_launches: UnresolvedLaunches,
    sent: SentLaunches,
    acts: Acts,
    earlier_cluster: EarlierCluster,
    /// The latest error of each launch request that is still unconfirmed after several attempts.
    launch_errors: BTreeMap<InstanceId, LaunchError>,
}

/// A provider error that leaves a launch request unconfirmed.
struct LaunchError {
    pool: PoolName,
    hold: LaunchHold,
}

impl Provisioner {
    pub(crate) fn new(providers: Arc<Providers>, unresolved_launches: UnresolvedLaunches) -> Self {
        let retries = Retries::with_rng(providers.rng().clone());
        Self {
            providers,
            calls: InFlightCalls::new(),
            retries,
            unresolved_launches,
            sent: SentLaunches::default(),
            acts: Acts::default(),
            earlier_cluster: EarlierCluster::default(),
            launch_errors: BTreeMap::new(),
        }
    }

    /// Withdraws surplus launch requests and commits new ones for pools that are below their
    /// target.
    async fn request(&mut self, leader: &LeaderSession, report: &mut Report) {
        let withdrawn = withdraw(&leader.view().fleet, &self.sent);
        if leader.apply_steps(withdrawn, report).await.is_break() {
            return;
        }
        let fleet = leader.view().fleet;
        let wanted = shortage::offers_wanted(&fleet).into_iter();
        let clouds = wanted.filter_map(|name| self.providers.get(&fleet, name).ok());
        join_all(clouds.map(async |cloud| cloud.refresh_offers().await)).await;
        let is_short = |pool: &_| shortage::missing(&fleet, pool) > 0;
        let now = LogTime::from_ms(leader.now_ms());
        self.providers.refresh_reservations(&fleet, is_short, now).await;
        let now = LogTime::from_ms(leader.now_ms());
        let errors = self.launch_errors.values().map(|one| (one.pool.as_str(), &one.hold));
        let planner =
            LaunchPlanner::new(&fleet, &self.providers, now).with_launch_errors(errors.collect());
        let clock = leader.store().clock();
        let new_id = || shortage::new_instance_id(clock.wall_ms(), self.providers.rng());
        let steps = shortage::plan(&planner, new_id);
        if planted::is(Bug::BuyBeforeIntent) {
            launch_uncommitted(&self.providers, leader, &steps).await;
        }
        // Errors can be ignored here, because a proposal with an unknown outcome is resolved before
        // the provisioner plans again.
        let _ = leader.apply_steps_concurrently(steps, report).await;
    }

    /// Sends every unconfirmed launch request that is due to its provider.
    async fn send_launches(&mut self, leader: &LeaderSession, report: &mut Report) {
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PASS_TIMEOUT;
        self.acts.refresh(&fleet, leader.now_ms());
        let mut due = self.due(&fleet, clock.now());
        loop {
            let providers = Arc::clone(&self.providers);
            let provider_of = |name: &ProviderName| providers.get(&fleet, name.as_str());
            self.calls.begin(&mut due, provider_of, |provider, instance| {
                let body = self.providers.complete(instance.id.as_str(), &instance.request_body);
                let unresolved = self.unresolved_launches.clone();
                let (leader, sent) = (leader.clone(), self.sent.clone());
                LaunchAttempt { leader, sent, instance, unresolved, acts: self.acts.clone() }
                    .run(provider, body)
            });
            let Some((instance, attempted)) = self.calls.next(&clock, until).await else { break };
            match attempted {
                Attempted::Answered(answer) => {
                    self.conclude(leader, &instance, *answer, report).await;
                }
                Attempted::NotNeeded => {}
                Attempted::NotLeader => {
                    let id = &instance.id;
                    report.fail(format!(
                        "launch request {id} not sent: this replica may no longer be the leader"
                    ));
                    self.retries.failed_with_delay(id.clone(), now(leader), UNSENT_RETRY_DELAY);
                }
            }
        }
        let open = |id: &InstanceId| {
            fleet.instance(id.as_str()).is_some_and(|one| one.state == InstanceState::Provisioning)
        };
        self.retries.retain(open);
        self.unresolved_launches.retain(open);
        self.sent.retain(open);
        self.launch_errors.retain(|id, _| open(id));
    }

    fn due(&self, fleet: &FleetState, now: Instant) -> Due {
        let without_idempotency_keys = self.without_idempotency_keys(fleet);
        let unneeded = unneeded(fleet, &self.sent).into_iter();
        self.unresolved_launches
            .set_unneeded(unneeded.map(|(order, _)| order.id.clone()).collect());
        self.calls.due(fleet, InstanceState::Provisioning, |instance| {
            // A provider without idempotency keys would launch a second machine on a retry.
            let once = without_idempotency_keys.contains(instance.provider.as_str());
            let already_sent = once && self.unresolved_launches.since(fleet, instance).is_some();
            self.retries.is_due(&instance.id, now)
                && !already_sent
                && !self.unresolved_launches.is_unneeded(&instance.id)
        })
    }

    /// Returns the providers that do not support idempotency keys. Providers whose client cannot be
    /// built are omitted, because their launch attempts fail without a call.
    fn without_idempotency_keys<'a>(&self, fleet: &'a FleetState) -> BTreeSet<&'a str> {
        let specs = fleet.spec().map_or(&[][..], |spec| &spec.providers).iter();
        let forgets = |name: &&str| {
            self.providers.get(fleet, name).is_ok_and(|cloud| !cloud.remembers_orders())
        };
        specs.map(|spec| spec.name.as_str()).filter(forgets).collect()
    }

    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        instance: &Instance,
        answer: Result<Machine, ProviderError>,
        report: &mut Report,
    ) {
        let id = instance.id.as_str();
        let failed = report.failed;
        if !had_no_effect(&answer) {
            self.unresolved_launches.note(&instance.id, LogTime::from_ms(leader.now_ms()));
        } else if self.unresolved_launches.since(&leader.view().fleet, instance).is_none() {
            self.sent.unsend(&instance.id);
        }
        let refused = answer.as_ref().err().is_some_and(refuses);
        self.unresolved_launches.set_refused(&instance.id, refused);
        let mut launch_error = None;
        match answer {
            Ok(machine) => {
                self.launch_errors.remove(&instance.id);
                let steps = record_launch(&leader.view().fleet, instance, machine);
                let _ = leader.apply_steps(steps, report).await;
            }
            Err(error) => match self.conclusion(leader, instance, &error) {
                RetryAdvice::Final => {
                    let kind = failure_kind(&error);
                    let proposal = fail(instance, kind, error.to_string());
                    let _ = leader.apply_steps([proposal], report).await;
                }
                RetryAdvice::Wait(pause) => {
                    report.fail(format!("launch request {id}: {error}"));
                    let attempts =
                        self.retries.failed_with_delay(instance.id.clone(), now(leader), pause);
                    self.record_error(instance, attempts, &error);
                    return;
                }
                RetryAdvice::Ambiguous => {
                    report.fail(format!("launch request {id} has an unknown outcome: {error}"));
                    launch_error = Some(error);
                }
            },
        }
        // Backoff also applies when the response could not be recorded, so that the provider is not
        // called in a tight loop.
        if report.failed > failed {
            let attempts = self.retries.failed(instance.id.clone(), now(leader));
            if let Some(error) = launch_error {
                self.record_error(instance, attempts, &error);
            }
        }
    }

    /// Decides whether to retry a launch request after `error`. An unauthorized or undelivered
    /// request fails, so that the next provider is tried, unless an earlier attempt may have
    /// launched a machine. An unreachable provider gets two attempts.
    fn conclusion(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
        error: &ProviderError,
    ) -> RetryAdvice {
        let in_doubt = self.unresolved_launches.since(&leader.view().fleet, instance).is_some();
        // The request is retried once, in case the provider's API is only restarting.
        let is_brief = matches!(error, ProviderError::Unreachable(_))
            && self.retries.attempts(&instance.id) == 0;
        if refuses(error) && !in_doubt && !is_brief {
            RetryAdvice::Final
        } else {
            error.conclusion()
        }
    }

    /// Remembers a launch request's repeated error, so that the pool's status can show why launches
    /// are on hold.
    fn record_error(&mut self, instance: &Instance, attempts: u32, error: &ProviderError) {
        if attempts > 1 {
            let hold = LaunchHold::Unconfirmed {
                provider: instance.provider.to_string(),
                error: error.to_string(),
                kind: failure_kind(error),
            };
            let launch_error = LaunchError { pool: instance.pool.clone(), hold };
            self.launch_errors.insert(instance.id.clone(), launch_error);
        }
    }
}

/// Returns whether the request was rejected as unauthorized or never reached the provider.
fn refuses(error: &ProviderError) -> bool {
    matches!(error, ProviderError::Unauthorized(_) | ProviderError::Unreachable(_))
}

fn now(leader: &LeaderSession) -> Instant {
    leader.store().clock().now()
}

#[async_trait]
impl Controller for Provisioner {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        // Launch retries and suspended pools have separate timers. The controller runs at the short
        // interval only to check whether a timer has expired.
        let waits = fleet.instance_count_in_state(InstanceState::Provisioning) > 0
            || shortage::is_any(fleet);
        if waits { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[
            EventKind::PoolCreated,
            EventKind::PoolChanged,
            EventKind::PoolScaled,
            EventKind::PoolDecided,
            EventKind::InstanceRequested,
            EventKind::InstanceFailed,
            EventKind::InstanceTerminating,
            EventKind::InstanceTerminated,
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        if self.earlier_cluster.check(&self.providers, leader, &mut report).await.is_continue() {
            self.request(leader, &mut report).await;
        }
        self.send_launches(leader, &mut report).await;
        report
    }
}

/// Implements [`Bug::BuyBeforeIntent`]: sends launch requests before they are committed to the log.
async fn launch_uncommitted(providers: &Providers, leader: &LeaderSession, steps: &[Kind]) {
    let fleet = leader.view().fleet;
    for step in steps {
        let Kind::RequestInstance(order) = step else { continue };
        let Ok(cloud) = providers.get(&fleet, &order.provider) else { continue };
        let (instance_id, request_body) = (order.instance_id.clone(), order.request_body.clone());
        let order = Order { instance_id, request_body };
        let _ = cloud.acquire().await.order(&order, leader.session()).await;
    }
}

#[cfg(test)]
#[path = "provisioner_test.rs"]
mod tests;

#[cfg(test)]
#[path = "provisioner_safety_test.rs"]
mod safety_tests;
