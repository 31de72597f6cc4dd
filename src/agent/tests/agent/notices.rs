//! Runs the agent against a mock metadata service and mock replicas.

use std::sync::{Arc, Mutex};

use axum::{Router, routing::any};
use navarch_agent::{AgentConfig, NoticeSource};
use navarch_host::Clock;

use crate::{
    fake_replica::{MockReplica, Script, State},
    lifecycle::start_with,
};

const REBOOT: &str = r#"[{"Code": "instance-reboot", "State": "active",
    "NotBefore": "21 Jan 2027 09:00:43 GMT", "NotAfter": "21 Jan 2027 09:17:23 GMT"}]"#;

/// Returns the number of cloud notices in the last health report that had a list of notices.
fn listed(state: &State) -> Option<usize> {
    state.reports.iter().rev().find_map(|report| Some(report.notices.as_ref()?.events.len()))
}

#[tokio::test]
async fn cloud_maintenance_notice_creates_one_event_and_stays_in_health_reports_until_canceled() {
    let scheduled = Arc::new(Mutex::new(REBOOT.to_owned()));
    let served = Arc::clone(&scheduled);
    let router = Router::new().route("/latest/api/token", any(async || "token")).route(
        "/latest/meta-data/events/maintenance/scheduled",
        any(move || std::future::ready(served.lock().unwrap().clone())),
    );
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let source = NoticeSource::aws().at(format!("http://{}", listener.local_addr().unwrap()));
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
    let script = Script::new();
    script.lock().check_interval = 3_600;
    let mock = MockReplica::start(&script);
    let config = AgentConfig::new("n1");
    let agent = start_with(&[&mock], config, Clock::system(), |agent| agent.with_notices(source));
    script.until("the notice", |state| listed(state) == Some(1)).await;
    script
        .until("the checks", |state| state.reports.iter().any(|one| !one.results.is_empty()))
        .await;
    *scheduled.lock().unwrap() = REBOOT.replace("active", "canceled");
    script.until("the withdrawal", |state| listed(state) == Some(0)).await;
    agent.end().await;
    let state = script.lock();
    let checks = state.reports.iter().filter(|report| !report.results.is_empty());
    assert_eq!(checks.count(), 1, "a change of the notices must not repeat the checks");
    let events: Vec<_> = state.reports.iter().flat_map(|report| &report.events).collect();
    let [event] = &*events else { panic!("{events:?}") };
    let metrics = ["notice", "notice_at", "notice_kind", "notice_until"];
    let metrics = metrics.map(|name| event.metrics[name].as_str());
    assert_eq!(metrics, ["maintenance", "1800522043", "reboot", "1800523043"]);
}
