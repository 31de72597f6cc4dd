//! Tests of incidents and of the reliability report.

use navarch_analysis::{incident_text, reliability, suspects};
use navarch_fleet::{
    FleetState, GPU_PROCESSES_LABEL, HIGHEST_LEVEL, LogTime, REPAIR_LABEL, TOPOLOGY_LABEL,
};
use navarch_proto::{
    api::{
        CommandResult, DecidingEvent, GetReliabilityRequest, GetReliabilityResponse,
        GpuIncidentKind, HealthEventType, HealthStatus, Incident, JobOutcome, JobRecord,
        RegisterNodeRequest, ReliabilityRow,
    },
    fleet::{self as log, Observation, RecordVerdict, RejectionCode, proposal::Kind},
    timestamp::from_unix_ms,
};
use proptest::prelude::*;

use crate::{harness::*, instance::lifecycle::fail};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// Returns a fleet with the nodes `n0` to `n2` in pool `a` and `n3` in pool `b`, all in one rack.
fn fleet_at(level: u32) -> Fleet {
    let mut fleet = Fleet::at_level(level);
    for (id, pool) in [("n0", "a"), ("n1", "a"), ("n2", "a"), ("n3", "b")] {
        join(&mut fleet, id, &[("pool", pool), (TOPOLOGY_LABEL, "rack-7")]);
    }
    fleet
}

fn join(fleet: &mut Fleet, id: &str, labels: &[(&str, &str)]) {
    let mut request = node_request(id, labels);
    request.gpus.iter_mut().for_each(|gpu| gpu.uuid = format!("GPU-{id}-{}", gpu.index));
    fleet.accept(register(request, ""));
}

fn check(rule: &str) -> Observation {
    let (status, only_holds) = (HealthStatus::Unhealthy.into(), rule == "disk-full");
    Observation { rule: rule.to_owned(), status, only_holds, ..Default::default() }
}

fn xid(code: u32) -> Observation {
    let (event_type, action) = (HealthEventType::Xid.into(), "reset-gpu".to_owned());
    let event = DecidingEvent { event_type, code, gpu_index: 3, action, ..Default::default() };
    Observation { event: Some(event), ..check("xid") }
}

fn observe(fleet: &mut Fleet, id: &str, found: &[Observation]) {
    let status = found.first().map_or(HealthStatus::Healthy, Observation::status);
    fleet.accept(Kind::RecordVerdict(RecordVerdict {
        observations: found.to_vec(),
        node_incarnation: fleet.state.node(id).unwrap().incarnation,
        ..verdict(id, status, HealthStatus::Healthy)
    }));
}

fn outage(fleet: &mut Fleet, id: &str, ms: u64) {
    observe(fleet, id, &[check("port-down")]);
    fleet.advance(ms);
    observe(fleet, id, &[]);
}

fn silence(fleet: &mut Fleet, id: &str, confirmation: &str) {
    let (node_id, confirmation) = (id.to_owned(), confirmation.to_owned());
    let nodes = vec![log::SilentNode { node_id, since_ms: fleet.now_ms, confirmation }];
    fleet.accept(Kind::RecordSilence(log::RecordSilence { nodes }));
}

fn heartbeats(fleet: &mut Fleet) {
    let (at_ms, numbers, ages_ms) = (fleet.now_ms, vec![1, 2, 3, 4], vec![0; 4]);
    fleet.accept(Kind::RecordDigest(log::RecordDigest {
        at_ms,
        numbers,
        ages_ms,
        ..Default::default()
    }));
}

/// Restarts from a snapshot, with a new leader after `gap_ms`.
fn restart(fleet: &mut Fleet, gap_ms: u64) {
    heartbeats(fleet);
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &*bytes).unwrap();
    assert_eq!(restored.hash(), fleet.state.hash());
    fleet.state = restored;
    fleet.advance(gap_ms);
    fleet.accept(Kind::OpenSession(log::OpenSession {
        wall_clock_ms: fleet.now_ms,
        ..Default::default()
    }));
    fleet.check_indexes();
}

fn incidents(fleet: &Fleet) -> Vec<Incident> {
    let ids = fleet.state.find_incidents(&Default::default(), usize::MAX).into_iter().rev();
    ids.map(|id| fleet.state.incident(id, LogTime::from_ms(fleet.now_ms)).unwrap()).collect()
}

