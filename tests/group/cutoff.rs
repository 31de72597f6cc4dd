use std::time::Duration;

use navarch_chaos::{report::Report as _, runs};

use crate::group::{Turn, group_with_default_timings};

/// `navarch-chaos cutoff` is the longer version of this test.
#[tokio::test]
async fn network_partition_of_most_nodes_in_a_pool_causes_no_node_replacements() {
    let turn = Turn::take().await;
    let options = runs::CutoffOptions { nodes: 10, shares: vec![60], cut: Duration::from_secs(9) };
    let report = runs::cutoff(&turn.host, group_with_default_timings(), options).await.unwrap();
    assert_eq!(report.violations(), [""; 0], "{report:?}");
    assert_eq!((report.shares[0].silent, report.shares[0].lost), (6, 0));
}
