use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    extract::{Request, State},
};
use navarch_host::SystemSpawner;

use super::*;

/// The mock metadata service's responses by path. Other paths return 404.
type Answers = Arc<Mutex<HashMap<&'static str, &'static str>>>;

/// Handles a mock metadata request, which must carry the AWS or Google Cloud header.
async fn answer(
    State(answers): State<Answers>,
    request: Request,
) -> Result<&'static str, StatusCode> {
    let has = |name, value: &str| request.headers().get(name).is_some_and(|one| one == value);
    if request.uri().path() == "/latest/api/token" {
        let has_ttl = has("x-aws-ec2-metadata-token-ttl-seconds", "21600");
        return if has_ttl { Ok("secret") } else { Err(StatusCode::BAD_REQUEST) };
    }
    if !has("x-aws-ec2-metadata-token", "secret") && !has("metadata-flavor", "Google") {
        return Err(StatusCode::UNAUTHORIZED);
    }
    let answers = answers.lock().unwrap();
    answers.get(request.uri().path()).copied().ok_or(StatusCode::NOT_FOUND)
}

/// Starts a mock metadata service on localhost and returns its responses and URL.
async fn service() -> (Answers, String) {
    let answers = Answers::default();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().fallback(answer).with_state(Arc::clone(&answers));
    SystemSpawner::current().spawn("metadata service", async move {
        axum::serve(listener, router).await.unwrap();
    });
    (answers, url)
}

fn reader(url: &str) -> Reader<'_> {
    let client = navarch_outbound::client("test", Trust::Plaintext).unwrap();
    Reader { client, url, token: String::new(), seen: BTreeMap::new() }
}

#[tokio::test]
async fn aws_spot_interruptions_and_scheduled_events_become_notices() {
    let (answers, url) = service().await;
    let mut reader = reader(&url);
    assert_eq!(reader.poll(Cloud::Aws, 0).await, Ok(Vec::new()), "nothing is planned");
    let spot = r#"{"action": "terminate", "time": "2026-12-22T08:22:00Z"}"#;
    let planned = r#"[
        {"NotBefore": "21 Jan 2027 09:00:43 GMT", "Code": "system-reboot", "Description": "scheduled reboot",
         "EventId": "instance-event-1", "NotAfter": "21 Jan 2027 09:17:23 GMT", "State": "active"},
        {"NotBefore": "21 Jan 2026 09:00:43 GMT", "Code": "system-reboot", "State": "completed"}]"#;
    answers.lock().unwrap().extend([
        ("/latest/meta-data/spot/instance-action", spot),
        ("/latest/meta-data/events/maintenance/scheduled", planned),
    ]);
    let notices = reader.poll(Cloud::Aws, 0).await.unwrap();
    let reported: Vec<_> = notices.iter().map(|one| (one.kind, one.at_ms, &*one.summary)).collect();
    let expected = [
        ("reclaim", 1_797_927_720_000, "spot interruption (terminate)"),
        ("maintenance", 1_800_522_043_000, "system-reboot: scheduled reboot"),
    ];
    assert_eq!(reported, expected);

    // An expired token fails one poll and is replaced on the next.
    reader.token = "old".to_owned();
    assert!(reader.poll(Cloud::Aws, 0).await.is_err());
    assert_eq!(reader.poll(Cloud::Aws, 0).await.unwrap().len(), 2);
}

/// Live migration must not produce a notice, because the machine would be replaced needlessly.
#[tokio::test]
async fn gcp_notice_time_is_stable_across_polls() {
    let (answers, url) = service().await;
    let mut reader = reader(&url);
    let set = |preempted, event| {
        answers.lock().unwrap().extend([
            ("/computeMetadata/v1/instance/preempted", preempted),
            ("/computeMetadata/v1/instance/maintenance-event", event),
        ]);
    };
    set("FALSE", "MIGRATE_ON_HOST_MAINTENANCE");
    assert_eq!(reader.poll(Cloud::Gcp, 1_000).await, Ok(Vec::new()));
    set("FALSE", "TERMINATE_ON_HOST_MAINTENANCE\n");
    let first = reader.poll(Cloud::Gcp, 1_000).await.unwrap();
    assert_eq!((first[0].kind, first[0].at_ms), ("maintenance", 3_601_000));
    assert_eq!(reader.poll(Cloud::Gcp, 9_000).await.unwrap(), first);
    set("TRUE", "NONE");
    let next = reader.poll(Cloud::Gcp, 9_000).await.unwrap();
    assert_eq!((next.len(), next[0].kind, next[0].at_ms), (1, "reclaim", 39_000));
}