fn between(fleet: &Fleet, since_ms: u64, until_ms: u64) -> GetReliabilityResponse {
    let [since, until] = [since_ms, until_ms].map(from_unix_ms).map(Some);
    let request =
        GetReliabilityRequest { since, until, target_percent: Some(99.0), ..Default::default() };
    reliability(&fleet.state, &request, LogTime::from_ms(fleet.now_ms)).unwrap()
}

fn total(fleet: &Fleet) -> ReliabilityRow {
    between(fleet, START_MS, fleet.now_ms).total.unwrap()
}

/// Returns the observed, unobserved and unavailable node-minutes.
fn minutes(row: &ReliabilityRow) -> [f64; 3] {
    [row.observed_node_days, row.unobserved_node_days, row.unavailable_node_days]
        .map(|days| (days * 1_440_000.0).round() / 1_000.0)
}

#[test]
fn overlapping_faults_share_an_incident_and_open_ones_are_clipped_to_the_period() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    for found in [&[check("a")][..], &[check("a"), check("b")], &[check("b")], &[]] {
        observe(&mut fleet, "n0", found);
        fleet.advance(HOUR);
    }
    observe(&mut fleet, "n1", &[xid(79)]);
    fleet.advance(HOUR);
    let [first, open] = &incidents(&fleet)[..] else { panic!("{:?}", incidents(&fleet)) };
    assert_eq!((&*first.fault, first.faults.len(), first.downtime_ms), ("a", 2, 3 * HOUR));
    assert_eq!((&*open.fault, open.lost_gpu_hours, open.estimated_dollars), ("xid-79", 8.0, None));
    let (gpu, entry) = &fleet.state.node_gpu_history("n1")[0];
    assert_eq!((gpu.as_str(), entry.kind), ("GPU-n1-3", GpuIncidentKind::Unhealthy));
    assert_eq!(fleet.state.node_gpu_history(gpu)[0].1, *entry);
    let all = total(&fleet);
    assert_eq!(
        (all.availability_percent, all.shortfall_node_hours.map(f64::round)),
        (Some(80.0), Some(4.0))
    );
    assert_eq!((all.faults, all.open_incidents, all.median_repair_hours), (2, 1, Some(3.0)));
    assert_eq!((all.estimated_dollars, all.unpriced_gpu_hours), (None, 32.0));
    let recent = between(&fleet, fleet.now_ms - 5 * MINUTE, fleet.now_ms + DAY).total.unwrap();
    assert_eq!((minutes(&recent), recent.faults), ([20.0, 0.0, 5.0], 0));
}

#[test]
fn open_incident_gets_a_serial_number_that_is_registered_after_the_fault() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    let mut request = node_request("n4", &[]);
    fleet.accept(register(request.clone(), ""));
    observe(&mut fleet, "n4", &[xid(79)]);
    let serial = |fleet: &Fleet| incidents(fleet)[0].faults[0].gpu.clone().unwrap().serial_number;
    assert_eq!(serial(&fleet), "");
    request.gpus.iter_mut().for_each(|gpu| gpu.serial_number = format!("S{}", gpu.index));
    fleet.accept(register(request, ""));
    assert_eq!(serial(&fleet), "S3");
    fleet.check_indexes();
}

#[test]
fn hold_counts_as_a_hardware_fault_only_if_its_check_finds_broken_hardware() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    observe(&mut fleet, "n1", &[Observation { only_holds: true, ..check("gpu-sram") }]);
    observe(&mut fleet, "n2", &[Observation { only_holds: true, ..check("port-gid") }]);
    fleet.advance(HOUR);
    let classes: Vec<_> = incidents(&fleet).into_iter().map(|one| one.class).collect();
    assert_eq!(classes, ["hardware", "software"]);
}

