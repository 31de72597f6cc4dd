use std::{hint::black_box, time::Duration};

use navarch_api::is_node_secret;
use navarch_host::{Clock, FakeClock};
use navarch_proto::{
    api::RegisterNodeRequest,
    fleet::{RegisterNode, proposal::Kind},
};
use navarch_store::{Author, FleetStore};

use super::{
    controllers::fleet::{local_store, propose},
    error::Error,
};

/// Verifies the secrets of `nodes` nodes for `duration`, and returns the mean time of one
/// verification in nanoseconds.
pub fn verification_ns(nodes: usize, duration: Duration, clock: &Clock) -> Result<f64, Error> {
    let refused = |why: String| Error::failed(format!("cannot build the fleet: {why}"));
    let fleet_clock = Clock::fake(FakeClock::settling(1_750_000_000_000, 1));
    let (store, _) = local_store(&fleet_clock).map_err(refused)?;
    let tokens = register(&store, nodes).map_err(refused)?;
    let fleet = store.view().fleet;
    let (begun, mut checks) = (clock.now(), 0_u64);
    while clock.now().since(begun) < duration {
        for token in &tokens {
            if !is_node_secret(black_box(token), &fleet) {
                return Err(Error::failed("a valid node secret was rejected"));
            }
        }
        checks += tokens.len() as u64;
    }
    Ok(clock.now().since(begun).as_secs_f64() * 1e9 / checks as f64)
}

/// Registers `nodes` nodes and returns their agents' tokens.
fn register(store: &FleetStore, nodes: usize) -> Result<Vec<String>, String> {
    let author = Author::caller("operator");
    let add = |number: usize| {
        let node_id = format!("gpu-{number:07}");
        let secret = blake3::hash(node_id.as_bytes()).to_hex();
        let token = format!("nvn_{secret}_gpu%2D{number:07}");
        let request = RegisterNodeRequest {
            node_id,
            secret_hash: blake3::hash(secret.as_bytes()).as_bytes().to_vec(),
            ..RegisterNodeRequest::default()
        };
        let register = RegisterNode { request: Some(request), ..RegisterNode::default() };
        propose(store, Kind::RegisterNode(register), &author).map(|_| token)
    };
    (0..nodes).map(add).collect()
}
