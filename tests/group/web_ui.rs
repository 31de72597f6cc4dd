use navarch::client::{
    CallOptions, Client,
    rpc::{GetNode, IssueCommand, RegisterNode, ReportHealth},
};
use navarch_chaos::proc::Group;
use navarch_proto::api;

use crate::group::{LIMIT, Turn, browser::browser, command_line::run, group, workloads::report};

const NODE: &str = "/ui/node?id=n";

/// Returns the body of a page.
pub(crate) async fn get(address: &str, path: &str) -> String {
    let response = browser().get(format!("http://{address}{path}")).send().await.unwrap();
    response.text().await.unwrap()
}

/// Posts the form on the node's page, follows the redirect, and returns the status and the page.
async fn post(address: &str, fields: &str) -> (u16, String) {
    let request = browser()
        .post(format!("http://{address}{NODE}"))
        .header("origin", format!("http://{address}"))
        .header("content-type", "application/x-www-form-urlencoded");
    let response = request.body(format!("reason=ticket+4417&{fields}")).send().await.unwrap();
    (response.status().as_u16(), response.text().await.unwrap())
}

/// Returns the fields that the confirmation page sends once its checkbox is checked.
fn confirmed(page: &str) -> String {
    let value = page.split(r#"name="confirmed" value=""#).nth(1).unwrap().split('"').next();
    format!("do=clear-faults&confirmed={}", value.unwrap())
}

async fn report_xid(client: &Client, code: u32) {
    let event = api::HealthEvent {
        event_type: api::HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        ..Default::default()
    };
    let request = api::ReportHealthRequest {
        node_id: "n".to_owned(),
        events: vec![event],
        ..Default::default()
    };
    client.call::<ReportHealth>(request, &CallOptions::default()).await.unwrap();
}

async fn status(client: &Client) -> api::NodeStatus {
    let request = api::GetNodeRequest { node_id: "n".to_owned() };
    let answer = client.call::<GetNode>(request, &CallOptions::default()).await.unwrap();
    answer.message.node.unwrap().status()
}

/// Starts a group with the node `n`, and returns it with a client and a follower's address.
async fn start(turn: &Turn) -> (Group, Client, String) {
    let group = Group::start(&turn.host, group()).await.unwrap();
    let client = group.client().unwrap();
    let register = api::RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
    client.call::<RegisterNode>(register, &CallOptions::default()).await.unwrap();
    let follower = group.address((group.leader(LIMIT).await.unwrap() + 1) % 3).to_owned();
    (group, client, follower)
}

#[tokio::test]
async fn web_ui_rejects_a_form_submission_that_specifies_no_action() {
    let turn = Turn::take().await;
    let (_group, client, follower) = start(&turn).await;
    let (code, page) = post(&follower, "do=cordon").await;
    assert!(code == 200 && page.contains(">cordoned</span>"), "{code}: {page}");
    for fields in ["", "do=", "sure=yes&confirmed=yes"] {
        let (code, page) = post(&follower, fields).await;
        assert!(code == 400 && page.contains("names no action"), "{fields}: {code}: {page}");
        assert_eq!(status(&client).await, api::NodeStatus::Cordoned);
    }
    // Pressing Enter in a form activates its first button.
    let forms: Vec<_> = page.split("<form class=\"stack\"").skip(1).collect();
    assert_eq!(forms.len(), 2, "a standalone node can be cordoned and reported: {page}");
    for form in forms {
        let default = form.split("<button").nth(1).unwrap().split('>').next().unwrap();
        assert!(default.contains(r#"formmethod="dialog""#), "{default}");
    }
    let (code, page) = post(&follower, "do=uncordon").await;
    assert!(code == 200 && page.contains("The node accepts work."), "{code}: {page}");
    assert!(!page.contains("was cleared"), "{page}");
}

#[tokio::test]
async fn web_ui_uncordon_keeps_faults_and_clearing_requires_confirmation_of_each() {
    let turn = Turn::take().await;
    let (_group, client, follower) = start(&turn).await;
    // The fault appears after the page with the uncordon button was rendered.
    assert_eq!(post(&follower, "do=cordon").await.0, 200);
    report_xid(&client, 79).await;
    let (code, page) = post(&follower, "do=uncordon").await;
    assert!(
        code == 200 && page.contains("XID 79") && !page.contains(r#"value="uncordon""#),
        "{page}"
    );
    assert_eq!(status(&client).await, api::NodeStatus::Unhealthy);
    let (code, first) = post(&follower, "do=clear-faults").await;
    assert!(code == 409 && first.contains("XID 79"), "{code}: {first}");
    assert_eq!(post(&follower, "do=clear-faults&sure=yes&confirmed=yes").await.0, 409);

    // A second GPU fault appears while the confirmation page is shown.
    report(&client, "n", api::HealthStatus::Unhealthy).await;
    let (code, second) = post(&follower, &confirmed(&first)).await;
    assert!(code == 409 && second.contains("XID 79") && second.contains("as it is"), "{second}");
    assert_ne!(status(&client).await, api::NodeStatus::Active);

    let (code, page) = post(&follower, &confirmed(&second)).await;
    assert!(code == 200 && page.contains("<bdi>fatal-xid</bdi>) was cleared by"), "{code}: {page}");
    assert_eq!(status(&client).await, api::NodeStatus::Active);

    // When the same GPU fault recurs, resubmitting the earlier confirmation is rejected.
    report_xid(&client, 79).await;
    assert_eq!(post(&follower, &confirmed(&second)).await.0, 409);
}

#[tokio::test]
async fn web_ui_still_shows_why_a_node_is_degraded_after_its_uncordon() {
    let turn = Turn::take().await;
    let (_group, client, follower) = start(&turn).await;
    assert_eq!(post(&follower, "do=cordon").await.0, 200);
    report(&client, "n", api::HealthStatus::Degraded).await;
    let (_, page) = post(&follower, "do=uncordon").await;
    let why = page.split(r#"<p class="why">"#).nth(1).unwrap().split("</p>").next().unwrap();
    assert!(why.contains("as it is") && !why.contains("ticket"), "{why}");
}

#[tokio::test]
async fn plain_uncordon_ends_the_cordon_and_keeps_the_fault_in_the_cli_and_the_api() {
    let turn = Turn::take().await;
    let (_group, client, follower) = start(&turn).await;
    report_xid(&client, 79).await;
    for command in ["uncordon n", "command send n uncordon"] {
        let (code, text) = run(&follower, command);
        assert!(code == 1 && text.contains("uncordon n --clear-faults"), "{code}: {text}");
    }
    assert_eq!(run(&follower, "uncordon --rule fatal-xid --reason x").0, 2);
    assert_eq!(run(&follower, "uncordon --pool a --clear-faults").0, 2);
    assert_eq!(run(&follower, "drain n").0, 0);
    let (code, text) = run(&follower, "uncordon n");
    assert!(code == 0 && text.contains("it keeps its unhealthy status: XID 79"), "{text}");

    // The Go implementation's CLI sends no parameter.
    assert_eq!(run(&follower, "cordon n").0, 0);
    let (node_id, command_type) = ("n".to_owned(), api::NodeCommandType::Uncordon.into());
    let uncordon = api::IssueCommandRequest { node_id, command_type, ..Default::default() };
    client.call::<IssueCommand>(uncordon.clone(), &CallOptions::default()).await.unwrap();
    client.call::<IssueCommand>(uncordon, &CallOptions::default()).await.unwrap_err();
    assert_eq!(status(&client).await, api::NodeStatus::Unhealthy);
}

#[tokio::test]
async fn cli_uncordon_of_a_draining_node_prints_the_cleared_gpu_fault_and_does_not_prompt() {
    let turn = Turn::take().await;
    let (_group, client, follower) = start(&turn).await;
    for command in ["uncordon n --clear-faults", "uncordon n --clear-faults -o name"] {
        report_xid(&client, 79).await;
        assert_eq!(post(&follower, "do=drain").await.0, 200);
        report(&client, "n", api::HealthStatus::Healthy).await;
        let (code, text) = run(&follower, command);
        assert!(code == 0 && text.contains("status is cleared: XID 79, rule fatal-xid"), "{text}");
        assert_eq!(status(&client).await, api::NodeStatus::Active);
    }
}

#[tokio::test]
async fn node_repair_appears_in_the_web_ui_and_metrics_and_can_be_canceled_in_the_web_ui() {
    let turn = Turn::take().await;
    let (group, client, follower) = start(&turn).await;
    let labels = [("navarch.repair".to_owned(), "reset-gpu".to_owned())].into();
    let metadata = Some(api::NodeMetadata { labels, ..Default::default() });
    let register =
        api::RegisterNodeRequest { node_id: "n".to_owned(), metadata, ..Default::default() };
    client.call::<RegisterNode>(register, &CallOptions::default()).await.unwrap();
    report_xid(&client, 119).await;
    let (code, text) = run(&follower, "node repair n --action reset-gpu");
    assert_eq!(code, 0, "{text}");
    let (_, page) = post(&follower, "do=cordon").await;
    for part in ["XID 119", "op-1 (operator)", "Cancel op-1"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    let metrics = get(group.address(group.leader(LIMIT).await.unwrap()), "/metrics").await;
    for part in [
        r#"navarch_operations{pool="",cause="operator""#,
        r#"navarch_node_conditions{pool="",class="fault"} 1"#,
        r#"navarch_node_holds{pool="",owner="operator"} 1"#,
        r#"navarch_xid_nodes{pool="",xid="119"} 1"#,
    ] {
        assert!(metrics.contains(part), "{part}: {metrics}");
    }
    assert_eq!(post(&follower, "do=cancel&operation=op-1").await.0, 200);
    let (_, text) = run(&follower, "operation get op-1");
    assert!(text.contains("canceled operation op-1: ticket 4417"), "{text}");
    for (filter, error) in [("--pool nope", "no pool \"nope\""), ("--node m", "no node \"m\"")] {
        let (code, text) = run(&follower, &format!("operation list {filter}"));
        assert!(code != 0 && text.contains(error), "{text}");
    }
}