#[test]
fn maintenance_full_disks_and_application_xids_do_not_lower_availability() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    fleet.accept(Kind::CordonNode(log::CordonNode {
        node_id: "n0".to_owned(),
        ..Default::default()
    }));
    observe(&mut fleet, "n0", &[check("port-down")]);
    silence(&mut fleet, "n0", "down");
    observe(&mut fleet, "n1", &[check("disk-full")]);
    observe(&mut fleet, "n2", &[xid(13)]);
    fleet.advance(HOUR);
    let classes: Vec<_> = incidents(&fleet).into_iter().map(|one| one.class).collect();
    assert_eq!(classes, ["maintenance", "software", "application"]);
    observe(&mut fleet, "n1", &[check("disk-full"), xid(79)]);
    fleet.advance(HOUR);
    let all = total(&fleet);
    assert_eq!((all.faults, all.lost_gpu_hours, all.other_gpu_hours), (1, 8.0, 40.0));
    assert_eq!(incidents(&fleet).len(), 3);
}

#[test]
fn unconfirmed_silence_and_control_plane_outages_are_neither_uptime_nor_downtime() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    observe(&mut fleet, "n3", &[xid(79)]);
    fleet.advance(2 * MINUTE);
    ["n0", "n1", "n2"].into_iter().for_each(|id| silence(&mut fleet, id, ""));
    fleet.advance(3 * MINUTE);
    silence(&mut fleet, "n1", "down");
    fleet.advance(45 * MINUTE);
    silence(&mut fleet, "n2", "down");
    fleet.advance(10 * MINUTE);
    assert_eq!(minutes(&total(&fleet)), [130.0, 110.0, 130.0]);
    restart(&mut fleet, HOUR);
    fleet.advance(MINUTE);
    assert_eq!(minutes(&total(&fleet)), [134.0, 350.0, 131.0]);
    let faulty = &incidents(&fleet)[0];
    assert_eq!((faulty.downtime_ms, faulty.unobserved_ms), (61 * MINUTE, HOUR));
}

#[test]
fn dark_rack_is_one_fault_and_many_outages() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    let ids = ["n0", "n1", "n2", "n3"];
    ids[..2].iter().for_each(|id| silence(&mut fleet, id, "down"));
    let name = fleet.state.node("n0").unwrap().domains().next().unwrap().to_string();
    fleet.accept(Kind::RecordBreaker(log::RecordBreaker {
        scope: log::BreakerScope::Domain.into(),
        name: name.clone(),
        open: true,
        unreachable: ids.map(str::to_owned).into(),
        ..Default::default()
    }));
    ids[2..].iter().for_each(|id| silence(&mut fleet, id, "down"));
    fleet.advance(HOUR);
    let all = total(&fleet);
    assert_eq!((all.faults, all.outages, all.lost_gpu_hours), (1, 4, 32.0));
    assert!(incidents(&fleet).iter().all(|one| one.domain == name));
}

#[test]
fn node_that_its_owner_removes_has_no_outage_unless_it_had_a_fault() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    silence(&mut fleet, "n0", "down");
    observe(&mut fleet, "n1", &[xid(79)]);
    fleet.advance(5 * MINUTE);
    let entry = |id: &str| log::remove_nodes::Entry {
        node_id: id.to_owned(),
        registered_ms: START_MS,
        ..Default::default()
    };
    fleet.accept(Kind::RemoveNodes(log::RemoveNodes { nodes: ["n0", "n1"].map(entry).into() }));
    fleet.advance(5 * MINUTE);
    let [only] = &incidents(&fleet)[..] else { panic!("{:?}", incidents(&fleet)) };
    assert_eq!((&*only.node_id, &*only.resolution), ("n1", "removed"));
    assert_eq!((minutes(&total(&fleet)), total(&fleet).faults), ([25.0, 0.0, 5.0], 1));
    fleet.check_indexes();
}

#[test]
fn machine_that_its_provider_ends_is_down_from_its_last_heartbeat_at_its_price() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i", "a"));
    fleet.accept(launch_result("i", "m"));
    join(&mut fleet, "m", &[]);
    fleet.advance(6 * MINUTE);
    fleet.accept(fail("i", log::FailureKind::Ended));
    fleet.advance(HOUR);
    let one = &incidents(&fleet)[0];
    assert_eq!(
        [&*one.class, &*one.machine_id, &*one.resolution],
        ["unreachable", "m", "terminated"]
    );
    assert_eq!(total(&fleet).estimated_dollars, Some(0.25));
}

