//! Detects two machines that use the same node id, such as clones of an image with a fixed host
//! name.

use navarch_fleet::{FleetState, Node};
use navarch_proto::api::{GpuInfo, RegisterNodeRequest};
use navarch_store::liveness::Liveness;

/// Returns the reason to reject a registration, if another machine holds the node id. The first
/// machine keeps the id while it sends heartbeats.
pub(super) fn refusal(
    fleet: &FleetState,
    liveness: &Liveness,
    node: &Node,
    request: &RegisterNodeRequest,
    now_ms: u64,
) -> Option<String> {
    if !liveness.may_be_live(fleet, node, now_ms) {
        return None;
    }
    let difference = difference(node, request)?;
    Some(format!(
        "another machine is registered as node {} and is still sending heartbeats \
         ({difference}); give each machine a unique id with --node-id",
        node.id
    ))
}

/// Describes how the registering machine differs from the registered one, or returns `None` if they
/// may be the same machine. The boot id, the GPUs and the IP address are compared. At least two
/// must differ and none may match, because a reboot, a GPU repair or a new DHCP lease changes one
/// of them on the same machine.
fn difference(node: &Node, request: &RegisterNodeRequest) -> Option<String> {
    let inventory = node.inventory();
    let before = inventory.metadata.unwrap_or_default();
    let now = request.metadata.clone().unwrap_or_default();
    let identifiers = [
        ("boot id", before.boot_id, now.boot_id),
        ("GPUs", gpus(&inventory.gpus), gpus(&request.gpus)),
        ("address", before.internal_ip, now.internal_ip),
    ];
    let known = identifiers.iter().filter(|(_, before, now)| !before.is_empty() && !now.is_empty());
    let (same, other): (Vec<_>, Vec<_>) = known.partition(|(_, before, now)| before == now);
    (same.is_empty() && other.len() > 1).then(|| {
        let differences = other.iter().map(|(sign, before, now)| {
            format!("{sign} {before} on the registered machine, {now} on this one")
        });
        differences.collect::<Vec<_>>().join("; ")
    })
}

/// Returns the lowest GPU UUID, which is enough to distinguish two sets of GPUs.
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

    #[tokio::test(flavor = "current_thread")]
    async fn second_machine_cannot_register_with_the_id_of_a_node_that_is_still_sending_heartbeats()
    {
        let group = TestGroup::new();
        let (store, _) = group.leading(1);
        let register =
            RegisterNode { request: Some(request("b1", "g1", "10.0.0.1")), ..Default::default() };
        propose(&store, Kind::RegisterNode(register), &Author::caller("agent")).unwrap();
        let fleet = store.view().fleet;
        let liveness = Liveness::default();
        let now_ms = store.log_time_ms();
        let refused = |request: &RegisterNodeRequest, at_ms| {
            refusal(&fleet, &liveness, fleet.node("gpu-node").unwrap(), request, at_ms).is_some()
        };
        let other = request("b2", "g2", "10.0.0.2");
        assert!(refused(&other, now_ms), "the first machine has just registered");
        liveness.record_heartbeat(fleet.node("gpu-node").unwrap().number, now_ms, None, 1_000);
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
        assert!(
            !refused(&other, now_ms + 3_600_000),
            "the first machine's heartbeats have stopped"
        );
        liveness.open_session(now_ms + 3_600_000);
        assert!(refused(&other, now_ms + 3_601_000), "a new leader has missed the heartbeats");
        assert!(!refused(&other, now_ms + 7_200_000));
    }
}
