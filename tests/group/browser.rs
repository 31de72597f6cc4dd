use navarch::client::{CallOptions, rpc::RegisterNode};
use navarch_chaos::{Host, proc::Group};
use navarch_proto::api;

use crate::group::{LIMIT, Turn, group};

/// Returns an HTTP client for plaintext connections.
pub(crate) fn browser() -> reqwest::Client {
    // `reqwest` needs a crypto provider even without TLS. Only the first call installs it.
    navarch_host::install_crypto_provider();
    reqwest::Client::new()
}

/// Reads server-sent events until one has the given `kind`. Returns that event's index and text.
async fn until_event(host: &Host, url: &str, last: Option<u64>, kind: &str) -> (u64, String) {
    let reading = async {
        let mut request = browser().get(url);
        if let Some(last) = last {
            request = request.header("last-event-id", last);
        }
        let mut response = request.send().await.unwrap();
        assert_eq!(response.headers()["content-type"], "text/event-stream");
        let mut text = String::new();
        loop {
            let chunk = response.chunk().await.unwrap().expect("the stream must stay open");
            text.push_str(std::str::from_utf8(&chunk).unwrap());
            let whole = text.rfind("\n\n").map_or("", |end| &text[..end]);
            let matching =
                whole.split("\n\n").find(|one| one.contains(&format!("event: {kind}\n")));
            if let Some(index) = matching.and_then(|one| one.strip_prefix("id: ")?.split_once('\n'))
            {
                return (index.0.parse().unwrap(), matching.unwrap_or_default().to_owned());
            }
        }
    };
    host.clock.timeout(LIMIT, reading).await.unwrap()
}

#[tokio::test]
async fn server_sent_event_stream_resumes_on_another_replica() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let group = Group::start(host, group()).await.unwrap();
    let client = group.client().unwrap();
    let url = |index: usize| format!("http://{}/v1/events?since=0", group.address(index));
    let register = |node_id: &str| {
        let request =
            api::RegisterNodeRequest { node_id: node_id.to_owned(), ..Default::default() };
        let client = client.clone();
        async move { client.call::<RegisterNode>(request, &CallOptions::default()).await.unwrap() }
    };
    register("first").await;
    let (seen, event) = until_event(host, &url(0), None, "node-registered").await;
    assert!(event.contains(r#""subject":"node/first""#), "{event}");
    register("second").await;
    let (next, event) = until_event(host, &url(1), Some(seen), "node-registered").await;
    assert!(next > seen && event.contains(r#""subject":"node/second""#), "{event}");

    // An index beyond the end of the event log is rejected. A client may have such an index after
    // the group is restored from a backup.
    let beyond = format!("http://{}/v1/events?since={}", group.address(2), next + 1_000);
    let refused = browser().get(beyond).send().await.unwrap();
    assert!(refused.status().is_client_error(), "{}", refused.status());
    assert!(refused.text().await.unwrap().contains("there is no event"));

    let bad = format!("http://{}/v1/events?sinc=0", group.address(2));
    let refused = browser().get(bad).send().await.unwrap();
    assert_eq!(refused.status(), 400);
    assert!(refused.text().await.unwrap().contains("sinc"));
}
