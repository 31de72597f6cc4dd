//! Compares what the providers have with what the records say, both ways.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use navarch_fleet::{FleetState, Instance, LogTime, NodeId, SchedulingState};
use navarch_host::Instant;
use navarch_proto::fleet::{FailInstance, FailureKind, StandDown, proposal::Kind};
use navarch_provider::{Machine, ProviderError, labels, observes};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use crate::{
    Providers,
    breaker::missing_instances::MissingInstances,
    cleanup::{
        disposal::{Disposal, Obstacle, record},
        listing_history::{Findings, ListingHistory},
        ownership::{label, launched_by_another},
    },
    provisioning::{order_answer, shortage, unresolved_orders::UnresolvedOrders},
    scheduling::schedulers::Schedulers,
};

const NAME: &str = "orphans";
/// How often it looks whether a listing is due.
const PERIOD: Duration = Duration::from_secs(5);
/// How long one pass waits for listings; later ones are taken up by the next pass.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);
/// Where a listing raised a suspicion, the next one follows sooner than the configured interval: it must be more
/// than 60 s younger to count.
const LOOK_AGAIN: Duration = Duration::from_secs(65);
/// How many of the orphans that are kept `navarch status` names.
const MOST_NAMED: usize = 3;

type Listed = (String, Result<Vec<Machine>, ProviderError>);

/// Gives back machines of ours that no record explains, and fails records whose machine is gone.
pub(crate) struct Orphans {
    pub(super) liveness: Arc<Liveness>,
    pub(super) providers: Arc<Providers>,
    unresolved_orders: UnresolvedOrders,
    pub(super) missing_instances: MissingInstances,
    schedulers: Schedulers,
    /// Listings under way; they outlive the pass that began them.
    under_way: FuturesUnordered<BoxFuture<'static, Listed>>,
    asking: BTreeSet<String>,
    /// What earlier listings of this session showed, by provider.
    known: BTreeMap<String, Known>,
}

#[derive(Default)]
struct Known {
    listing_history: ListingHistory,
    /// When the provider is listed next; none: at once.
    next: Option<Instant>,
    /// Orphans that were told of and are left as they are.
    reported: BTreeSet<String>,
    /// Nodes whose machines are terminated after their drain.
    draining: Vec<NodeId>,
    /// Which machines of the last listing are not terminated yet, and why.
    kept: Vec<String>,
}

impl Known {
    /// A listing is due at its time, and when a drain that it started has ended.
    fn is_due(&self, fleet: &FleetState, now: Instant) -> bool {
        let mut nodes = self.draining.iter().filter_map(|id| fleet.node(id.as_str()));
        self.next.is_none_or(|next| next <= now)
            || nodes.any(|node| matches!(node.administrative, SchedulingState::Draining(drain) if drain.drained))
    }

    /// Notes why a machine is not terminated yet. Returns the step that starts its drain, if that is next.
    fn wait(&mut self, machine: &Machine, obstacle: Obstacle) -> Option<Kind> {
        let (why, step) = match obstacle {
            Obstacle::Kept(why) => (why, None),
            Obstacle::Drain(node, step) => {
                let why = format!("its node {node} is draining");
                self.draining.push(node);
                (why, step.map(|step| *step))
            }
        };
        self.kept.push(format!("orphaned machine {} is not terminated yet: {why}", machine.id));
        step
    }
}

impl Orphans {
    pub(crate) fn new(liveness: Arc<Liveness>, providers: Arc<Providers>) -> Self {
        Self {
            liveness,
            providers,
            unresolved_orders: UnresolvedOrders::default(),
            missing_instances: MissingInstances::default(),
            schedulers: Schedulers::default(),
            under_way: FuturesUnordered::new(),
            asking: BTreeSet::new(),
            known: BTreeMap::new(),
        }
    }

    /// The same, which knows by `unresolved_orders` what the provisioner has asked.
    pub(crate) fn told_by(self, unresolved_orders: UnresolvedOrders) -> Self {
        Self { unresolved_orders, ..self }
    }

    /// The same, which tells `missing_instances` what listings lack.
    pub(crate) fn telling(self, missing_instances: MissingInstances) -> Self {
        Self { missing_instances, ..self }
    }

    /// The same, which keeps machines on which a scheduler runs work.
    pub(crate) fn asking(self, schedulers: Schedulers) -> Self {
        Self { schedulers, ..self }
    }

