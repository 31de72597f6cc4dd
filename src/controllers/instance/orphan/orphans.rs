//! Reconciles provider listings with instance records, in both directions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use navarch_fleet::{EventKind, FleetState, Instance, LogTime, NodeId};
use navarch_host::Instant;
use navarch_proto::fleet::{FailInstance, FailureKind, StandDown, proposal::Kind};
use navarch_provider::{LISTING_LAG, Machine, ProviderError, labels, timestamp::millis};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::Liveness,
};

use super::{
    disposal::is_drained,
    listing_history::{Findings, ListingHistory},
};
use crate::{
    breaker::missing_instances::MissingInstances,
    instance::{
        launch::{launch_response, unresolved_launches::UnresolvedLaunches},
        ownership::label,
    },
    provider::providers::Providers,
    scheduler::schedulers::Schedulers,
};

const NAME: &str = "orphans";
/// How often the controller checks whether a provider's machines are due to be listed.
const PERIOD: Duration = Duration::from_secs(5);
/// How long one run of the controller waits for provider listings. The next run handles listings
/// that finish later.
pub(super) const PASS_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay before relisting a provider whose listing did not match the instance records. A second
/// listing confirms a mismatch only if it comes more than 60 s after the first.
const RELIST_DELAY: Duration = Duration::from_secs(65);
/// Maximum number of retained orphans that `navarch status` lists by name.
const MAX_NAMED: usize = 3;

type Listed = (String, Result<Vec<Machine>, ProviderError>);

/// The controller that terminates this cluster's machines that have no record, and fails instances
/// whose machine is gone.
pub(crate) struct Orphans {
    pub(super) liveness: Arc<Liveness>,
    pub(super) providers: Arc<Providers>,
    unresolved_launches: UnresolvedLaunches,
    pub(super) missing_instances: MissingInstances,
    pub(super) schedulers: Schedulers,
    /// In-flight provider listings, which may outlive the controller run that started them.
    under_way: FuturesUnordered<BoxFuture<'static, Listed>>,
    listing_providers: BTreeSet<String>,
    /// The state of this leader's search for orphaned machines, by provider.
    pub(super) known: BTreeMap<String, SweepState>,
}

#[derive(Default)]
pub(super) struct SweepState {
    pub(super) listing_history: ListingHistory,
    /// When the provider is next listed. `None` means immediately.
    next: Option<Instant>,
    /// The position in the list of missing machines at which the next lookups start.
    pub(super) next_lookup: usize,
    /// Orphans that have been reported and are left running.
    pub(super) reported: BTreeSet<String>,
    /// Nodes whose machines are terminated after their drain.
    pub(super) draining: Vec<NodeId>,
    /// One message for each machine in the last listing whose termination is blocked.
    pub(super) kept: Vec<String>,
    /// The nodes whose machines the last listing showed as due for termination, even if a second
    /// listing has not confirmed that yet. `None` before the first listing.
    pub(super) unwanted: Option<BTreeSet<NodeId>>,
}

impl SweepState {
    /// Returns whether a listing is due: on schedule, or as soon as an orphan's node has drained.
    fn is_due(&self, fleet: &FleetState, now: Instant) -> bool {
        let mut nodes = self.draining.iter().filter_map(|id| fleet.node(id.as_str()));
        self.next.is_none_or(|next| next <= now) || nodes.any(|node| is_drained(node))
    }
}

impl Orphans {
    pub(crate) fn new(
        liveness: Arc<Liveness>,
        providers: Arc<Providers>,
        unresolved_launches: UnresolvedLaunches,
        missing_instances: MissingInstances,
        schedulers: Schedulers,
    ) -> Self {
        Self {
            liveness,
            providers,
            unresolved_launches,
            missing_instances,
            schedulers,
            under_way: FuturesUnordered::new(),
            listing_providers: BTreeSet::new(),
            known: BTreeMap::new(),
        }
    }

    fn describe_kept(&self) -> String {
        let mut kept = self.known.values().flat_map(|known| &known.kept);
        let named: Vec<&str> = kept.by_ref().take(MAX_NAMED).map(String::as_str).collect();
        match kept.count() {
            0 => named.join("; "),
            more => format!("{}; and {more} more", named.join("; ")),
        }
    }

    /// Starts listing the machines of each provider that is due.
    fn begin(&mut self, fleet: &FleetState, now: Instant, report: &mut Report) {
        let specs = fleet.spec().map_or(&[][..], |spec| &spec.providers);
        self.known.retain(|name, _| specs.iter().any(|spec| spec.name == *name));
        self.missing_instances.retain(|name| specs.iter().any(|spec| spec.name == name));
        let held = self.liveness.held_orphans();
        held.retain(|name| specs.iter().any(|spec| spec.name == name));
        for spec in specs {
            let known = self.known.entry(spec.name.clone()).or_default();
            if self.listing_providers.contains(&spec.name)
                || !(held.take_new_release(&spec.name) || known.is_due(fleet, now))
            {
                continue;
            }
            (known.draining, known.kept) = (Vec::new(), Vec::new());
            match self.providers.list(fleet, &spec.name) {
                Ok(listing) => {
                    let name = spec.name.clone();
                    self.listing_providers.insert(name.clone());
                    self.under_way.push(listing.map(|listed| (name, listed)).boxed());
                }
                Err(reason) => {
                    known.next = Some(now + interval(fleet));
                    report.summary = format!(
                        "cannot search provider {} for orphaned machines: {reason}",
                        spec.name
                    );
                }
            }
        }
    }

