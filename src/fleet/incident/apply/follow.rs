//! Opens, updates and closes incidents. After each log entry, it compares the nodes that the entry
//! changed with their incidents, so no proposal needs to know about them.

use std::{collections::BTreeMap, sync::Arc};

use navarch_proto::{
    api::Incident,
    fleet::{IncidentPhase, RecordDigest},
    timestamp::from_unix_ms,
};

use super::{details, phases, repairs};
use crate::{
    ids::NodeNumber,
    incident::{
        ledger::{Account, Entry},
        model::{IncidentClass, IncidentId, RepairOutcome},
        outage::Outage,
        table::{Record, Stored},
    },
    limits::{MAX_DAILY_INCIDENTS, MAX_NODE_INCIDENTS},
    node::model::Node,
    replay::feature::Feature,
    scheduler::readiness::SCHEDULER_RULE,
    state::FleetState,
    time::{DAY_MS, LogTime},
};

/// The shortest gap in the log that counts as an outage of the control plane. A leader change
/// leaves a gap of up to one heartbeat digest and one election.
const SHORTEST_GAP_MS: u64 = 30_000;
/// How long before its Node is deleted an owner may have shut a machine down.
const REMOVAL_MS: u64 = 1_800_000;
/// How many old records each closed incident deletes.
const EXPIRED_PER_INCIDENT: usize = 4;

/// Follows the nodes that the current log entry has changed.
pub(crate) fn changed_nodes(state: &mut FleetState) {
    for (id, before) in state.nodes.take_changes() {
        let before = before.filter(|node| !node.is_gone());
        let after = state.nodes.get(id.as_str()).cloned();
        let live = after.as_ref().filter(|node| !node.is_gone());
        let groups = [before.as_ref(), live].map(|node| node.map(|node| state.group_of(node)));
        if groups[0] != groups[1] {
            for (group, change) in groups.into_iter().zip([-1, 1]) {
                let Some(group) = group else { continue };
                state.incidents.ledger.book(state.log_time.as_ms(), group, Entry::nodes(change));
            }
        }
        if let Some(node) = after.as_ref().filter(|_| live.is_some() || before.is_some()) {
            follow(state, node, None);
        }
        if live.is_none() && before.is_some() {
            leave(state, id.as_str(), after.as_deref());
        }
    }
}

/// Starts the totals when the feature level rises, with an incident for each node that is out.
pub(crate) fn begin(state: &mut FleetState) {
    let now_ms = state.log_time.as_ms();
    (state.incidents.ledger.since_ms, state.incidents.observed_since_ms) = (now_ms, now_ms);
    for (group, count) in sizes(state) {
        state.incidents.ledger.book(now_ms, group, Entry::nodes(count));
    }
    for node in state.nodes.clone().iter().filter(|node| !node.is_gone()) {
        let operated_since = node.operation().map(|one| one.created_at);
        follow(state, node, node.broken_since().or(node.maintenance_since()).or(operated_since));
    }
}

fn sizes(state: &mut FleetState) -> BTreeMap<Account, i64> {
    let mut sizes = BTreeMap::new();
    for node in state.nodes.clone().iter().filter(|node| !node.is_gone()) {
        *sizes.entry(state.group_of(node)).or_default() += 1;
    }
    sizes
}

/// Books the time from the previous log entry to a new leader's first one as unobserved, if a node
/// could have timed out in it.
pub(crate) fn skip_gap(state: &mut FleetState, previous: LogTime) {
    let (since_ms, now_ms) = (previous.as_ms(), state.log_time.as_ms());
    let shortest_ms = state.settings.heartbeat_timeout_ms.max(SHORTEST_GAP_MS);
    if !state.supports(Feature::Incidents) || now_ms - since_ms <= shortest_ms {
        return;
    }
    let sizes = sizes(state);
    let table = &mut state.incidents;
    table.observed_since_ms = now_ms;
    for (group, count) in sizes {
        let account = Account { class: Some(IncidentClass::Unobserved), ..group };
        table.ledger.book(since_ms, account.clone(), Entry::nodes(count));
        table.ledger.book(now_ms, account, Entry::nodes(-count));
    }
    for mut record in table.clone().open().map(Stored::decode) {
        let Some(phase) = record.current().cloned() else { continue };
        table.stop(&mut record, since_ms);
        table.start(&mut record, IncidentPhase { since_ms: now_ms, ..phase });
        let total = &mut record.incident.unobserved_ms;
        *total = total.saturating_add(now_ms - since_ms);
        table.put(record);
    }
}