    fn describe_kept(&self) -> String {
        let mut kept = self.known.values().flat_map(|known| &known.kept);
        let named: Vec<&str> = kept.by_ref().take(MOST_NAMED).map(String::as_str).collect();
        match kept.count() {
            0 => named.join("; "),
            more => format!("{}; and {more} more", named.join("; ")),
        }
    }

    /// Begins the listings that are due.
    fn begin(&mut self, fleet: &FleetState, now: Instant, report: &mut Report) {
        let specs = fleet.spec().map_or(&[][..], |spec| &spec.providers);
        self.known.retain(|name, _| specs.iter().any(|spec| spec.name == *name));
        self.missing_instances.retain(|name| specs.iter().any(|spec| spec.name == name));
        for spec in specs {
            let known = self.known.entry(spec.name.clone()).or_default();
            if !known.is_due(fleet, now) || self.asking.contains(&spec.name) {
                continue;
            }
            (known.draining, known.kept) = (Vec::new(), Vec::new());
            match self.providers.list(fleet, &spec.name) {
                Ok(listing) => {
                    let name = spec.name.clone();
                    self.asking.insert(name.clone());
                    self.under_way.push(listing.map(|listed| (name, listed)).boxed());
                }
                Err(reason) => {
                    known.next = Some(now + interval(fleet));
                    report.summary = format!("{} is not searched: {reason}", spec.name);
                }
            }
        }
    }

    /// The state is read after the listing: whatever was listed had its record before.
    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        (name, listed): Listed,
        report: &mut Report,
    ) {
        self.asking.remove(&name);
        let clock = leader.store().clock();
        let now = clock.now();
        let fleet = leader.view().fleet;
        let Some(known) = self.known.get_mut(&name) else { return };
        let machines = match listed {
            Ok(machines) => machines,
            Err(error) => {
                // What an earlier listing lacked may be back, and must not keep a breaker open.
                self.missing_instances.listed(&name, std::iter::empty());
                known.next = Some(now + interval(&fleet));
                report.fail(format!("{name} cannot be listed: {error}"));
                return;
            }
        };
        if let Some(newer) = newer_group(&fleet, &machines) {
            let _ = leader.carry_out([newer], report).await;
            return;
        }
        let findings =
            known.listing_history.compare(&fleet, &name, &machines, (now, clock.wall_ms()));
        self.missing_instances.listed(&name, known.listing_history.absent());
        let forgets = self.providers.get(&fleet, &name).is_ok_and(|one| !one.remembers_orders());
        let times = (now, LogTime::from_ms(leader.now_ms()));
        let orders = (&*fleet, &self.unresolved_orders);
        let mut given_up = known.listing_history.unanswered(orders, &name, &machines, times);
        // Any other request is sent again under the same key until the provider answers.
        let unresolved = &self.unresolved_orders;
        given_up.retain(|order| {
            forgets || unresolved.is_refused(&order.id) || unresolved.is_unneeded(&order.id)
        });
        known.next = Some(
            now + if known.listing_history.suspects() { LOOK_AGAIN } else { interval(&fleet) },
        );
        if let Some(mass) = &findings.mass_absence {
            report.fail(format!("{name}: {mass}"));
        }
        let given_up: Vec<_> = given_up.iter().map(|one| unanswered(one)).collect();
        if leader.carry_out(given_up, report).await.is_continue() {
            self.act(leader, &name, findings, report).await;
        }
    }

    async fn act(
        &mut self,
        leader: &LeaderSession,
        name: &str,
        findings: Findings,
        report: &mut Report,
    ) {
        let fleet = leader.view().fleet;
        let mut steps = Vec::new();
        for (id, machine) in findings.answers {
            if let Some(instance) = fleet.instance(&id) {
                steps.extend(order_answer::bought(&fleet, instance, machine));
            }
        }
        if !(findings.late.is_empty() && findings.orphans.is_empty()) {
            steps.extend(self.dispose(leader, name, findings.late, findings.orphans));
        }
        if leader.carry_out(steps, report).await.is_break() {
            return;
        }
        self.fail_vanished(leader, name, findings.absent, report).await;
    }

    /// Plans the termination of machines whose record is closed, and of those without one.
    fn dispose(
        &mut self,
        leader: &LeaderSession,
        name: &str,
        late: Vec<(String, Machine)>,
        mut orphans: Vec<Machine>,
    ) -> Vec<Kind> {
        let fleet = leader.view().fleet;
        // The provider that launched a machine decides about it, by its own mode, if it lists the machine too.
        orphans.retain(|machine| {
            let owner =
                launched_by_another(&fleet, name, machine).and_then(|one| self.known.get(one));
            !owner.is_some_and(|owner| owner.listing_history.has_unexplained(&machine.id))
        });
        let Some(known) = self.known.get_mut(name) else { return Vec::new() };
        let disposal = Disposal::new(&fleet, &self.schedulers, leader.now_ms());
        let is_observed = fleet.provider_spec(name).is_some_and(observes);
        let mut steps = Vec::new();
        for (id, machine) in late {
            let Some(instance) = fleet.instance(&id) else { continue };
            match disposal.obstacle(&machine) {
                None => {
                    known.listing_history.forget(&machine.id);
                    steps.extend(order_answer::bought(&fleet, instance, machine));
                }
                Some(_) if is_observed => {}
                Some(obstacle) => steps.extend(known.wait(&machine, obstacle)),
            }
        }
        let wall_ms = leader.store().clock().wall_ms();
        for machine in orphans {
            let report_only = is_observed
                || fleet.settings().orphans_report_only
                || launched_by_another(&fleet, name, &machine).is_some();
            if !report_only && let Some(obstacle) = disposal.obstacle(&machine) {
                steps.extend(known.wait(&machine, obstacle));
            } else if !report_only || known.reported.insert(machine.id.clone()) {
                let free = free_id(&fleet, &machine).map(ToOwned::to_owned);
                let chance = self.providers.chance();
                let id = free.unwrap_or_else(|| shortage::new_instance_id(wall_ms, chance));
                steps.push(record(name, &machine, id, report_only));
                if !report_only {
                    known.listing_history.forget(&machine.id);
                }
            }
        }
        steps
    }
}