    /// Handles a finished listing. The fleet state is read after the listing, so every listed
    /// machine's record is already in it.
    async fn conclude(
        &mut self,
        leader: &LeaderSession,
        (name, listed): Listed,
        report: &mut Report,
    ) {
        self.listing_providers.remove(&name);
        let clock = leader.store().clock();
        let now = clock.now();
        let fleet = leader.view().fleet;
        let Some(known) = self.known.get_mut(&name) else { return };
        let machines = match listed {
            Ok(machines) => machines,
            Err(error) => {
                // The listing failed, so forget which machines were missing from the previous one.
                // They may have reappeared, and must not keep a circuit breaker open.
                self.missing_instances.listed(&name, std::iter::empty());
                known.next = Some(now + interval(&fleet));
                report.fail(format!("cannot list the machines of provider {name}: {error}"));
                return;
            }
        };
        if let Some(newer) = newer_group(&fleet, &machines) {
            let _ = leader.apply_steps([newer], report).await;
            return;
        }
        let findings =
            known.listing_history.compare(&fleet, &name, &machines, now, clock.wall_ms());
        self.missing_instances.listed(&name, known.listing_history.absent());
        let forgets = self.providers.get(&fleet, &name).is_ok_and(|one| !one.remembers_orders());
        let log_now = LogTime::from_ms(leader.now_ms());
        let unresolved = &self.unresolved_launches;
        let mut abandoned =
            known.listing_history.unanswered(&fleet, unresolved, &name, &machines, now, log_now);
        // Only launch requests that a retry cannot resolve are abandoned. The rest are retried with
        // the same idempotency key until the provider responds.
        abandoned.retain(|order| {
            forgets || unresolved.is_refused(&order.id) || unresolved.is_unneeded(&order.id)
        });
        // A recent retry may have launched a machine that is not listed yet.
        abandoned.retain(|order| {
            let last = unresolved.last_attempt(&fleet, order);
            last.is_none_or(|at| at.plus_ms(millis(LISTING_LAG)) <= log_now)
        });
        known.next = Some(
            now + if known.listing_history.suspects() { RELIST_DELAY } else { interval(&fleet) },
        );
        if let Some(mass) = &findings.mass_absence {
            report.fail(format!("{name}: {mass}"));
        }
        let abandoned: Vec<_> = abandoned.iter().map(|one| unanswered(one)).collect();
        if leader.apply_steps(abandoned, report).await.is_continue() {
            self.act(leader, &name, findings, report).await;
            let listings = self.listings(&leader.view().fleet, &name, &machines, log_now);
            let _ = leader.apply_steps(listings, report).await;
        }
    }

    async fn act(
        &mut self,
        leader: &LeaderSession,
        name: &str,
        mut findings: Findings,
        report: &mut Report,
    ) {
        let fleet = leader.view().fleet;
        let mut steps = Vec::new();
        for (id, machine) in std::mem::take(&mut findings.answers) {
            if let Some(instance) = fleet.instance(&id) {
                steps.extend(launch_response::record_launch(&fleet, instance, machine));
            }
        }
        steps.extend(self.dispose(leader, name, &findings));
        if leader.apply_steps(steps, report).await.is_break() {
            return;
        }
        let canceled = self.needless_operations(&leader.view().fleet);
        if leader.apply_steps(canceled, report).await.is_break() {
            return;
        }
        self.fail_vanished(leader, name, findings.absent, report).await;
    }
}

fn interval(fleet: &FleetState) -> Duration {
    Duration::from_millis(fleet.settings().orphan_sweep_interval_ms)
}

/// Returns a proposal that stops this replica group from managing machines (`StandDown`), if a
/// listed machine was launched by a group that was restored from a snapshot more recently.
fn newer_group(fleet: &FleetState, machines: &[Machine]) -> Option<Kind> {
    let restored_ms = |machine: &Machine| label(machine, labels::RESTORED)?.parse::<u64>().ok();
    let restored_machines = machines.iter().filter_map(|one| Some((restored_ms(one)?, one)));
    let (restored_ms, machine) = restored_machines.max_by_key(|(restored_ms, _)| *restored_ms)?;
    let stand_down = StandDown { restored_ms, machine: machine.id.clone() };
    (restored_ms > fleet.restored_ms()).then_some(Kind::StandDown(stand_down))
}

fn unanswered(instance: &Instance) -> Kind {
    Kind::FailInstance(FailInstance {
        instance_id: instance.id.as_str().to_owned(),
        kind: FailureKind::LaunchTimeout.into(),
        reason: format!(
            "provider {} has not confirmed the launch, and the machine was missing from its \
             machine list twice",
            instance.provider
        ),
        instance_revision: instance.revision.0,
        ..FailInstance::default()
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

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::ProviderAdded, EventKind::NodeDrained]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let clock = leader.store().clock().clone();
        self.begin(&leader.view().fleet, clock.now(), &mut report);
        let until = clock.now() + PASS_TIMEOUT;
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

#[cfg(test)]
#[path = "orphans_limit_test.rs"]
mod limit_tests;
