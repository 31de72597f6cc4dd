use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use navarch_fleet::{FleetState, Instance, InstanceState, LogTime};
use navarch_host::Instant;
use navarch_provider::{Machine, MachineState, labels};

use super::ownership::is_recorded_elsewhere;
use crate::provisioning::unresolved_orders::UnresolvedOrders;

/// Two listings count as two when they are further apart than this.
const APART: Duration = Duration::from_secs(60);
/// Up to this many missing machines are never a mass.
const FEW: usize = 2;
/// At most this part of a pool (but at least one machine) is taken for gone after one listing, in percent.
const GONE_PERCENT: usize = 10;

/// What the complete listings of one provider showed so far that the records do not explain.
#[derive(Default)]
pub(crate) struct ListingHistory {
    /// Machines without a record, or with one that is closed, and since when listings show them.
    unexplained: BTreeMap<String, Instant>,
    /// Records without a machine, and since when listings lack it.
    absent: BTreeMap<String, Instant>,
    /// Orders that were given up waiting for, and since when listings do not show their tag.
    unanswered: BTreeMap<String, Instant>,
}

/// What should be done after a listing.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Findings {
    /// Listed machines with the id of the open launch request that they answer.
    pub(crate) answers: Vec<(String, Machine)>,
    /// Machines that two listings show although their record is closed, with its id.
    pub(crate) late: Vec<(String, Machine)>,
    /// Machines that no record explains, seen twice and old enough.
    pub(crate) orphans: Vec<Machine>,
    /// Records whose machine two listings lack.
    pub(crate) absent: Vec<Absence>,
    /// Why nothing is concluded yet from what is missing.
    pub(crate) mass_absence: Option<String>,
}

/// A record whose machine seems to be gone.
#[derive(Debug, PartialEq)]
pub(crate) struct Absence {
    pub(crate) instance: Arc<Instance>,
    /// No listing has shown it for the window of the breakers: their doubt is over.
    pub(crate) lasting: bool,
}

/// How a listed machine and the records fit.
enum Fit {
    Explained,
    /// It is what the open order with this id bought.
    Answers(String),
    /// It is of the order with this id, which is closed. A listing may lag, so it needs a second look.
    Late(String),
    Orphan,
}

impl ListingHistory {
    /// Whether anything needs a second look.
    pub(crate) fn suspects(&self) -> bool {
        !(self.unexplained.is_empty() && self.absent.is_empty() && self.unanswered.is_empty())
    }

    /// Whether the last listing showed a machine with this id that no record explains.
    pub(super) fn has_unexplained(&self, machine_id: &str) -> bool {
        self.unexplained.contains_key(machine_id)
    }

    /// Forgets a machine that is being terminated, so that one lagging listing does not reopen its record.
    pub(super) fn forget(&mut self, machine_id: &str) {
        self.unexplained.remove(machine_id);
    }

    /// The ids of the records whose machine the last listing lacked.
    pub(crate) fn absent(&self) -> impl Iterator<Item = String> {
        self.absent.keys().cloned()
    }

    /// The launch requests of `provider` that two complete listings do not show, and that are unneeded or have been in doubt for
    /// longer than the launch timeout.
    pub(crate) fn unanswered(
        &mut self,
        (fleet, unresolved_orders): (&FleetState, &UnresolvedOrders),
        provider: &str,
        machines: &[Machine],
        (now, log_now): (Instant, LogTime),
    ) -> Vec<Arc<Instance>> {
        let tags = machines.iter().filter_map(|one| one.labels.get(labels::INSTANCE));
        let tags: BTreeSet<&str> = tags.map(String::as_str).collect();
        let timeout_ms = fleet.settings().launch_timeout_ms;
        let is_late = |instance: &Instance| {
            let since = unresolved_orders.since(fleet, instance);
            since.is_some_and(|since| {
                since.plus_ms(timeout_ms) <= log_now || unresolved_orders.is_unneeded(&instance.id)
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
        let mut given_up = Vec::new();
        for instance in open {
            let id = instance.id.as_str().to_owned();
            let since = *self.unanswered.entry(id).or_insert(now);
            if now.since(since) > APART {
                given_up.push(Arc::clone(instance));
            }
        }
        given_up
    }

    /// Takes in a complete listing of `provider`, made before `fleet` was read.
    pub(crate) fn compare(
        &mut self,
        fleet: &FleetState,
        provider: &str,
        machines: &[Machine],
        (now, wall_ms): (Instant, u64),
    ) -> Findings {
        let mut findings = Findings::default();
        let mut seen = BTreeSet::new();
        let mut records = Records::at(fleet, provider);
        for machine in machines {
            let explained = records.find(machine);
            if explained || !machine.state.is_live() {
                continue;
            }
            let late = match fit(fleet, provider, machine) {
                Fit::Explained => continue,
                Fit::Answers(id) => {
                    findings.answers.push((id, machine.clone()));
                    continue;
                }
                Fit::Late(id) => Some(id),
                Fit::Orphan => None,
            };
            seen.insert(machine.id.as_str());
            let first = *self.unexplained.entry(machine.id.clone()).or_insert(now);
            if now.since(first) <= APART {
                continue;
            }
            match late {
                Some(id) => findings.late.push((id, machine.clone())),
                None if is_old(fleet, machine, (now, first), wall_ms) => {
                    findings.orphans.push(machine.clone());
                }
                None => {}
            }
        }
        self.unexplained.retain(|id, _| seen.contains(id.as_str()));
        (findings.absent, findings.mass_absence) = self.miss(fleet, records, now);
        findings
    }

    /// The records whose machine was listed as ended, or has not been listed for long enough; and why nothing is concluded
    /// of the others, if so many are missing that the provider may be in trouble.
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
        let window = Duration::from_millis(settings.breaker_window_ms).max(APART);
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
            if now.since(since) <= APART || (is_mass && !lasting) {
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
                "its listing lacks {} of {expected} machines: nothing is concluded from that for {} s",
                missing.len(),
                window.as_secs()
            )
        });
        (absent, mass)
    }