/// Skips the IDs that incidents after a restored snapshot may have had, and that tickets may name:
/// one for each node, and one for each second. Two restores of one snapshot therefore differ too.
pub(crate) fn skip_lost_ids(state: &mut FleetState, restored_ms: u64) {
    if state.supports(Feature::Incidents) {
        let seconds = restored_ms.saturating_sub(state.log_time.as_ms()) / 1_000;
        let skipped = seconds.min(u32::MAX.into()) + state.nodes().count() as u64;
        state.incidents.last = state.incidents.last.saturating_add(skipped);
    }
}

/// Has the open incidents followed after a change of the configuration, such as a new price.
pub(crate) fn touch_open(state: &mut FleetState) {
    for open in state.incidents.open() {
        state.nodes.touch(&open.node_id);
    }
}

/// Has the silent nodes in a heartbeat digest followed.
pub(crate) fn touch_silent(state: &mut FleetState, digest: &RecordDigest) {
    let silences = &state.incidents.silences;
    for number in digest.numbers.iter().take_while(|_| !silences.is_empty()) {
        let id = state.nodes.by_number(NodeNumber(*number));
        if let Some(id) = id.filter(|id| silences.contains_key(id.as_str())).cloned() {
            state.nodes.touch(id.as_str());
        }
    }
}

/// `started` is the start of an outage that is older than the totals.
fn follow(state: &mut FleetState, node: &Node, started: Option<LogTime>) {
    let id = node.id.as_str();
    let silence = state.incidents.silences.get(id);
    if silence.is_some_and(|one| one.since_ms < state.last_contact(node).as_ms()) {
        state.incidents.silences.remove(id);
    }
    let mut open = state.incidents.open_of(id).map(Stored::decode);
    let Some(outage) = state.outage_of(node, open.as_ref().map(|one| &one.incident)) else {
        if let Some(record) = open {
            let resolution = repairs::resolution(&record.incident, node);
            close(state, record, resolution);
        }
        return;
    };
    // A record stays with its pool, whose tokens can read it.
    let pool = node.pool.as_ref().map_or("", |pool| pool.as_str());
    let moved = open.take_if(|one| !one.incident.pool.is_empty() && one.incident.pool != pool);
    let cause = moved.as_ref().map(|one| one.incident.id.clone());
    if let Some(record) = moved {
        close(state, record, "moved");
    }
    let mut record = open.clone().unwrap_or_else(|| start(state, node, &outage, started));
    let before = record.incident.clone();
    if let Some(cause) = cause {
        record.incident.same_cause_as = cause;
    }
    details::update(state, &mut record.incident, node, &outage);
    repairs::follow(state, &mut record.incident, node);
    backdate(state, &mut record, node, &outage);
    phases::follow(state, &mut record, node, &outage);
    if open.as_ref() != Some(&record) {
        recount(state, &before, &record.incident);
        state.incidents.put(record);
    }
}

/// Returns the earliest time from `since` on that an outage of the node can still be booked for.
fn unbooked_since_ms(state: &FleetState, node: &Node, since: LogTime) -> u64 {
    let since_ms = since.max(node.pool_since).as_ms().max(state.incidents.observed_since_ms);
    let earlier = state.incidents.of_node(node.id.as_str());
    earlier.iter().filter_map(|one| one.ended_ms).fold(since_ms, u64::max)
}

