//! Books the time and the counts of an incident in the ledger.

use navarch_proto::{
    api::Incident,
    fleet::{IncidentPhase, LedgerAmounts},
};

use crate::{
    incident::{
        codec::{from_amounts, to_account},
        ledger::{Account, Entry, PRICE_UNITS},
        model::{IncidentClass, OUTAGE_BUCKETS_SECONDS, ms},
        outage::Outage,
        table::{IncidentTable, Record},
    },
    node::model::Node,
    state::FleetState,
};

/// A confirmation within this time covers a silence from its start. Slurm needs five minutes to
/// notice a dead node (`SlurmdTimeout`). A later one may be about a later failure.
const CONFIRMATION_MS: u64 = 600_000;
/// The number of phases that are kept, so that an incident can be retracted.
const MAX_PHASES: usize = 8;
/// The highest hourly price that counts, in US dollars. It keeps the sums from overflowing.
const MAX_PRICE: f64 = 100_000.0;

fn class_of(phase: &IncidentPhase) -> IncidentClass {
    let class = phase.account.as_ref().and_then(|one| IncidentClass::named(&one.class));
    class.unwrap_or(IncidentClass::Unobserved)
}

impl Record {
    pub(super) fn current(&self) -> Option<&IncidentPhase> {
        self.phases.last().filter(|phase| phase.until_ms == 0)
    }

    /// Ends the current phase, and adds its duration to the incident.
    pub(in crate::incident) fn end_phase(&mut self, at_ms: u64) -> Option<&IncidentPhase> {
        let phase = self.phases.last_mut().filter(|phase| phase.until_ms == 0)?;
        phase.until_ms = at_ms.max(phase.since_ms);
        let (class, incident) = (class_of(phase), &mut self.incident);
        let is_down = class != IncidentClass::Unobserved;
        let waits = phase.rate.is_some_and(|rate| rate.waiting_gpus > 0);
        for (total, counts) in [
            (&mut incident.unobserved_ms, !is_down),
            (&mut incident.downtime_ms, is_down),
            (&mut incident.failure_ms, class.is_failure()),
            (&mut incident.job_wait_ms, is_down && waits),
        ] {
            *total = total.saturating_add(if counts { phase.until_ms - phase.since_ms } else { 0 });
        }
        Some(&*phase)
    }
}

/// Starts a new phase if the node's time now belongs to another account, or has another rate.
pub(super) fn follow(state: &mut FleetState, record: &mut Record, node: &Node, outage: &Outage) {
    // An outage in a restored snapshot may have ended long ago.
    let class = if node.shows_snapshot() { IncidentClass::Unobserved } else { outage.class };
    let fault = outage.fault.as_str().into();
    let account = Some(to_account(&Account { class: Some(class), fault, ..state.group_of(node) }));
    // A drain must not split unobserved time, because a confirmation covers only the current phase.
    let may_have_jobs = class != IncidentClass::Unobserved && !state.is_confirmed_down(node);
    let (rate, now_ms) =
        (Some(rate(&record.incident, node, may_have_jobs)), state.log_time.as_ms());
    let is_confirmed = |phase: &IncidentPhase| {
        class_of(phase) == IncidentClass::Unobserved
            && outage.since.is_some()
            && !node.shows_snapshot()
            && now_ms.saturating_sub(phase.since_ms) <= CONFIRMATION_MS
    };
    let since_ms = match record.current() {
        Some(phase) if phase.account == account && phase.rate == rate => return,
        Some(phase) if is_confirmed(phase) => phase.since_ms,
        Some(_) => now_ms,
        None => record.opened_ms,
    };
    state.incidents.stop(record, since_ms);
    state.incidents.start(record, IncidentPhase { account, rate, since_ms, until_ms: 0 });
}

fn rate(incident: &Incident, node: &Node, may_have_jobs: bool) -> LedgerAmounts {
    let gpus = i64::from(incident.gpu_count);
    let waits = may_have_jobs && node.waits_for_jobs();
    let dollars = incident.price_per_hour.unwrap_or_default().clamp(0.0, MAX_PRICE);
    #[expect(clippy::cast_possible_truncation, reason = "the price is clamped")]
    let price = (dollars * PRICE_UNITS).round() as i64;
    LedgerAmounts {
        nodes: 1,
        gpus,
        waiting_gpus: if waits { gpus } else { 0 },
        unpriced_gpus: if incident.price_per_hour.is_none() { gpus } else { 0 },
        price,
    }
}

impl IncidentTable {
    fn book_phase(&mut self, phase: &IncidentPhase, at_ms: u64, sign: i64) {
        let account = self.shared_account(phase.account.as_ref());
        self.ledger.book(at_ms, account, Entry::rate(from_amounts(phase.rate), sign));
    }

    pub(super) fn start(&mut self, record: &mut Record, phase: IncidentPhase) {
        self.book_phase(&phase, phase.since_ms, 1);
        if record.phases.len() >= MAX_PHASES {
            record.phases.remove(0);
        }
        record.phases.push(phase);
    }

    pub(super) fn stop(&mut self, record: &mut Record, at_ms: u64) {
        if let Some(phase) = record.end_phase(at_ms) {
            self.book_phase(phase, phase.until_ms, -1);
        }
    }

    /// Rebooks the ended phases of an incident as time in which its node was not in the fleet.
    pub(super) fn retract(&mut self, record: &Record) {
        for phase in &record.phases {
            let account = self.shared_account(phase.account.as_ref());
            let group = Account { class: None, fault: "".into(), ..account };
            for (at_ms, sign) in [(phase.since_ms, -1), (phase.until_ms, 1)] {
                self.book_phase(phase, at_ms, sign);
                self.ledger.book(at_ms, group.clone(), Entry::nodes(sign));
            }
        }
        self.count(&record.incident, -1);
    }

    /// Adds an incident to the counts of faults and outages, or subtracts it.
    pub(super) fn count(&mut self, incident: &Incident, sign: i64) {
        let faults = if incident.same_cause_as.is_empty() { sign } else { 0 };
        let (account, at_ms) = (self.account_of(incident), ms(incident.classified_at));
        self.ledger.book(at_ms, account, Entry { faults, outages: sign, ..Entry::default() });
    }

    pub(super) fn count_duration(&mut self, incident: &Incident, duration_ms: u64) {
        let bucket = OUTAGE_BUCKETS_SECONDS.partition_point(|bound| bound * 1_000 < duration_ms);
        let counter = self.counter(incident);
        counter.buckets.resize(OUTAGE_BUCKETS_SECONDS.len() + 1, 0);
        counter.buckets[bucket] = counter.buckets[bucket].saturating_add(1);
        counter.duration_ms = counter.duration_ms.saturating_add(duration_ms);
    }
}
