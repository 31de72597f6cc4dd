use std::time::Duration;

use navarch_chaos::{proc::CloudApi, report::Report as _, runs};

use crate::group::{Turn, group_with_default_timings};

/// `navarch-chaos steps` is the longer version of this test.
#[tokio::test]
async fn leader_crash_mid_operation_neither_leaks_nor_duplicates_machines() {
    let turn = Turn::take().await;
    let options = runs::StepsOptions {
        points: Some(8),
        limit: Duration::from_secs(60),
        random: Duration::from_secs(5),
        cloud: CloudApi::Http,
    };
    let report = runs::steps(&turn.host, group_with_default_timings(), options).await.unwrap();
    assert_eq!(report.violations(), [""; 0]);
    let struck = report.points.iter().filter(|point| point.after_ms.is_some()).count();
    assert!(struck >= 5, "{:?}", report.points);
    assert!(report.launched > 5 && report.ended > 0, "{report:?}");
}

/// `navarch-chaos steps` runs every kind of operation.
#[tokio::test]
async fn gpu_reset_runs_each_step_once_even_if_the_leader_crashes_before_or_after_any_step() {
    let turn = Turn::take().await;
    let group = group_with_default_timings();
    let report = runs::operation_steps(&turn.host, &group, &["fault-reset-gpu"]).await.unwrap();
    assert_eq!(report.violations(), [""; 0]);
    assert!(report.operations[0].crashes.len() >= 6, "{report:?}");
}