fn interval(fleet: &FleetState) -> Duration {
    Duration::from_millis(fleet.settings().orphan_sweep_interval_ms)
}

/// That a group which was restored later than this one has bought a machine, if any has.
fn newer_group(fleet: &FleetState, machines: &[Machine]) -> Option<Kind> {
    let restored_ms = |machine: &Machine| label(machine, labels::RESTORED)?.parse::<u64>().ok();
    let bought = machines.iter().filter_map(|one| Some((restored_ms(one)?, one)));
    let (restored_ms, machine) = bought.max_by_key(|(restored_ms, _)| *restored_ms)?;
    let stand_down = StandDown { restored_ms, machine: machine.id.clone() };
    (fleet.level() > 0 && restored_ms > fleet.restored_ms()).then_some(Kind::StandDown(stand_down))
}

/// The id that a machine was ordered under, which would do, unless it is that of a record with another machine.
fn free_id<'a>(fleet: &FleetState, machine: &'a Machine) -> Option<&'a str> {
    label(machine, labels::INSTANCE).filter(|id| fleet.instance(id).is_none())
}

fn unanswered(instance: &Instance) -> Kind {
    Kind::FailInstance(FailInstance {
        instance_id: instance.id.as_str().to_owned(),
        kind: FailureKind::LaunchTimeout.into(),
        reason: format!(
            "provider {} has not confirmed the launch, and two of its listings do not show the machine",
            instance.provider
        ),
        instance_revision: instance.revision.0,
        ended_ms: 0,
    })
}

#[async_trait]
impl Controller for Orphans {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        PERIOD
    }

    fn wakes_on(&self) -> &'static [&'static str] {
        &["provider-added", "node-drained"]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let clock = leader.store().clock().clone();
        self.begin(&leader.view().fleet, clock.now(), &mut report);
        let until = clock.now() + PATIENCE;
        while let Ok(Some(listed)) = clock.timeout_at(until, self.under_way.next()).await {
            self.conclude(leader, listed, &mut report).await;
        }
        if report.summary.is_empty() {
            report.summary = self.describe_kept();
        }
        report
    }
}

#[cfg(test)]
#[path = "orphans_test.rs"]
mod tests;

#[cfg(test)]
#[path = "orphans_safety_test.rs"]
mod safety_tests;
