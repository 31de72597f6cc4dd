use std::time::Duration;

use navarch_chaos::{report::Report as _, runs};

use crate::group::{Turn, group_with_default_timings};

/// `navarch-chaos leaders` is the longer version of this test.
#[tokio::test]
async fn freezing_or_killing_the_leader_never_marks_nodes_that_send_heartbeats_as_lost() {
    let turn = Turn::take().await;
    let options = runs::LeadersOptions {
        nodes: 100,
        interval: Duration::from_secs(1),
        freezes: 1,
        kill_for: Duration::from_secs(10),
        every: Duration::from_secs(6),
    };
    let report = runs::leaders(&turn.host, group_with_default_timings(), options).await.unwrap();
    assert_eq!(report.violations(), [""; 0], "{report:?}");
    assert_eq!((report.frozen, report.killed), (1, 2));
}

/// `navarch-chaos observers` is the longer version of this test.
#[tokio::test]
async fn observers_are_notified_of_every_node_health_change_across_leader_failovers() {
    let turn = Turn::take().await;
    let options = runs::ObserversOptions { failovers: 3, nodes: 10 };
    let report = runs::observers(&turn.host, group_with_default_timings(), options).await.unwrap();
    assert_eq!(report.violations(), [""; 0], "{report:?}");
    assert!(report.to_unhealthy > 5 && report.troubles > 0, "{report:?}");
}
