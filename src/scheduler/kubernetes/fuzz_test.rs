use navarch_fuzz::Target;
use navarch_outbound::Reply;
use reqwest::StatusCode;

use super::{
    api::{Status, decode, refused},
    node::Node,
    pod::Pod,
    waiting,
};

const WORDS: [&str; 12] = [
    "null",
    "\"metadata\":",
    "\"annotations\":",
    "\"taints\":",
    "\"limits\":",
    "nvidia.com/gpu",
    "18446744073709551615",
    "4294967295",
    "activeDeadlineSeconds",
    "9999-12-31T23:59:59Z",
    "-9999-01-01T00:00:00Z",
    "Unschedulable",
];

#[test]
fn fuzz_kubernetes_responses_decode_or_yield_short_printable_errors() {
    let pod = r#"{"metadata":{"namespace":"web","name":"a","uid":"u","deletionTimestamp":"2026-11-27T10:00:00Z",
        "ownerReferences":[{"kind":"Job","name":"j","controller":true}]},"spec":{"activeDeadlineSeconds":9,
        "initContainers":[{"restartPolicy":"Always","resources":{"limits":{"nvidia.com/gpu":"4294967295"}}}],
        "containers":[{"resources":{"limits":{"nvidia.com/gpu":"8"}}}],"tolerations":[{"operator":"Exists"}]},
        "status":{"startTime":"2026-11-27T10:00:00Z","conditions":[{"type":"PodScheduled","status":"False",
        "reason":"Unschedulable","message":"0/1 nodes are available"}]}}"#;
    let node = r#"{"metadata":{"name":"a","labels":{"kubernetes.io/hostname":"a"},"annotations":{"navarch.dev/reason":"x"}},
        "spec":{"providerID":"aws:///eu/i-1","unschedulable":true,"taints":[{"key":"navarch.dev/cordoned"}]},
        "status":{"addresses":[{"type":"InternalIP","address":"10.0.0.1"}]}}"#;
    let status = r#"{"kind":"Status","status":"Failure","message":"no","reason":"NotFound","code":404,
        "details":{"kind":"nodes","causes":[{"reason":"DisruptionBudget","message":"x needs 1"}]}}"#;
    let target = Target::text("kubernetes-answer", &WORDS).seed(pod).seed(node).seed(status);
    target.check(|body| {
        for code in [200, 403, 404, 409, 429, 500] {
            let status = StatusCode::from_u16(code).unwrap();
            let reply = Reply {
                status,
                retry_after: None,
                location: None,
                date_ms: None,
                body: body.to_vec(),
            };
            let message = refused(&reply).to_string();
            assert!(message.len() < 2_000 && !message.chars().any(char::is_control), "{message:?}");
            let _ = Status::read(body).is_missing("nodes");
            let _ = decode::<Node>(&reply).map(|node| node.describe(None));
            if let Ok(pod) = decode::<Pod>(&reply) {
                let _ = (
                    pod.role(),
                    pod.work(true, u64::MAX),
                    pod.requests(),
                    waiting::work(&pod, None),
                );
            }
        }
    });
}
