use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use navarch_fleet::{FleetState, Instance, InstanceState, LogTime};
use navarch_host::Instant;
use navarch_provider::{LISTING_LAG, Machine, MachineState, labels};

use crate::instance::{
    launch::unresolved_launches::UnresolvedLaunches, ownership::is_recorded_elsewhere,
};

/// Minimum time between two listings of a provider's machines for the second to confirm that a
/// machine is missing or orphaned.
const MIN_LISTING_GAP: Duration = LISTING_LAG;
/// This many missing machines or fewer never count as a provider outage.
const FEW: usize = 2;
/// Maximum percentage of a pool's machines that may be marked as gone after one listing of the
/// provider's machines. At least one machine is always allowed.
const GONE_PERCENT: usize = 10;

/// Tracks mismatches between one provider's complete listings and the instance records.
#[derive(Default)]
pub(crate) struct ListingHistory {
    /// Listed machines without an active record, with the time each was first listed.
    unexplained: BTreeMap<String, Instant>,
    /// Instances whose machine is not listed, with the time each was first missing.
    absent: BTreeMap<String, Instant>,
    /// Overdue launch requests, with the time each one's machine was first missing from a listing.
    unanswered: BTreeMap<String, Instant>,
}

/// The mismatches found by comparing a listing with the instance records.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Findings {
    /// Listed machines that fulfill a pending launch request, with that request's instance ID.
    pub(crate) answers: Vec<(String, Machine)>,
    /// Machines that appear in two listings although their instance record is closed, with the
    /// instance ID.
    pub(crate) late: Vec<(String, Machine)>,
    /// Machines without a record that appear in two listings and have reached the minimum orphan
    /// age.
    pub(crate) orphans: Vec<Machine>,
    /// Every listed machine without a record, including those that are not confirmed as orphans yet.
    pub(crate) unrecorded: Vec<Machine>,
    /// Every listed machine whose instance record is closed, even if it was listed only once.
    pub(crate) closed: Vec<Machine>,
    /// The number of listed machines that are not terminated or terminating.
    pub(crate) live: usize,
    /// Instances whose machine is listed as terminated or is missing from two listings.
    pub(crate) absent: Vec<Absence>,
    /// A warning that is set if so many machines are missing that failing their instances is
    /// postponed.
    pub(crate) mass_absence: Option<String>,
}

/// An instance whose machine appears to be gone.
#[derive(Debug, PartialEq)]
pub(crate) struct Absence {
    pub(crate) instance: Arc<Instance>,
    /// Whether the machine has been missing for the circuit breaker's whole time window, after
    /// which an open breaker no longer delays marking its instance as failed.
    pub(crate) lasting: bool,
}

/// How a listed machine relates to the instance records.
enum ListingMatch {
    Explained,
    /// The machine fulfills the pending launch request with this instance ID.
    Answers(String),
    /// The machine belongs to the closed instance record with this ID. Listings can lag, so a
    /// second listing must confirm this.
    Late(String),
    Orphan,
    /// The instance that the machine is labeled with has another machine, which has this ID.
    DuplicateOf(String),
}

impl ListingHistory {
    /// Returns whether a missing or unexpected machine awaits confirmation by another listing.
    pub(crate) fn suspects(&self) -> bool {
        !(self.unexplained.is_empty() && self.absent.is_empty() && self.unanswered.is_empty())
    }

    /// Returns whether the last listing showed this machine without a matching record.
    pub(super) fn has_unexplained(&self, machine_id: &str) -> bool {
        self.unexplained.contains_key(machine_id)
    }

    /// Forgets a machine that is being terminated, so that one lagging listing does not reopen its
    /// record.
    pub(super) fn forget(&mut self, machine_id: &str) {
        self.unexplained.remove(machine_id);
    }

    /// Returns the IDs of the instances whose machine was missing from the last listing.
    pub(crate) fn absent(&self) -> impl Iterator<Item = String> {
        self.absent.keys().cloned()
    }

