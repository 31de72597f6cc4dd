use std::{hint::black_box, time::Duration};

use clap::Args;
use navarch_api::is_node_secret;
use navarch_host::{Clock, FakeClock};
use navarch_proto::{
    api::RegisterNodeRequest,
    fleet::{RegisterNode, SetLevel, proposal::Kind},
};
use navarch_store::{Author, FleetStore};
use serde_json::json;

use super::controllers::fleet::{local_store, propose};
use crate::{duration, failure::Failure, invocation::Invocation, output::Format};

/// `navarch bench credentials`
#[derive(Clone, Debug, Args)]
pub(crate) struct CredentialsArguments {
    /// Number of nodes, each with its own secret
    #[arg(long, default_value_t = 130_000, value_parser = super::count)]
    nodes: usize,
    /// Duration of the benchmark
    #[arg(long, default_value = "5s", value_parser = duration::parse_positive)]
    duration: Duration,
}

impl CredentialsArguments {
    /// Runs the benchmark on an in-process fleet, without a control plane.
    pub(crate) fn run(&self, invocation: &mut Invocation) -> Result<(), Failure> {
        let refused = |why: String| Failure::refused(format!("cannot build the fleet: {why}"));
        let fleet_clock = Clock::fake(FakeClock::settling(1_750_000_000_000, 1));
        let (store, _) = local_store(&fleet_clock).map_err(refused)?;
        let tokens = register(&store, self.nodes).map_err(refused)?;
        let (fleet, clock) = (store.view().fleet, &invocation.clock);
        let (begun, mut checks) = (clock.now(), 0_u64);
        while clock.now().since(begun) < self.duration {
            for token in &tokens {
                if !is_node_secret(black_box(token), &fleet) {
                    return Err(Failure::refused("a valid node secret was rejected"));
                }
            }
            checks += tokens.len() as u64;
        }
        let ns = clock.now().since(begun).as_secs_f64() * 1e9 / checks as f64;
        match invocation.printer.format() {
            Format::Json | Format::Yaml => invocation.printer.value(
                &json!({ "operation": "credentials", "nodes": self.nodes, "ns_a_check": ns.round() }),
            ),
            Format::Table | Format::Wide | Format::Name => invocation.printer.line(&format!(
                "{ns:.0} ns per secret verification with {} nodes",
                self.nodes
            )),
        }
    }
}

/// Registers `nodes` nodes and returns their agents' tokens.
fn register(store: &FleetStore, nodes: usize) -> Result<Vec<String>, String> {
    let author = Author::caller("operator");
    propose(store, Kind::SetLevel(SetLevel { level: 1 }), &author)?;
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
