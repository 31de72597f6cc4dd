use std::{path::Path, time::Duration};

use navarch_chaos::{
    record::{Injection, RunRecord, Verdict},
    runs::{self, AvailabilityOptions, KillsOptions, Loads, MeasuredFault, Victims},
};

use crate::group::{Turn, group_with_default_timings};

#[tokio::test]
async fn acknowledged_writes_survive_leader_kills() {
    survives(5, Victims::Leader).await;
}

#[tokio::test]
async fn acknowledged_writes_survive_killing_all_replicas() {
    survives(2, Victims::All).await;
}

async fn survives(count: usize, victims: Victims) {
    let turn = Turn::take().await;
    let down = Duration::from_millis(300);
    let options = KillsOptions { count, victims, clients: 4, down, registers: 2, history: None };
    let report = runs::kills(&turn.host, group_with_default_timings(), options).await.unwrap();
    assert!(report.violations.is_empty(), "{:#?}", report.violations);
    assert_eq!(report.counts.failed_writes, 0, "{:#?}", report.failures);
    assert!(report.counts.writes > 10 && report.counts.reads > 10, "{:?}", report.counts);
    assert!(report.checked.nodes > 0 && report.checked.orders > 0, "{:?}", report.checked);
}

fn measured(fault: MeasuredFault, load: Loads, record: &Path) -> AvailabilityOptions {
    AvailabilityOptions {
        faults: vec![fault],
        count: 3,
        load,
        clients: 4,
        etcd: false,
        etcd_program: None,
        second_navarch: None,
        rejoin: Vec::new(),
        rejoins: 0,
        record: Some(record.to_owned()),
        judge: false,
    }
}

#[tokio::test]
async fn rolling_restart_transfers_leadership_without_failed_calls() {
    let turn = Turn::take().await;
    let records = tempfile::tempdir().unwrap();
    let options = measured(MeasuredFault::RollingRestart, Loads::Loaded, records.path());
    let report =
        runs::availability(&turn.host, group_with_default_timings(), options).await.unwrap();
    assert!(report.violations.is_empty(), "{:#?}", report.violations);
    // An election takes at least 0.9 s, so a shorter gap in writes proves that leadership was
    // transferred. The bound leaves a margin for a busy machine.
    let gap = report.measured[0].first_write;
    assert!(gap.p50_ms < 500.0, "{gap:?}");
}

#[tokio::test]
async fn availability_benchmark_measures_each_phase_of_a_leader_failover() {
    let turn = Turn::take().await;
    let records = tempfile::tempdir().unwrap();
    let options = measured(MeasuredFault::Kill, Loads::Loaded, records.path());
    let report =
        runs::availability(&turn.host, group_with_default_timings(), options).await.unwrap();
    assert!(report.violations.is_empty(), "{:#?}", report.violations);
    let [record] = &RunRecord::load_all(records.path()).unwrap()[..] else { panic!("one record") };
    let [measured] = &record.availability[..] else { panic!("{record:?}") };
    let (detect, elect) = (measured.detect.unwrap(), measured.elect.unwrap());
    assert_eq!([detect.count, elect.count, measured.first_write.count], [3; 3]);
    // The first successful write after the leader fails must come after the failure is detected,
    // because it needs a newly elected leader.
    assert!(measured.first_write.max_ms > detect.max_ms, "{measured:?}");
    assert!(measured.first_act.unwrap().max_ms > detect.max_ms, "{measured:?}");
    assert!(record.faults.iter().all(|fault| fault.injection == Injection::Injected), "{record:?}");
    assert!(record.invariants.iter().all(|it| it.verdict == Verdict::Held), "{record:?}");
    // Each outage must appear in the load curve as intervals with no acknowledged writes.
    let silent = record.load.iter().filter(|point| point.acknowledged == 0).count();
    assert!(silent >= 3 && record.load.len() > 3 * 5, "{silent} of {}", record.load.len());
}
