use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures::future::join_all;
use navarch_fleet::{
    FleetState, Instance, InstanceId, InstanceState, LogTime, PoolName, ProviderName,
};
use navarch_host::{
    Instant,
    planted::{self, Bug},
};
use navarch_proto::fleet::proposal::Kind;
use navarch_provider::{Conclusion, Machine, Order, ProviderError};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::{
    Providers,
    cloud::in_flight_calls::{Due, InFlightCalls},
    periods::{BUSY_PERIOD, IDLE_PERIOD},
    provisioning::{
        launch_attempt::{Attempted, LaunchAttempt},
        order_answer::{bought, fail, failure_kind},
        sent_orders::SentOrders,
        shortage::{self, PurchasePlanner},
        unresolved_orders::UnresolvedOrders,
        withdrawal::{unneeded, withdraw},
    },
    retries::Retries,
};

const NAME: &str = "provisioner";
/// How long one pass waits for answers; later ones are taken up by the next pass, which sees to new
/// shortages meanwhile.
const PATIENCE: Duration = Duration::from_secs(5);
/// When an order is looked at again that could not be sent.
const NOT_ASKED: Duration = Duration::from_secs(5);

/// Brings every pool up to its target: logs an order before a provider hears of it, and asks until each
/// order is answered.
pub(crate) struct Provisioner {
    providers: Arc<Providers>,
    calls: InFlightCalls<Attempted>,
    /// When an unanswered order is asked again. Dies with the session: a new leader asks at once, which is
    /// safe, since an order is asked under its own id.
    retries: Retries<InstanceId>,
    unresolved_orders: UnresolvedOrders,
    sent: SentOrders,
    /// What providers say of orders that have no clear answer, in spite of more than one attempt.
    complaints: BTreeMap<InstanceId, Complaint>,
}

/// An answer that settles nothing.
struct Complaint {
    pool: PoolName,
    text: String,
}

impl Provisioner {
    pub(crate) fn new(providers: Arc<Providers>) -> Self {
        let retries = Retries::drawn_from(providers.chance().clone());
        Self {
            providers,
            calls: InFlightCalls::new(),
            retries,
            unresolved_orders: UnresolvedOrders::default(),
            sent: SentOrders::default(),
            complaints: BTreeMap::new(),
        }
    }

    /// The same, which tells others by `unresolved_orders` what is in doubt.
    pub(crate) fn telling(self, unresolved_orders: UnresolvedOrders) -> Self {
        Self { unresolved_orders, ..self }
    }

    /// Withdraws the orders that pools have too many of, and logs those that they lack.
    async fn request(&mut self, leader: &LeaderSession, report: &mut Report) {
        let withdrawn = withdraw(&leader.view().fleet, &self.sent);
        if leader.carry_out(withdrawn, report).await.is_break() {
            return;
        }
        let fleet = leader.view().fleet;
        let wanted = shortage::offers_wanted(&fleet).into_iter();
        let clouds = wanted.filter_map(|name| self.providers.get(&fleet, name).ok());
        join_all(clouds.map(async |cloud| cloud.refresh_offers().await)).await;
        let now = LogTime::from_ms(leader.now_ms());
        let complaints = self.complaints.values();
        let complaints: BTreeMap<_, _> =
            complaints.map(|one| (one.pool.as_str(), one.text.as_str())).collect();
        let planner = PurchasePlanner::new((&fleet, &self.providers), now).told(&complaints);
        let clock = leader.store().clock();
        let new_id = || shortage::new_instance_id(clock.wall_ms(), self.providers.chance());
        let steps = shortage::plan(&planner, new_id);
        if planted::is(Bug::BuyBeforeIntent) {
            buy_undecided(&self.providers, leader, &steps).await;
        }
        // One that is in doubt is settled before the next pass plans.
        let _ = leader.carry_out_together(steps, report).await;
    }

    /// Asks the providers for every order that has no answer yet.
    async fn ask(&mut self, leader: &LeaderSession, report: &mut Report) {
        let fleet = leader.view().fleet;
        let clock = leader.store().clock().clone();
        let until = clock.now() + PATIENCE;
        let mut due = self.due(&fleet, clock.now());
        loop {
            let providers = Arc::clone(&self.providers);
            let provider_of = |name: &ProviderName| providers.get(&fleet, name.as_str());
            self.calls.begin(&mut due, provider_of, |provider, instance| {
                let body = self.providers.complete(instance.id.as_str(), &instance.request_body);
                let in_doubt_since = self.unresolved_orders.since(&fleet, &instance);
                let (leader, sent) = (leader.clone(), self.sent.clone());
                LaunchAttempt { leader, sent, instance, in_doubt_since }.run(provider, body)
            });
            let Some((instance, attempted)) = self.calls.next(&clock, until).await else { break };
            match attempted {
                Attempted::Answered(answer) => {
                    self.conclude(leader, &instance, *answer, report).await;
                }
                Attempted::NotNeeded => {}
                Attempted::NotLeader => {
                    let id = &instance.id;
                    report.fail(format!("order {id}: this replica may not lead any more"));
                    self.retries.put_off(id.clone(), now(leader), NOT_ASKED);
                }
            }
        }
        let open = |id: &InstanceId| {
            fleet.instance(id.as_str()).is_some_and(|one| one.state == InstanceState::Provisioning)
        };
        self.retries.retain(open);
        self.unresolved_orders.retain(open);
        self.sent.retain(open);
        self.complaints.retain(|id, _| open(id));
    }