#[test]
fn node_that_is_broken_when_the_level_rises_gets_an_incident_and_keeps_its_history() {
    let mut fleet = fleet_at(2);
    observe(&mut fleet, "n0", &[xid(79)]);
    let history = fleet.state.node_gpu_history("n0");
    fleet.advance(HOUR);
    assert_eq!((incidents(&fleet).len(), history.len()), (0, 1));
    fleet.raise_level_to(HIGHEST_LEVEL);
    fleet.advance(HOUR);
    assert_eq!(incidents(&fleet)[0].started_at, Some(from_unix_ms(START_MS)));
    assert_eq!(minutes(&total(&fleet)), [240.0, 0.0, 60.0]);
    assert_eq!(total(&fleet).faults, 0, "the fault is older than the observed time");
    assert_ne!(fleet.state.node("n0").unwrap().scheduling_state.to_string(), "active");
    assert_eq!(incidents(&fleet)[0].cordoned_at, None, "the cordon's time is unknown");
    assert_eq!(fleet.state.node_gpu_history("n0"), history);
}

#[test]
fn flapping_node_has_few_records_but_all_of_its_downtime_counts() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    for (pause_ms, records, outages) in [(MINUTE, 10, 300), (DAY, 200, 600)] {
        for _ in 0..300 {
            outage(&mut fleet, "n0", MINUTE);
            fleet.advance(pause_ms);
        }
        let all = total(&fleet);
        assert_eq!((incidents(&fleet).len(), all.outages), (records, outages));
        assert_eq!(minutes(&all)[2], f64::from(outages));
    }
}

/// Runs the repair of an XID on node `r`, and returns its action. Its drain resumes once, and takes
/// half an hour in total.
fn repair(fleet: &mut Fleet) -> String {
    let node_id = || "r".to_owned();
    let start = |fleet: &mut Fleet| {
        let operation = fleet.state.node("r").unwrap().operation().unwrap().clone();
        fleet.accept(Kind::AdvanceOperation(log::AdvanceOperation {
            operation_id: operation.id.0,
            node_id: node_id(),
            step: operation.step().unwrap().to_string(),
            change: log::advance_operation::Change::Start.into(),
            witness: log::Witness::Idle.into(),
            observed_ms: fleet.now_ms,
            node_revision: fleet.state.node("r").unwrap().revision.0,
            ..Default::default()
        }));
    };
    observe(fleet, "r", &[xid(95)]);
    start(fleet);
    let finish =
        || Kind::FinishDrain(log::FinishDrain { node_id: node_id(), ..Default::default() });
    fleet.advance(20 * MINUTE);
    fleet.accept(finish());
    let node_revision = fleet.state.node("r").unwrap().revision.0;
    let work = "a late job".to_owned();
    fleet.accept(Kind::ReopenDrain(log::ReopenDrain { node_id: node_id(), node_revision, work }));
    fleet.advance(10 * MINUTE);
    assert_eq!(incidents(fleet).pop().unwrap().drained_at, None);
    fleet.accept(finish());
    assert_eq!(incidents(fleet).pop().unwrap().drained_at, Some(from_unix_ms(fleet.now_ms)));
    start(fleet);
    let command = fleet.state.node("r").unwrap().operation().unwrap().command.clone();
    fleet.advance(30 * MINUTE);
    fleet.accept(Kind::AcknowledgeCommand(log::AcknowledgeCommand {
        node_id: node_id(),
        command_id: command.unwrap().to_string(),
        result: CommandResult::Succeeded.into(),
        ..Default::default()
    }));
    observe(fleet, "r", &[]);
    let last = incidents(fleet).pop().unwrap();
    assert_eq!(
        (&*last.resolution, last.job_wait_ms, last.repairs.len()),
        ("repaired", 30 * MINUTE, 1)
    );
    last.repairs[0].action.clone()
}