    /// Remembers since when machines are absent.
    fn note_absent<'a>(&mut self, ids: impl Iterator<Item = &'a str>, now: Instant) {
        let ids: BTreeSet<&str> = ids.collect();
        self.absent.retain(|id, _| ids.contains(id.as_str()));
        for id in ids {
            self.absent.entry(id.to_owned()).or_insert(now);
        }
    }
}

/// The records that may have a machine at one provider, by the provider's reference, which a listing crosses out.
/// Looking each machine up in the fleet's own tables would take ten times as long.
struct Records<'a> {
    open: HashMap<&'a str, &'a Arc<Instance>>,
    /// Those that were listed as ended.
    ended: Vec<&'a Arc<Instance>>,
    /// How many machines the provider should list.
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

    /// Crosses a listed machine out; whether a record explains it.
    fn find(&mut self, machine: &Machine) -> bool {
        let Some(instance) = self.open.remove(&*machine.id) else { return false };
        if machine.state == MachineState::Terminated && should_be_listed(instance) {
            self.ended.push(instance);
        }
        true
    }

    /// Those of machines that should have been listed, by id.
    fn missing(self) -> Vec<&'a Arc<Instance>> {
        let mut missing: Vec<_> =
            self.open.into_values().filter(|instance| should_be_listed(instance)).collect();
        missing.sort_unstable_by(|left, right| left.id.cmp(&right.id));
        missing
    }
}

/// Those that are being given back are the terminator's.
fn should_be_listed(instance: &Instance) -> bool {
    match instance.state {
        InstanceState::PendingRegistration | InstanceState::Running => true,
        InstanceState::Provisioning
        | InstanceState::Terminating
        | InstanceState::Terminated
        | InstanceState::Failed => false,
    }
}

fn fit(fleet: &FleetState, provider: &str, machine: &Machine) -> Fit {
    let by_ref = fleet.instance_by_ref(provider, &machine.id);
    if by_ref.is_some_and(|instance| instance.may_have_machine()) {
        return Fit::Explained;
    }
    let labelled = machine.labels.get(labels::INSTANCE).and_then(|id| fleet.instance(id));
    let labelled = labelled.filter(|instance| instance.provider.as_str() == provider);
    let is_awaited = labelled.is_some_and(|one| one.state == InstanceState::Provisioning);
    if !is_awaited && is_recorded_elsewhere(fleet, provider, machine) {
        return Fit::Explained;
    }
    match labelled.or(by_ref) {
        // It has another machine, and one order is one machine.
        Some(instance) if has_another(instance, machine) => Fit::Orphan,
        Some(instance) if instance.may_have_machine() => {
            Fit::Answers(instance.id.as_str().to_owned())
        }
        Some(instance) => Fit::Late(instance.id.as_str().to_owned()),
        None => Fit::Orphan,
    }
}

fn has_another(instance: &Instance, machine: &Machine) -> bool {
    let reference = instance.provider_ref.as_ref();
    instance.may_have_machine() && reference.is_some_and(|one| one.as_str() != machine.id)
}

/// Whether a machine is older than the configured least age; of one whose provider does not tell its age, what
/// counts is how long it has been seen.
fn is_old(
    fleet: &FleetState,
    machine: &Machine,
    (now, first): (Instant, Instant),
    wall_ms: u64,
) -> bool {
    let least_ms = fleet.settings().orphan_min_age_ms;
    match machine.created_at_ms {
        Some(created_ms) => created_ms.saturating_add(least_ms) <= wall_ms,
        None => now.since(first) >= Duration::from_millis(least_ms),
    }
}