/// A scheduler can notice a dead machine before its heartbeat times out. The incident that it has
/// opened then starts again, at the last heartbeat.
fn backdate(state: &mut FleetState, record: &mut Record, node: &Node, outage: &Outage) {
    let Some(since) = outage.since else { return };
    let is_symptom = |phase: &IncidentPhase| {
        phase.since_ms == record.opened_ms
            && since.as_ms() <= phase.since_ms
            && phase.account.as_ref().is_some_and(|one| one.fault == SCHEDULER_RULE)
    };
    if record.incident.outages == 1 && record.current().is_some_and(is_symptom) {
        let opened_ms = record.opened_ms;
        state.incidents.stop(record, opened_ms);
        record.opened_ms = unbooked_since_ms(state, node, since).min(opened_ms);
        record.incident.started_at = Some(from_unix_ms(record.opened_ms));
    }
}

/// Returns a new record, or the last one again if the node is flapping.
fn start(state: &mut FleetState, node: &Node, outage: &Outage, started: Option<LogTime>) -> Record {
    let (now, earlier) = (state.log_time, state.incidents.of_node(node.id.as_str()));
    let since = outage.since.filter(|_| started.is_none()).unwrap_or(now);
    let opened_ms = unbooked_since_ms(state, node, since);
    let pool = node.pool.as_ref().map_or("", |pool| pool.as_str());
    let is_alike = |one: &&&Stored| {
        one.account.class == Some(outage.class)
            && *one.account.fault == *outage.fault
            && *one.account.pool == *pool
            && now.as_ms().saturating_sub(one.started_ms) < DAY_MS
    };
    let last = earlier.iter().filter(is_alike).skip(MAX_DAILY_INCIDENTS - 1).last();
    if let Some(mut record) = last.filter(|one| one.repairs.is_empty()).map(|one| one.decode()) {
        let incident = &mut record.incident;
        (incident.ended_at, incident.resolution) = (None, String::new());
        incident.outages = incident.outages.saturating_add(1);
        let account = state.incidents.account_of(incident);
        state.incidents.ledger.book(opened_ms, account, Entry { outages: 1, ..Entry::default() });
        return Record { opened_ms, ..record };
    }
    let oldest = earlier.iter().min_by_key(|one| (one.is_failure(), one.id)).map(|one| one.id);
    if let Some(oldest) = oldest.filter(|_| earlier.len() >= MAX_NODE_INCIDENTS) {
        delete(state, oldest);
    }
    state.incidents.last += 1;
    let id = IncidentId(state.incidents.last);
    let started_at = Some(from_unix_ms(started.map_or(opened_ms, LogTime::as_ms)));
    let incident = Incident { id: id.to_string(), started_at, ..details::of_machine(state, node) };
    Record { id, incident, phases: Vec::new(), opened_ms }
}

/// Counts a new incident, or moves its count to its new class or group.
fn recount(state: &mut FleetState, before: &Incident, after: &Incident) {
    fn key(one: &Incident) -> [&String; 5] {
        [&one.class, &one.pool, &one.provider, &one.instance_type, &one.same_cause_as]
    }
    if key(before) == key(after) {
        return;
    }
    if !before.class.is_empty() {
        state.incidents.count(before, -1);
    }
    state.incidents.count(after, 1);
    let is_new = before.class != after.class && after.same_cause_as.is_empty();
    let was_counted = state.supports(Feature::Effects) && is_counted_fault(before);
    if is_new && is_counted_fault(after) && !was_counted {
        count_fault(state, after);
    }
    if is_new && after.domain.is_empty() {
        repairs::note_recurrence(state, after);
    }
}

/// A scheduler often notices a fault before its cause is known, and a counter cannot decrease. Such
/// an incident is counted when it gets its cause, or when it closes without one.
fn is_counted_fault(incident: &Incident) -> bool {
    IncidentClass::of(incident) >= IncidentClass::Application
        && incident.fault != SCHEDULER_RULE
        && incident.same_cause_as.is_empty()
}

