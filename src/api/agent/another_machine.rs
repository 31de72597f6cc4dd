//! Two machines under one id, as copies of an image have it that carry its host name.

use navarch_fleet::{FleetState, Node};
use navarch_proto::api::{GpuInfo, RegisterNodeRequest};
use navarch_store::liveness::Liveness;

/// Why a node may not register; none: it may. The first of two machines keeps the id while it is heard from.
pub(super) fn refusal(
    (fleet, liveness): (&FleetState, &Liveness),
    request: &RegisterNodeRequest,
    now_ms: u64,
) -> Option<String> {
    let node = fleet.node(&request.node_id).filter(|node| !node.is_gone())?;
    let is_heard = liveness.is_heard(fleet.settings(), node.number, now_ms);
    let difference = is_heard.then(|| difference(node, request))??;
    Some(format!(
        "another machine that is heard from is registered as node {} ({difference}); give each machine an id of its own, \
         with --node-id",
        node.id
    ))
}

/// What tells a machine from the one that is registered; none: it may be the same. No sign alone is enough, for a reboot changes
/// the boot id, a repair the GPUs, and a lease the address, and one that is the same is enough to the contrary.
fn difference(node: &Node, request: &RegisterNodeRequest) -> Option<String> {
    let inventory = node.inventory();
    let before = inventory.metadata.unwrap_or_default();
    let now = request.metadata.clone().unwrap_or_default();
    let signs = [
        ("boot id", before.boot_id, now.boot_id),
        ("GPUs", gpus(&inventory.gpus), gpus(&request.gpus)),
        ("address", before.internal_ip, now.internal_ip),
    ];
    let known = signs.iter().filter(|(_, before, now)| !before.is_empty() && !now.is_empty());
    let (same, other): (Vec<_>, Vec<_>) = known.partition(|(_, before, now)| before == now);
    (same.is_empty() && other.len() > 1).then(|| {
        let told = other.iter().map(|(sign, before, now)| format!("{sign} {before}, here {now}"));
        told.collect::<Vec<_>>().join("; ")
    })
}

/// The first of the GPUs by UUID: enough to tell two sets apart.
fn gpus(gpus: &[GpuInfo]) -> String {
    gpus.iter().map(|gpu| gpu.uuid.as_str()).min().unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::NodeMetadata,
        fleet::{RegisterNode, proposal::Kind},
    };
    use navarch_store::{
        Author,
        testing::{TestGroup, propose},
    };

    use super::*;

    fn request(boot_id: &str, gpu: &str, address: &str) -> RegisterNodeRequest {
        RegisterNodeRequest {
            node_id: "gpu-node".to_owned(),
            gpus: vec![GpuInfo { uuid: gpu.to_owned(), ..GpuInfo::default() }],
            metadata: Some(NodeMetadata {
                boot_id: boot_id.to_owned(),
                internal_ip: address.to_owned(),
                ..NodeMetadata::default()
            }),
            ..RegisterNodeRequest::default()
        }
    }

    /// Without it two machines would take turns as one node, or one that was restarted or repaired be refused.
    #[tokio::test(flavor = "current_thread")]
    async fn a_second_machine_is_refused_while_the_first_is_heard() {
        let group = TestGroup::new();
        let (store, _) = group.leading(1);
        let register =
            RegisterNode { request: Some(request("b1", "g1", "10.0.0.1")), ..Default::default() };
        propose(&store, Kind::RegisterNode(register), &Author::caller("agent")).unwrap();
        let fleet = store.view().fleet;
        let liveness = Liveness::default();
        let now_ms = store.log_time_ms();
        let refused = |request: &RegisterNodeRequest, at_ms| {
            refusal((&fleet, &liveness), request, at_ms).is_some()
        };
        let other = request("b2", "g2", "10.0.0.2");
        assert!(!refused(&other, now_ms), "the first was never heard");
        liveness.beat(fleet.node("gpu-node").unwrap().number, now_ms, None, 1_000);
        for (request, expected) in [
            (other.clone(), true),
            (request("", "g2", "10.0.0.2"), true),
            (request("b2", "g1", "10.0.0.1"), false),
            (request("b2", "g2", "10.0.0.1"), false),
            (request("b1", "g2", "10.0.0.2"), false),
            (request("b2", "", ""), false),
        ] {
            assert_eq!(refused(&request, now_ms), expected, "{request:?}");
        }
        assert!(!refused(&other, now_ms + 3_600_000), "the first is silent");
    }
}
