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

const SPOT: &str = "/latest/meta-data/spot/instance-action";
const SCHEDULED: &str = "/latest/meta-data/events/maintenance/scheduled";
const PREEMPTED: &str = "/computeMetadata/v1/instance/preempted";
const HOST_EVENT: &str = "/computeMetadata/v1/instance/maintenance-event";
const TERMINATE: &str = r#"{"action": "terminate", "time": "2026-12-22T08:22:00Z"}"#;
const BROKEN: &str = "broken";

/// The mock metadata service's responses by path. Other paths return 404, and [`BROKEN`]
/// stands for a 500.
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
    match answers.get(request.uri().path()).copied() {
        Some(BROKEN) => Err(StatusCode::INTERNAL_SERVER_ERROR),
        answer => answer.ok_or(StatusCode::NOT_FOUND),
    }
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

fn reader(cloud: Cloud, url: &str, dates: NoticeDates) -> NoticeReader {
    NoticeReader::new(cloud, url, Clock::system(), dates).unwrap()
}

/// Polls, and returns the number of problems and the summaries of the notices.
async fn summaries(reader: &mut NoticeReader) -> (usize, String) {
    let problems = reader.poll(0).await.len();
    (problems, reader.notices().map(|notice| &*notice.summary).collect::<Vec<_>>().join(", "))
}

#[tokio::test]
async fn aws_spot_interruptions_and_scheduled_events_are_parsed_from_instance_metadata() {
    let (answers, url) = service().await;
    let mut reader = reader(Cloud::Aws, &url, NoticeDates::default());
    assert_eq!(summaries(&mut reader).await, (0, String::new()), "nothing is planned");
    let planned = r#"[
        {"NotBefore": "21 Jan 2027 09:00:43 GMT", "Code": "system-reboot", "Description": "scheduled reboot",
         "EventId": "instance-event-1", "NotAfter": "21 Jan 2027 09:17:23 GMT", "State": "active"},
        {"NotBefore": "22 Jan 2027 09:00:43 GMT", "Code": "instance-stop", "NotAfter": "22 Jan 2027 09:17:23 GMT"},
        {"NotBefore": "21 Jan 2026 09:00:43 GMT", "Code": "system-reboot", "State": "completed"},
        {"NotBefore": "21 Jan 2026 09:00:43 GMT", "Code": "system-reboot", "State": "canceled"},
        {"NotBefore": "21 Jan 2026 09:00:43 GMT", "Code": "instance-stop", "Description": "[Completed] stop"},
        {"NotBefore": "21 Jan 2026 09:00:43 GMT", "Code": "instance-stop", "Description": "[Canceled] stop"}]"#;
    answers.lock().unwrap().extend([(SPOT, TERMINATE), (SCHEDULED, planned)]);
    assert_eq!(reader.poll(0).await, [""; 0]);
    let found = reader.notices().map(|one| (one.kind, one.at_ms, one.is_reboot, one.until_ms));
    let expected = [
        ("reclaim", 1_797_927_720_000, false, None),
        ("maintenance", 1_800_522_043_000, true, Some(1_800_523_043_000)),
        ("maintenance", 1_800_608_443_000, false, None),
    ];
    assert_eq!(found.collect::<Vec<_>>(), expected);

    // An expired token fails one request and is replaced for the next.
    reader.token = "old".to_owned();
    assert_eq!((reader.poll(0).await.len(), reader.notices().count()), (1, 3));
    assert_eq!(reader.poll(0).await, [""; 0]);
}

#[tokio::test]
async fn failure_of_one_aws_metadata_endpoint_loses_no_spot_or_maintenance_notices() {
    let (answers, url) = service().await;
    let mut reader = reader(Cloud::Aws, &url, NoticeDates::default());
    let spot = "spot interruption (terminate)".to_owned();
    answers.lock().unwrap().extend([(SPOT, TERMINATE), (SCHEDULED, BROKEN)]);
    assert_eq!(summaries(&mut reader).await, (1, spot.clone()));
    assert!(!reader.is_complete());
    answers.lock().unwrap().extend([(SPOT, BROKEN), (SCHEDULED, "[]")]);
    assert_eq!(summaries(&mut reader).await, (1, spot));
    assert!(reader.is_complete());
}