    /// Returns the launch requests at `provider` that two complete listings do not show and that
    /// are either unneeded or unconfirmed past the launch timeout.
    pub(crate) fn unanswered(
        &mut self,
        fleet: &FleetState,
        unresolved_launches: &UnresolvedLaunches,
        provider: &str,
        machines: &[Machine],
        now: Instant,
        log_now: LogTime,
    ) -> Vec<Arc<Instance>> {
        let tags = machines.iter().filter_map(|one| one.labels.get(labels::INSTANCE));
        let tags: BTreeSet<&str> = tags.map(String::as_str).collect();
        let timeout_ms = fleet.settings().launch_timeout_ms;
        let is_late = |instance: &Instance| {
            let since = unresolved_launches.since(fleet, instance);
            since.is_some_and(|since| {
                since.plus_ms(timeout_ms) <= log_now
                    || unresolved_launches.is_unneeded(&instance.id)
            })
        };
        let open = fleet.instances_in_state(InstanceState::Provisioning).filter(|instance| {
            instance.provider.as_str() == provider
                && is_late(instance)
                && !tags.contains(instance.id.as_str())
        });
        let open: Vec<&Arc<Instance>> = open.collect();
        let ids: BTreeSet<&str> = open.iter().map(|instance| instance.id.as_str()).collect();
        self.unanswered.retain(|id, _| ids.contains(id.as_str()));
        let mut abandoned = Vec::new();
        for instance in open {
            let id = instance.id.as_str().to_owned();
            let since = *self.unanswered.entry(id).or_insert(now);
            if now.since(since) > MIN_LISTING_GAP {
                abandoned.push(Arc::clone(instance));
            }
        }
        abandoned
    }

    /// Compares a complete listing of `provider` with the records. The listing must be older than
    /// `fleet`.
    pub(crate) fn compare(
        &mut self,
        fleet: &FleetState,
        provider: &str,
        machines: &[Machine],
        now: Instant,
        wall_ms: u64,
    ) -> Findings {
        let mut findings = Findings::default();
        let mut seen = BTreeSet::new();
        let mut records = Records::at(fleet, provider);
        let listed = LazyCell::new(|| machines.iter().map(|one| &*one.id).collect::<BTreeSet<_>>());
        for machine in machines {
            findings.live += usize::from(machine.state.is_live());
            let explained = records.find(machine);
            if explained || !machine.state.is_live() {
                continue;
            }
            let late = match match_machine(fleet, provider, machine) {
                ListingMatch::Explained => continue,
                ListingMatch::Answers(id) => {
                    findings.answers.push((id, machine.clone()));
                    continue;
                }
                ListingMatch::Late(id) => Some(id),
                // An apparent duplicate is not an orphan if the instance's own machine is unlisted:
                // at some providers, renaming a machine changes its ID.
                ListingMatch::DuplicateOf(recorded) if !listed.contains(&*recorded) => continue,
                ListingMatch::DuplicateOf(_) | ListingMatch::Orphan => None,
            };
            seen.insert(machine.id.as_str());
            match late {
                Some(_) => findings.closed.push(machine.clone()),
                None => findings.unrecorded.push(machine.clone()),
            }
            let first = *self.unexplained.entry(machine.id.clone()).or_insert(now);
            if now.since(first) <= MIN_LISTING_GAP {
                continue;
            }
            match late {
                Some(id) => findings.late.push((id, machine.clone())),
                None if is_old(fleet, machine, now, first, wall_ms) => {
                    findings.orphans.push(machine.clone());
                }
                None => {}
            }
        }
        self.unexplained.retain(|id, _| seen.contains(id.as_str()));
        (findings.absent, findings.mass_absence) = self.miss(fleet, records, now);
        findings
    }

    /// Returns the instances whose machine is listed as terminated or has been missing long enough.
    /// Also returns a message if so many are missing that the provider may have an outage.
    fn miss(
        &mut self,
        fleet: &FleetState,
        mut records: Records<'_>,
        now: Instant,
    ) -> (Vec<Absence>, Option<String>) {
        let ended = std::mem::take(&mut records.ended);
        let expected = records.expected - ended.len();
        let missing = records.missing();
        self.note_absent(ended.iter().chain(&missing).map(|instance| instance.id.as_str()), now);
        let settings = fleet.settings();
        let window = Duration::from_millis(settings.breaker_window_ms).max(MIN_LISTING_GAP);
        let is_mass = missing.len() > FEW
            && missing.len() * 100 > expected * settings.breaker_open_percent as usize;
        let mut too_soon = false;
        let absence =
            |instance: &Arc<Instance>, lasting| Absence { instance: Arc::clone(instance), lasting };
        let mut absent: Vec<_> = ended.into_iter().map(|one| absence(one, false)).collect();
        let mut left: BTreeMap<&str, usize> = BTreeMap::new();
        for instance in &missing {
            let since = self.absent.get(instance.id.as_str()).copied().unwrap_or(now);
            let lasting = now.since(since) > window;
            too_soon |= !lasting;
            if now.since(since) <= MIN_LISTING_GAP || (is_mass && !lasting) {
                continue;
            }
            let pool = instance.pool.as_str();
            let left = left.entry(pool).or_insert_with(|| {
                (fleet.pool_counts(pool).size() as usize * GONE_PERCENT / 100).max(1)
            });
            if let Some(rest) = left.checked_sub(1) {
                *left = rest;
                absent.push(absence(instance, lasting));
            }
        }
        let mass = (is_mass && too_soon).then(|| {
            format!(
                "the provider's machine list is missing {} of {expected} machines: waiting {} s \
                 before treating them as gone",
                missing.len(),
                window.as_secs()
            )
        });
        (absent, mass)
    }

