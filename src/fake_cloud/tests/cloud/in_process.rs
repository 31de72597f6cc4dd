use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use navarch_fake_cloud::{Watcher, audit_log::Change};

use crate::support::{Cloud, START_MS, body};

/// A watcher that records every machine change.
#[derive(Debug, Default)]
struct ChangeLog(Mutex<Vec<String>>);

impl Watcher for ChangeLog {
    fn changed(&self, change: &Change, at_ms: u64) {
        let what = match change {
            Change::Bought { machine, .. } => format!("launched {}", machine.idempotency_key),
            Change::Ended { vanished, .. } => format!("ended, vanished: {vanished}"),
            Change::Agent { on, .. } => format!("agent on: {on}"),
            Change::Delayed { .. } | Change::Dropped { .. } => "delayed".to_owned(),
        };
        self.0.lock().unwrap().push(format!("{} {what}", at_ms - START_MS));
    }
}

#[tokio::test]
async fn fake_cloud_in_process_api_injects_faults_and_notifies_watchers_of_changes() {
    let changes = Arc::new(ChangeLog::default());
    let watcher = Arc::clone(&changes);
    let cloud = Cloud::start_with(|options| options.watcher = Some(watcher)).await;
    let controls = cloud.controls.clone();
    let id = cloud.order("a", &body("p", "l4-1x")).await.id();
    controls.set_capacity_outage(Some("l4-1x"), true).unwrap();
    let refused = cloud.order("b", &body("p", "l4-1x")).await;
    assert_eq!(refused.error().1, "insufficient_capacity");
    // The outage affects neither retries of earlier launches nor other instance types.
    assert_eq!(cloud.order("a", &body("p", "l4-1x")).await.status, 200);
    assert_eq!(cloud.order("c", &body("p", "h100-8x")).await.status, 201);
    controls.set_capacity_outage(None, false).unwrap();
    assert_eq!(cloud.order("b", &body("p", "l4-1x")).await.status, 201);

    cloud.time.advance(Duration::from_secs(3)).await;
    assert_eq!((controls.is_on(&id), controls.is_on("m-none")), (Some(true), None));
    controls.silence(&id).await.unwrap();
    assert_eq!(controls.is_on(&id), Some(false));
    controls.revive(&id).await.unwrap();
    controls.revive(&id).await.unwrap();
    assert_eq!(controls.is_on(&id), Some(true));
    controls.vanish(&id).await.unwrap();
    assert_eq!(controls.is_on(&id), None);
    cloud.stop().await;
    assert!(controls.vanish(&id).await.is_err(), "controls must fail after the cloud has stopped");
    let expected = [
        "0 launched a",
        "0 launched c",
        "0 launched b",
        "3000 agent on: false",
        "3000 agent on: true",
        "3000 ended, vanished: true",
    ];
    assert_eq!(*changes.0.lock().unwrap(), expected);
}