#[test]
fn repairs_in_incidents_decide_escalation_repeat_offenders_and_success_rates() {
    let (mut fleet, mut spec) = (fleet_at(HIGHEST_LEVEL), spec());
    let standalone_repairs = vec!["reset-gpu".to_owned(), "reboot".to_owned()];
    spec.settings = Some(log::Settings { standalone_repairs, ..Default::default() });
    fleet.accept(apply_spec(spec));
    join(&mut fleet, "r", &[(REPAIR_LABEL, "reset-gpu,reboot"), (GPU_PROCESSES_LABEL, "true")]);
    for (action, days) in [("reset-gpu", 1), ("reboot", 8), ("reset-gpu", 1)] {
        assert_eq!(repair(&mut fleet), action);
        fleet.advance(days * DAY);
    }
    assert!(fleet.state.gpu_record("GPU-r-3").is_none(), "the GPU keeps no copy");
    let suspects = suspects(&fleet.state, fleet.state.nodes(), LogTime::from_ms(fleet.now_ms));
    assert_eq!(suspects[0].repairs, 3);
    let repairs = between(&fleet, START_MS, fleet.now_ms).repairs;
    let outcomes: Vec<_> = repairs
        .iter()
        .map(|one| (one.lasted, one.failed, one.pending, one.lasted_percent))
        .collect();
    assert_eq!(outcomes, [(1, 0, 0, Some(100.0)), (0, 1, 1, Some(0.0))]);
    assert_eq!(total(&fleet).job_wait_gpu_hours, 12.0);
}

#[test]
fn pool_token_sees_only_its_incidents_jobs_and_totals() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    for id in ["n0", "n3"] {
        observe(&mut fleet, id, &[xid(79)]);
        let jobs = vec![JobRecord {
            id: id.to_owned(),
            outcome: JobOutcome::Hit.into(),
            ..Default::default()
        }];
        fleet.accept(Kind::RecordJobs(log::RecordJobs { node_id: id.to_owned(), jobs }));
    }
    let (id, name, pools) = ("t".to_owned(), "t".to_owned(), vec!["b".to_owned()]);
    let secret_hash = vec![1; 32].into();
    fleet.accept(Kind::CreateToken(log::CreateToken {
        id,
        name,
        role: 2,
        secret_hash,
        pools,
        ..Default::default()
    }));
    fleet.advance(HOUR);
    fleet.state = fleet.state.within(&fleet.state.token("t").unwrap().scope);
    let [only] = &incidents(&fleet)[..] else { panic!("{:?}", incidents(&fleet)) };
    assert_eq!((&*only.jobs[0].id, fleet.state.job_records().count()), ("n3", 1));
    assert_eq!(minutes(&total(&fleet)), [60.0, 0.0, 60.0]);
    assert_eq!(fleet.state.node_gpu_history("GPU-n0-3"), []);
}

#[test]
fn annotation_is_refused_if_it_is_empty_too_long_or_one_too_many() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    outage(&mut fleet, "n0", HOUR);
    let note = |incident_id, bytes| {
        Kind::AnnotateIncident(log::AnnotateIncident {
            incident_id,
            ticket: None,
            note: "x".repeat(bytes),
        })
    };
    assert_eq!(fleet.reject(note(2, 1)), RejectionCode::NotFound);
    (0..20).for_each(|_| drop(fleet.accept(note(1, 1_024))));
    for (bytes, expected) in [(0, "empty"), (1_025, "shorten"), (1, "limit")] {
        assert!(fleet.rejection(note(1, bytes)).message.contains(expected));
    }
}

