use std::sync::Arc;

use navarch_fuzz::Target;
use navarch_outbound::Reply;
use reqwest::StatusCode;

use super::{
    api::{Status, decode, refused},
    devices::Devices,
    gang::Gangs,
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
                    pod.spec.requests(),
                    waiting::work(&pod, &Gangs::default(), None),
                );
            }
        }
    });
}

#[test]
fn fuzz_quantities_and_resource_claims_are_evaluated_without_panic() {
    const VALUES: [&str; 6] =
        ["9e2147483647", "1e-2147483648", "99Ei", ".", "All", "device.driver =="];
    let seed = r#"[{"metadata":{"namespace":"n","name":"p","uid":"u"},"spec":{"overhead":{"cpu":"1"},
        "resourceClaims":[{"name":"c","resourceClaimName":"c"}],
        "containers":[{"resources":{"requests":{"cpu":"500m","memory":"1.5Gi","nvidia.com/gpu":"8"}}}]},
        "status":{"phase":"Pending","conditions":[{"type":"PodScheduled","status":"False","reason":"Unschedulable"}]}},
        {"metadata":{"name":"a"},"status":{"allocatable":{"cpu":"64","nvidia.com/gpu":"8"}}},
        {"metadata":{"namespace":"n","name":"c"},"spec":{"devices":{"requests":[
        {"exactly":{"deviceClassName":"g","count":1}},{"exactly":{"deviceClassName":"g","allocationMode":"x","count":2}}]}}},
        {"spec":{"driver":"d","nodeName":"a","devices":[{}]}},
        {"metadata":{"name":"g"},"spec":{"extendedResourceName":"nvidia.com/gpu",
        "selectors":[{"cel":{"expression":"device.driver == 'd'"}}]}}]"#;
    let evaluate = |input: &[u8]| {
        let (pod, node, claim, slice, class): (Pod, Node, _, _, _) =
            serde_json::from_slice(input).ok()?;
        let (claims, slices, classes) = ([Arc::new(claim)], [Arc::new(slice)], [Arc::new(class)]);
        let devices = Devices::new(&claims, &slices, &classes);
        node.describe(Some(&devices));
        waiting::work(&pod, &Gangs::default(), Some(&devices))
    };
    assert!(evaluate(seed.as_bytes()).is_some());
    Target::document("kubernetes-claims", &VALUES)
        .cases(1_000)
        .seed(seed)
        .check(|input| drop(evaluate(input)));
}
