use navarch_chaos::{
    ChaosError,
    runs::{self, DurabilityOptions},
    strace::find_strace,
};

use crate::group::{Turn, group_with_default_timings, skip};

/// The test traces `fsync` calls because killing a process cannot reveal unsynced writes.
#[tokio::test]
async fn writes_are_synced_on_a_majority_before_acknowledgment() {
    let Some(strace) = find_strace() else {
        return skip("strace is not installed");
    };
    let turn = Turn::take().await;
    let options = DurabilityOptions { strace, writes: 20 };
    let report = match runs::durability(&turn.host, group_with_default_timings(), options).await {
        Err(ChaosError::Late { last, .. }) if last.contains("not permitted") => {
            return skip(&format!("strace is not permitted: {last}"));
        }
        report => report.unwrap(),
    };
    assert_eq!(report.writes, 20);
    assert!(report.violations.is_empty(), "{:#?}", report.violations);
}
