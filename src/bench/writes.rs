use std::{collections::BTreeMap, process, time::Duration};

use navarch_client::rpc::RegisterNode;
use navarch_proto::api;
use prost::Message as _;

use super::{error::Error, load::Load, report::Outcome, target::Target};

/// Size of each write, in bytes.
const SIZE: usize = 256;

/// A benchmark of durable, replicated writes.
#[derive(Debug)]
pub struct Writes {
    /// Number of concurrent closed-loop clients.
    pub clients: usize,
    /// Duration of the benchmark.
    pub duration: Duration,
    /// HTTP/2 connections to each replica, or `None` for the default.
    pub connections: Option<usize>,
}

impl Writes {
    /// Runs the benchmark.
    pub async fn run(self, target: &Target) -> Result<Outcome, Error> {
        let load = Load::new(target, self.clients, self.connections)?;
        // IDs are unique per run, because re-registering existing nodes would measure a different
        // code path.
        let run = format!("{:x}-{:x}", target.clock.wall_ms(), process::id());
        let took = load
            .closed_loops::<RegisterNode>(self.clients, self.duration, move |worker, count| {
                registration(format!("bench-{run}-{worker}-{count}"))
            })
            .await;
        let report = load.measure().report("writes", self.clients, took);
        Ok(load.outcome(report))
    }
}

/// Builds a registration request that is padded to about [`SIZE`] bytes.
fn registration(node_id: String) -> api::RegisterNodeRequest {
    let mut request = api::RegisterNodeRequest {
        node_id,
        provider: crate::PROVIDER.to_owned(),
        region: "bench-1".to_owned(),
        zone: "bench-1a".to_owned(),
        instance_type: "bench".to_owned(),
        gpus: Vec::new(),
        metadata: Some(api::NodeMetadata {
            hostname: "bench".to_owned(),
            labels: BTreeMap::from([("padding".to_owned(), String::new())]),
            ..Default::default()
        }),
        ..api::RegisterNodeRequest::default()
    };
    // Pad the request to `SIZE` with a label. Two bytes are reserved, because the padding adds one
    // byte each to the protobuf length prefixes of the label and the metadata.
    let missing = SIZE.saturating_sub(request.encoded_len() + 2);
    if let Some(metadata) = &mut request.metadata {
        metadata.labels.insert("padding".to_owned(), "x".repeat(missing));
    }
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn benchmark_write_is_about_256_bytes() {
        for id in ["bench-0-0-0", "bench-19a3b4c5d6e-1a2b-255-100000"] {
            let size = registration(id.to_owned()).encoded_len();
            assert!((SIZE - 3..=SIZE + 3).contains(&size), "{id}: {size}");
        }
    }
}