fn count_fault(state: &mut FleetState, incident: &Incident) {
    let counter = state.incidents.counter(incident);
    counter.faults = counter.faults.saturating_add(1);
}

fn close(state: &mut FleetState, mut record: Record, resolution: &str) {
    let (now, incident) = (state.log_time, &record.incident);
    if incident.fault == SCHEDULER_RULE
        && incident.outages == 1
        && IncidentClass::of(incident) == IncidentClass::Software
    {
        count_fault(state, incident);
    }
    state.incidents.stop(&mut record, now.as_ms());
    state.incidents.count_duration(&record.incident, now.as_ms().saturating_sub(record.opened_ms));
    record.incident.ended_at = Some(now.to_timestamp());
    resolution.clone_into(&mut record.incident.resolution);
    state.incidents.put(Record { phases: Vec::new(), opened_ms: 0, ..record });
    drop_expired(state, EXPIRED_PER_INCIDENT);
}

/// Closes the incident of a node that is terminated, or whose record was deleted.
fn leave(state: &mut FleetState, id: &str, terminated: Option<&Node>) {
    state.incidents.silences.remove(id);
    repairs::settle_recent(state, id, RepairOutcome::Unknown, |_| true);
    let Some(mut record) = state.incidents.open_of(id).map(Stored::decode) else { return };
    let resolution = repairs::end_machine(state, &mut record.incident, terminated);
    close(state, record, resolution);
}

/// Deletes the open incident of a node that its owner has removed, if the removal explains it: an
/// autoscaler cordons a node and shuts its machine down before it deletes the Node.
pub(crate) fn retract(state: &mut FleetState, node_id: &str) {
    let Some(mut record) = state.incidents.open_of(node_id).map(Stored::decode) else { return };
    let (incident, now_ms) = (&record.incident, state.log_time.as_ms());
    let is_explained = IncidentClass::of(incident) != IncidentClass::Interruption
        && incident.faults.is_empty()
        && incident.repairs.is_empty()
        && incident.notes.is_empty()
        && incident.ticket.is_empty()
        && incident.outages == 1
        && state.jobs.of_incident(&incident.id).next().is_none()
        && now_ms.saturating_sub(record.opened_ms) <= REMOVAL_MS;
    if is_explained {
        state.incidents.stop(&mut record, now_ms);
        state.incidents.retract(&record);
        delete(state, record.id);
    }
}

/// Deletes up to `limit` records that are too old or too many, and returns their number.
pub(crate) fn drop_expired(state: &mut FleetState, limit: usize) -> usize {
    for count in 0..limit {
        let Some(id) = state.incidents.expired(state.log_time) else { return count };
        delete(state, id);
    }
    limit
}

fn delete(state: &mut FleetState, id: IncidentId) {
    let table = &mut state.incidents;
    let ended_ms = table.get(id).filter(|one| one.is_failure()).and_then(|one| one.ended_ms);
    table.dropped_until_ms = table.dropped_until_ms.max(ended_ms.unwrap_or(0));
    table.remove(id);
    state.jobs.remove_incident(&id.to_string());
}

impl FleetState {
    /// Returns whether the ledger's current rates match the nodes and the open incidents.
    #[doc(hidden)]
    pub fn is_ledger_balanced(&self) -> bool {
        let mut copy = self.clone();
        let mut rest = sizes(&mut copy);
        for record in self.incidents.open().map(Stored::decode) {
            let account = record.current().and_then(|phase| phase.account.as_ref());
            *rest.entry(copy.incidents.shared_account(account)).or_default() += 1;
        }
        for (_, account, entry) in self.incidents.ledger.entries() {
            let count = rest.entry(account.clone()).or_default();
            *count = count.saturating_sub(entry.change[0]);
        }
        let is_live = |id: &Arc<str>| self.node(id).is_some_and(|node| !node.is_gone());
        !self.supports(Feature::Incidents)
            || (rest.values().all(|count| *count == 0)
                && self.incidents.open().all(|one| is_live(&one.node_id)))
    }
}