    /// Records when each instance was first missing, and forgets instances that have reappeared.
    fn note_absent<'a>(&mut self, ids: impl Iterator<Item = &'a str>, now: Instant) {
        let ids: BTreeSet<&str> = ids.collect();
        self.absent.retain(|id, _| ids.contains(id.as_str()));
        for id in ids {
            self.absent.entry(id.to_owned()).or_insert(now);
        }
    }
}

/// The instances that may have a machine at one provider, keyed by provider reference. Entries are
/// removed as a listing matches them. This index is ten times faster than looking up each machine
/// in the fleet state.
struct Records<'a> {
    open: HashMap<&'a str, &'a Arc<Instance>>,
    /// Instances whose machine was listed as terminated.
    ended: Vec<&'a Arc<Instance>>,
    /// The number of machines that the provider should list.
    expected: usize,
}

impl<'a> Records<'a> {
    fn at(fleet: &'a FleetState, provider: &str) -> Self {
        let open = HashMap::with_capacity(fleet.machines_at(provider) as usize);
        let mut records = Self { open, ended: Vec::new(), expected: 0 };
        for instance in fleet.instances() {
            let Some(reference) = &instance.provider_ref else { continue };
            if instance.provider.as_str() == provider && instance.may_have_machine() {
                records.expected += usize::from(should_be_listed(instance));
                records.open.insert(reference.as_str(), instance);
            }
        }
        records
    }

    /// Removes the record that matches a listed machine, and returns whether there was one.
    fn find(&mut self, machine: &Machine) -> bool {
        let Some(instance) = self.open.remove(&*machine.id) else { return false };
        if machine.state == MachineState::Terminated && should_be_listed(instance) {
            self.ended.push(instance);
        }
        true
    }

    /// Returns the instances whose machine should have been listed but was not, sorted by ID.
    fn missing(self) -> Vec<&'a Arc<Instance>> {
        let mut missing: Vec<_> =
            self.open.into_values().filter(|instance| should_be_listed(instance)).collect();
        missing.sort_unstable_by(|left, right| left.id.cmp(&right.id));
        missing
    }
}

/// Returns whether the provider should list the instance's machine. Terminating and failed
/// instances are left to the terminator.
fn should_be_listed(instance: &Instance) -> bool {
    match instance.state {
        InstanceState::PendingRegistration | InstanceState::Running => true,
        InstanceState::Provisioning
        | InstanceState::Terminating
        | InstanceState::Terminated
        | InstanceState::Failed => false,
    }
}

fn match_machine(fleet: &FleetState, provider: &str, machine: &Machine) -> ListingMatch {
    let by_ref = fleet.instance_by_ref(provider, &machine.id);
    if by_ref.is_some_and(|instance| instance.may_have_machine()) {
        return ListingMatch::Explained;
    }
    let labelled = machine.labels.get(labels::INSTANCE).and_then(|id| fleet.instance(id));
    let labelled = labelled.filter(|instance| instance.provider.as_str() == provider);
    let is_awaited = labelled.is_some_and(|one| one.state == InstanceState::Provisioning);
    if !is_awaited && is_recorded_elsewhere(fleet, provider, machine) {
        return ListingMatch::Explained;
    }
    let Some(instance) = labelled.or(by_ref) else { return ListingMatch::Orphan };
    let id = instance.id.as_str().to_owned();
    match &instance.provider_ref {
        _ if !instance.may_have_machine() => ListingMatch::Late(id),
        Some(other) if other.as_str() != machine.id => ListingMatch::DuplicateOf(other.to_string()),
        _ => ListingMatch::Answers(id),
    }
}

/// Returns whether a machine has reached the minimum orphan age. If the provider reports no
/// creation time, the age is measured from the first listing.
fn is_old(
    fleet: &FleetState,
    machine: &Machine,
    now: Instant,
    first: Instant,
    wall_ms: u64,
) -> bool {
    let least_ms = fleet.settings().orphan_min_age_ms;
    match machine.created_at_ms {
        Some(created_ms) => created_ms.saturating_add(least_ms) <= wall_ms,
        None => now.since(first) >= Duration::from_millis(least_ms),
    }
}