    fn due(&self, fleet: &FleetState, now: Instant) -> Due {
        let without_idempotency_keys = self.without_idempotency_keys(fleet);
        let unneeded = unneeded(fleet, &self.sent).into_iter();
        self.unresolved_orders.set_unneeded(unneeded.map(|(order, _)| order.id.clone()).collect());
        self.calls.due(fleet, InstanceState::Provisioning, |instance| {
            // Asked again, such a cloud would sell a second machine.
            let once = without_idempotency_keys.contains(instance.provider.as_str());
            let asked = once && self.unresolved_orders.since(fleet, instance).is_some();
            self.retries.is_due(&instance.id, now)
                && !asked
                && !self.unresolved_orders.is_unneeded(&instance.id)
        })
    }

    /// Clouds that know no idempotency keys. One that cannot be called is asked nothing, and says why.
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
            self.unresolved_orders.note(&instance.id, LogTime::from_ms(leader.now_ms()));
        } else if self.unresolved_orders.since(&leader.view().fleet, instance).is_none() {
            self.sent.unsend(&instance.id);
        }
        let refused = answer.as_ref().err().is_some_and(refuses);
        self.unresolved_orders.set_refused(&instance.id, refused);
        let mut complaint = None;
        match answer {
            Ok(machine) => {
                let steps = bought(&leader.view().fleet, instance, machine);
                let _ = leader.carry_out(steps, report).await;
            }
            Err(error) => match self.conclusion(leader, instance, &error) {
                Conclusion::Final => {
                    let kind = failure_kind(&error, leader.view().fleet.level());
                    let proposal = fail(instance, kind, error.to_string());
                    let _ = leader.carry_out([proposal], report).await;
                }
                Conclusion::Wait(pause) => {
                    report.fail(format!("order {id}: {error}"));
                    let attempts = self.retries.put_off(instance.id.clone(), now(leader), pause);
                    self.complain(instance, attempts, &error);
                    return;
                }
                Conclusion::Ambiguous => {
                    report.fail(format!("order {id} is in doubt: {error}"));
                    complaint = Some(error);
                }
            },
        }
        // Also when the answer could not be recorded: a provider that gives two orders one machine must not
        // be asked as fast as it answers.
        if report.failed > failed {
            let attempts = self.retries.failed(instance.id.clone(), now(leader));
            if let Some(error) = complaint {
                self.complain(instance, attempts, &error);
            }
        }
    }

    /// What follows from an error for the whole order. One that a provider refuses, or that never reaches it, ends if no earlier
    /// attempt can have bought anything: the next provider is asked. One that cannot be reached is asked twice.
    fn conclusion(
        &self,
        leader: &LeaderSession,
        instance: &Instance,
        error: &ProviderError,
    ) -> Conclusion {
        let in_doubt = self.unresolved_orders.since(&leader.view().fleet, instance).is_some();
        // A provider that restarts is back in a moment.
        let is_brief = matches!(error, ProviderError::Unreachable(_))
            && self.retries.attempts(&instance.id) == 0;
        if refuses(error) && !in_doubt && !is_brief {
            Conclusion::Final
        } else {
            error.conclusion()
        }
    }

    /// Remembers what a provider says again and again of an order, for the people who wait for it.
    fn complain(&mut self, instance: &Instance, attempts: u32, error: &ProviderError) {
        if attempts > 1 {
            let text = format!("{} does not settle an order: {error}", instance.provider);
            let complaint = Complaint { pool: instance.pool.clone(), text };
            self.complaints.insert(instance.id.clone(), complaint);
        }
    }
}

/// Whether the provider would not deal with an attempt, or never heard of it.
fn refuses(error: &ProviderError) -> bool {
    matches!(error, ProviderError::Unauthorized(_) | ProviderError::Unreachable(_))
}

/// Whether the cloud certainly sold nothing.
fn had_no_effect(answer: &Result<Machine, ProviderError>) -> bool {
    match answer {
        Ok(_) | Err(ProviderError::Unanswered(_) | ProviderError::Ambiguous(_)) => false,
        Err(
            ProviderError::Capacity(_)
            | ProviderError::Quota(_)
            | ProviderError::Invalid(_)
            | ProviderError::RateLimited { .. }
            | ProviderError::Unauthorized(_)
            | ProviderError::Unreachable(_),
        ) => true,
    }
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
        // Unanswered orders are asked again at their own times, and held pools when their hold may be over;
        // this only looks whether one is due.
        let waits = fleet.instance_count_in_state(InstanceState::Provisioning) > 0
            || shortage::is_any(fleet);
        if waits { BUSY_PERIOD } else { IDLE_PERIOD }
    }

    fn wakes_on(&self) -> &'static [&'static str] {
        &[
            "pool-created",
            "pool-changed",
            "pool-scaled",
            "pool-decided",
            "instance-failed",
            "instance-terminating",
            "instance-terminated",
        ]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        self.request(leader, &mut report).await;
        self.ask(leader, &mut report).await;
        report
    }
}

/// What [`Bug::BuyBeforeIntent`] does: asks the providers for orders that are not in the log.
async fn buy_undecided(providers: &Providers, leader: &LeaderSession, steps: &[Kind]) {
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