#[test]
fn old_periods_are_widened_to_whole_days_and_expire_after_five_years() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    let noon = START_MS.next_multiple_of(DAY) + 12 * HOUR;
    for days in [0, 2, 50] {
        fleet.now_ms = noon + days * DAY;
        outage(&mut fleet, "n0", HOUR);
    }
    let report = between(&fleet, noon, noon + MINUTE);
    assert_eq!(minutes(&report.total.unwrap()), [5_760.0, 0.0, 60.0]);
    assert!(report.notes[0].contains("UTC day"), "{:?}", report.notes);
    fleet.advance(2_000 * DAY);
    outage(&mut fleet, "n0", HOUR);
    assert_eq!(total(&fleet).outages, 1);
    fleet.check_indexes();
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn leader_changes_snapshots_and_expiry_change_no_total(
        steps in prop::collection::vec((0..4_usize, 1..3_000_u32, any::<bool>()), 1..40),
    ) {
        let (mut fleet, mut is_down) = (fleet_at(HIGHEST_LEVEL), [false; 4]);
        let (mut expected, mut outages) = ([0.0; 3], 0);
        for (node, length, restarts) in steps {
            is_down[node] ^= true;
            outages += u32::from(is_down[node]);
            observe(&mut fleet, &format!("n{node}"), is_down[node].then(|| check("a")).as_slice());
            let end_ms = fleet.now_ms + u64::from(length) * MINUTE;
            if restarts {
                restart(&mut fleet, 8_000);
            }
            fleet.now_ms = end_ms;
            expected[0] += f64::from(4 * length);
            expected[2] += f64::from(is_down.map(u32::from).iter().sum::<u32>() * length);
        }
        prop_assert_eq!((minutes(&total(&fleet)), total(&fleet).outages), (expected, outages));
        (0..4).for_each(|node| observe(&mut fleet, &format!("n{node}"), &[]));
        let days = START_MS / DAY..=fleet.now_ms / DAY;
        let by_day = |fleet: &Fleet| -> Vec<_> {
            let rows = days.clone().map(|day| between(fleet, day * DAY, (day + 1) * DAY).total.unwrap());
            rows.map(|row| (row.observed_node_days, row.lost_gpu_hours, row.faults)).collect()
        };
        fleet.advance(400 * DAY);
        let before = by_day(&fleet);
        fleet.accept(Kind::DropExpired(log::DropExpired {}));
        prop_assert_eq!(incidents(&fleet).len(), 0);
        (0..8).for_each(|_| outage(&mut fleet, "n0", MINUTE));
        restart(&mut fleet, 8_000);
        prop_assert_eq!(by_day(&fleet), before);
        let report = between(&fleet, START_MS, fleet.now_ms);
        let charted: f64 = report.intervals.iter().map(|one| one.lost_gpu_hours).sum();
        prop_assert!((charted - report.total.unwrap().lost_gpu_hours).abs() < 1e-6);
    }
}

#[test]
fn dead_machine_is_down_from_its_last_heartbeat_even_if_its_scheduler_notices_first() {
    for confirmations in [&["down"][..], &["", "down"]] {
        let mut fleet = fleet_at(HIGHEST_LEVEL);
        fleet.advance(MINUTE);
        let nodes = vec![log::SchedulerNodeRecord {
            node_id: "n0".to_owned(),
            cordoned_by_others: "Not responding".to_owned(),
            is_automatic: true,
            ..Default::default()
        }];
        fleet.accept(Kind::RecordSchedulerNodes(log::RecordSchedulerNodes {
            nodes,
            joined: Vec::new(),
        }));
        assert_eq!(incidents(&fleet)[0].class, "software");
        fleet.advance(MINUTE);
        confirmations.iter().for_each(|text| silence(&mut fleet, "n0", text));
        fleet.advance(MINUTE);
        assert_eq!(
            (minutes(&total(&fleet)), total(&fleet).other_gpu_hours),
            ([12.0, 0.0, 3.0], 0.0)
        );
        assert_eq!(incidents(&fleet)[0].downtime_ms, 3 * MINUTE);
        fleet.check_indexes();
    }
}

#[test]
fn fault_that_the_scheduler_notices_first_is_counted_once() {
    for (is_down, expected) in [(true, "unreachable"), (false, "software")] {
        let mut fleet = fleet_at(HIGHEST_LEVEL);
        for reason in ["Not responding", ""] {
            let nodes = vec![log::SchedulerNodeRecord {
                node_id: "n0".to_owned(),
                cordoned_by_others: reason.to_owned(),
                is_automatic: !reason.is_empty(),
                ..Default::default()
            }];
            fleet.accept(Kind::RecordSchedulerNodes(log::RecordSchedulerNodes {
                nodes,
                joined: Vec::new(),
            }));
            fleet.advance(MINUTE);
            if is_down {
                silence(&mut fleet, "n0", "down");
            }
        }
        let counted = fleet.state.incident_counters().filter(|one| one.faults > 0);
        assert_eq!(
            counted.map(|one| (&*one.class, one.faults)).collect::<Vec<_>>(),
            [(expected, 1)]
        );
    }
}

#[test]
fn incident_that_changes_its_class_is_counted_as_one_fault_from_level_4() {
    for (level, expected) in [(3, 2), (HIGHEST_LEVEL, 1)] {
        let mut fleet = fleet_at(level);
        observe(&mut fleet, "n0", &[check("disk-full")]);
        fleet.advance(MINUTE);
        observe(&mut fleet, "n0", &[check("disk-full"), xid(79)]);
        let classes: Vec<_> = incidents(&fleet).into_iter().map(|one| one.class).collect();
        assert_eq!(classes, ["hardware"]);
        assert_eq!(fleet.state.incident_counters().map(|one| one.faults).sum::<u64>(), expected);
    }
}

