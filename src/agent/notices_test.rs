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

/// What a metadata service says, by path; what it does not say is 404.
type Answers = Arc<Mutex<HashMap<&'static str, &'static str>>>;

/// It answers whoever sends the header that each cloud asks for.
async fn answer(
    State(answers): State<Answers>,
    request: Request,
) -> Result<&'static str, StatusCode> {
    let has = |name, value: &str| request.headers().get(name).is_some_and(|one| one == value);
    if request.uri().path() == "/latest/api/token" {
        let asks = has("x-aws-ec2-metadata-token-ttl-seconds", "21600");
        return if asks { Ok("secret") } else { Err(StatusCode::BAD_REQUEST) };
    }
    if !has("x-aws-ec2-metadata-token", "secret") && !has("metadata-flavor", "Google") {
        return Err(StatusCode::UNAUTHORIZED);
    }
    let answers = answers.lock().unwrap();
    answers.get(request.uri().path()).copied().ok_or(StatusCode::NOT_FOUND)
}

/// Such a service on this machine, and its address.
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

/// Without it the work on a machine would end with it, two minutes after AWS has said so.
#[tokio::test]
async fn aws_tells_of_interruptions_and_of_scheduled_events() {
    let (answers, url) = service().await;
    let mut reader = reader(&url);
    assert_eq!(reader.ask(Cloud::Aws, 0).await, Ok(Vec::new()), "nothing is planned");
    let spot = r#"{"action": "terminate", "time": "2026-12-22T08:22:00Z"}"#;
    let planned = r#"[
        {"NotBefore": "21 Jan 2027 09:00:43 GMT", "Code": "system-reboot", "Description": "scheduled reboot",
         "EventId": "instance-event-1", "NotAfter": "21 Jan 2027 09:17:23 GMT", "State": "active"},
        {"NotBefore": "21 Jan 2026 09:00:43 GMT", "Code": "system-reboot", "State": "completed"}]"#;
    answers.lock().unwrap().extend([
        ("/latest/meta-data/spot/instance-action", spot),
        ("/latest/meta-data/events/maintenance/scheduled", planned),
    ]);
    let notices = reader.ask(Cloud::Aws, 0).await.unwrap();
    let told: Vec<_> = notices.iter().map(|one| (one.kind, one.at_ms, &*one.words)).collect();
    let expected = [
        ("reclaim", 1_797_927_720_000, "spot interruption (terminate)"),
        ("maintenance", 1_800_522_043_000, "system-reboot: scheduled reboot"),
    ];
    assert_eq!(told, expected);

    // The token has expired: it is asked for again at the next look.
    reader.token = "old".to_owned();
    assert!(reader.ask(Cloud::Aws, 0).await.is_err());
    assert_eq!(reader.ask(Cloud::Aws, 0).await.unwrap().len(), 2);
}

/// Without it a notice of Google Cloud would be a new one at each look, or one of a migration cost a machine.
#[tokio::test]
async fn google_cloud_tells_no_time_and_the_notice_stays_the_same() {
    let (answers, url) = service().await;
    let mut reader = reader(&url);
    let set = |preempted, event| {
        answers.lock().unwrap().extend([
            ("/computeMetadata/v1/instance/preempted", preempted),
            ("/computeMetadata/v1/instance/maintenance-event", event),
        ]);
    };
    set("FALSE", "MIGRATE_ON_HOST_MAINTENANCE");
    assert_eq!(reader.ask(Cloud::Gcp, 1_000).await, Ok(Vec::new()));
    set("FALSE", "TERMINATE_ON_HOST_MAINTENANCE\n");
    let first = reader.ask(Cloud::Gcp, 1_000).await.unwrap();
    assert_eq!((first[0].kind, first[0].at_ms), ("maintenance", 3_601_000));
    assert_eq!(reader.ask(Cloud::Gcp, 9_000).await.unwrap(), first);
    set("TRUE", "NONE");
    let next = reader.ask(Cloud::Gcp, 9_000).await.unwrap();
    assert_eq!((next.len(), next[0].kind, next[0].at_ms), (1, "reclaim", 39_000));
}
