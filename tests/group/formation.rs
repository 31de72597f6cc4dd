use navarch_chaos::runs::{self, FormationOptions};

use crate::group::{Turn, group_with_default_timings};

#[tokio::test]
async fn replicas_killed_during_bootstrap_still_form_exactly_one_raft_group() {
    let turn = Turn::take().await;
    let options = FormationOptions { kills: 10 };
    let report = runs::formation(&turn.host, group_with_default_timings(), options).await.unwrap();
    assert!(report.violations.is_empty(), "{:#?}", report.violations);
    assert_eq!(report.kills, 10);
}