#[test]
fn gpus_that_the_agent_cannot_read_count_toward_lost_gpu_hours() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    let mut request = node_request("amd", &[(navarch_fleet::UNREAD_GPUS_LABEL, "4")]);
    request.gpus.clear();
    fleet.accept(register(request, ""));
    outage(&mut fleet, "amd", HOUR);
    assert_eq!((total(&fleet).faults, total(&fleet).lost_gpu_hours), (1, 4.0));
}

#[test]
fn restored_fleet_skips_the_ids_of_incidents_after_its_snapshot() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    let (machine_tag, restored_ms) = ("old".to_owned(), fleet.now_ms + MINUTE);
    fleet.accept(Kind::BeginAdoption(log::BeginAdoption {
        machine_tag,
        snapshot_index: 1,
        restored_ms,
    }));
    outage(&mut fleet, "n0", MINUTE);
    assert_eq!(incidents(&fleet)[0].id, "inc-65");
}

#[test]
fn released_node_names_its_check_without_the_outdated_message() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    observe(
        &mut fleet,
        "n0",
        &[Observation { message: "blocks new work".to_owned(), ..check("disk-full") }],
    );
    observe(&mut fleet, "n0", &[]);
    assert_eq!(fleet.state.node("n0").unwrap().reason(), "no longer reported: disk-full");
}

#[test]
fn evidence_warning_is_only_for_vendor_reports_on_machines_that_are_replaced_automatically() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    for (method, programs, warns) in
        [("none", "collect", false), ("webhook", "dcgm", false), ("webhook", "collect,dcgm", true)]
    {
        let evidence = (navarch_fleet::EVIDENCE_LABEL, "local");
        join(
            &mut fleet,
            "n4",
            &[("pool", "a"), evidence, (navarch_fleet::PROGRAMS_LABEL, programs)],
        );
        let pool = log::PoolSpec {
            name: "a".to_owned(),
            mode: "repair".to_owned(),
            auto_replace: true,
            external: Some(log::ExternalPool { replace: method.to_owned(), ..Default::default() }),
            ..Default::default()
        };
        assert_eq!(fleet.state.evidence_warning(&pool).is_some(), warns, "{method}");
    }
}

#[test]
fn unconfirmed_silence_shows_in_the_headline_and_the_intervals_of_the_report() {
    let mut fleet = fleet_at(HIGHEST_LEVEL);
    fleet.advance(30 * MINUTE);
    heartbeats(&mut fleet);
    ["n0", "n1"].into_iter().for_each(|id| silence(&mut fleet, id, ""));
    fleet.advance(30 * MINUTE);
    let report = between(&fleet, START_MS, fleet.now_ms);
    let all = report.total.unwrap();
    assert_eq!(incident_text::silent_nodes(&all), ", not counting 2 silent nodes");
    let text = incident_text::unobserved(&all).unwrap();
    assert!(text.starts_with("25.0%") && text.ends_with("availability is 75.000%."), "{text}");
    let shares = [report.intervals.first(), report.intervals.last()];
    assert_eq!(shares.map(|one| one.unwrap().unobserved_percent.round()), [0.0, 50.0]);
    let earlier = between(&fleet, START_MS, START_MS + 20 * MINUTE).total.unwrap();
    assert_eq!(incident_text::silent_nodes(&earlier), "");
    let by_provider = GetReliabilityRequest { by: "provider".to_owned(), ..Default::default() };
    let request = node_request("own", &[("pool", "racks")]);
    fleet.accept(register(RegisterNodeRequest { provider: String::new(), ..request }, ""));
    fleet.advance(MINUTE);
    let rows =
        reliability(&fleet.state, &by_provider, LogTime::from_ms(fleet.now_ms)).unwrap().rows;
    let unnamed = rows.iter().find(|row| row.name.is_empty()).unwrap();
    assert_eq!(incident_text::row_name(unnamed), "not set (pool racks)");
}
