use std::path::PathBuf;

use navarch_chaos::{
    faults::PowerLossTarget,
    record::Injection,
    runs::{self, PowerLossOptions},
    scenario::{Scenario, ScenarioRun, SuiteContext, perform},
    shim::Shim,
};

use crate::group::{Turn, group_with_default_timings, skip};

/// A short scenario with two faults: a leader that clients can reach is partitioned into a
/// minority, and a leader's `fsync` fails.
const SHORT: &str = "
name: short
for: 9s
load: {clients: 4, registers: 1}
steps:
  - {at: 500ms, fault: leader-in-minority, for: 3s}
  - {at: 6s, fault: fsync-error-leader, for: 1s}
";

#[tokio::test]
async fn invariants_hold_when_the_leader_is_partitioned_from_the_majority_or_its_fsync_fails() {
    let shim = Shim::build().await.unwrap();
    let turn = Turn::take().await;
    let without_shim = shim.is_err();
    let means = SuiteContext { group: group_with_default_timings(), other_program: None, shim };
    let scenario = Scenario::parse(SHORT).unwrap();
    let performance = perform(&turn.host, &means, &scenario, 1).await.unwrap();
    let ScenarioRun { faults, violations, invariants, load, .. } = &performance;
    assert!(violations.is_empty(), "{violations:#?}");
    let injected = |name: &str| {
        let found = faults.iter().find(|fault| fault.fault == name).unwrap();
        found.injection == Injection::Injected
    };
    assert!(injected("leader-in-minority"), "{faults:#?}");
    assert!(injected("fsync-error-leader") || without_shim, "{faults:#?}");
    assert!(invariants.len() >= 10, "{invariants:#?}");
    assert!(load.iter().map(|point| point.acknowledged).sum::<u64>() > 50, "{load:#?}");
}

fn power_loss(rounds: usize, pretend_unsynced: bool) -> PowerLossOptions {
    let (victims, record): (_, Option<PathBuf>) = (PowerLossTarget::All, None);
    PowerLossOptions { victims, rounds, clients: 4, seed: 3, pretend_unsynced, record }
}

#[tokio::test]
async fn acknowledged_writes_survive_power_loss_on_all_replicas() {
    let turn = Turn::take().await;
    let report =
        match runs::power_loss(&turn.host, group_with_default_timings(), power_loss(4, false))
            .await
            .unwrap()
        {
            Ok(report) => report,
            Err(why) => return skip(&why),
        };
    assert!(report.violations.is_empty(), "{:#?}", report.violations);
    assert_eq!(report.cuts, 4);
    assert!(report.damage.unsynced > 0 && report.damage.lost > 0, "{:?}", report.damage);
}

/// A negative control, which shows that the power loss test can fail.
#[tokio::test]
async fn power_loss_test_detects_disks_that_ignore_fsync() {
    let turn = Turn::take().await;
    let report =
        match runs::power_loss(&turn.host, group_with_default_timings(), power_loss(2, true))
            .await
            .unwrap()
        {
            Ok(report) => report,
            Err(why) => return skip(&why),
        };
    let lost = report.violations.iter().any(|violation| violation.contains("lost"));
    assert!(lost, "{:#?}", report.violations);
}