#[tokio::test]
async fn malformed_aws_scheduled_event_keeps_its_last_valid_value_and_other_events_are_parsed() {
    let (answers, url) = service().await;
    let mut reader = reader(Cloud::Aws, &url, NoticeDates::default());
    let first = r#"[{"EventId": "1", "Code": "a", "NotBefore": "21 Jan 2027 09:00:43 GMT"},
                    {"EventId": "2", "Code": "b", "NotBefore": "22 Jan 2027 09:00:43 GMT"}]"#;
    let second = r#"[7, {"EventId": "1", "Code": "a", "NotBefore": "soon"},
                     {"EventId": "3", "Code": "c", "NotBefore": "23 Jan 2027 09:00:43 GMT"}]"#;
    for (planned, problems, expected) in [(first, 0, "a: , b: "), (second, 2, "a: , c: ")] {
        answers.lock().unwrap().insert(SCHEDULED, planned);
        assert_eq!(summaries(&mut reader).await, (problems, expected.to_owned()));
    }
}

#[tokio::test]
async fn gcp_maintenance_time_is_unchanged_by_repeated_polls_errors_and_agent_restarts() {
    let (answers, url) = service().await;
    let directory = tempfile::tempdir().unwrap();
    let start = |boot: &str| {
        reader(Cloud::Gcp, &url, NoticeDates::open(Some(directory.path()), boot.to_owned()))
    };
    let dates = async |reader: &mut NoticeReader, preempted, event, now_ms| {
        answers.lock().unwrap().extend([(PREEMPTED, preempted), (HOST_EVENT, event)]);
        reader.poll(now_ms).await;
        reader.notices().map(|notice| (notice.kind, notice.at_ms)).collect::<Vec<_>>()
    };
    let (mut reader, planned) = (start("boot-1"), "TERMINATE_ON_HOST_MAINTENANCE\n");
    let migrated = dates(&mut reader, "FALSE", "MIGRATE_ON_HOST_MAINTENANCE", 0).await;
    assert_eq!(migrated, [], "a live migration does not interrupt the machine");
    let first = [("maintenance", 3_601_000)];
    for (event, now_ms) in [(planned, 1_000), (BROKEN, 2_000), (planned, 3_000)] {
        assert_eq!(dates(&mut reader, "FALSE", event, now_ms).await, first);
    }
    assert_eq!(dates(&mut start("boot-1"), "FALSE", planned, 4_000).await, first);
    assert_eq!(dates(&mut start("boot-2"), "FALSE", planned, 5_000).await[0].1, 3_605_000);
    assert_eq!(dates(&mut reader, "TRUE", "NONE", 9_000).await, [("reclaim", 39_000)]);
    assert_eq!(dates(&mut reader, "FALSE", planned, 9_000).await[0].1, 3_609_000);
}

#[test]
fn gcp_upcoming_maintenance_notice_uses_the_start_time_of_the_maintenance_window() {
    let at = |text| upcoming_notice(text).map(|notice| notice.map(|one| one.at_ms));
    for text in [
        r#"{"windowStartTime": "1970-01-01T00:01:00Z", "maintenanceStatus": "PENDING"}"#,
        r#"{"window_start_time": "1970-01-01T00:01:00+00:00"}"#,
    ] {
        assert_eq!(at(Some(text)), Ok(Some(60_000)), "{text}");
    }
    for text in [None, Some("NONE\n"), Some("\"NONE\"")] {
        assert_eq!(at(text), Ok(None), "{text:?}");
    }
    assert!(at(Some(r#"{"windowStartTime": "soon"}"#)).is_err());
}

#[tokio::test]
async fn oversized_cloud_metadata_response_does_not_clear_a_known_preemption_notice() {
    let (answers, url) = service().await;
    let mut reader = reader(Cloud::Gcp, &url, NoticeDates::default());
    for (text, problems) in [("TRUE", 0), (&*"x".repeat(MAX_RESPONSE_BYTES + 1).leak(), 1)] {
        answers.lock().unwrap().insert(PREEMPTED, text);
        assert_eq!(summaries(&mut reader).await, (problems, "preempted".to_owned()));
    }
}

#[test]
fn fuzz_cloud_notices_are_parsed_without_panic() {
    const WORDS: [&str; 3] = ["31 Dec 9999 23:59:60 -2359", "-009999-01-03T00:00:00Z", "canceled"];
    let seed = r#"{"Code": "system-reboot", "State": "active", "NotBefore": "21 Jan 2027 09:00:43 GMT",
        "NotAfter": "21 Jan 2027 09:17:23 GMT", "windowStartTime": "2027-01-21T09:00:00Z"}"#;
    navarch_fuzz::Target::document("cloud-notice", &WORDS).cases(500).seed(seed).check(|input| {
        let text = String::from_utf8_lossy(input);
        let _ = (upcoming_notice(Some(&text)), parse(&text).map(|one| scheduled_notice(&one)));
    });
}
