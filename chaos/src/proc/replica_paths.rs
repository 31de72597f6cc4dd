use std::path::{Path, PathBuf};

/// A replica's network addresses and file paths.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaPaths {
    /// The replica name, such as `r1`.
    pub name: String,
    /// The listen address for clients, as `host:port`.
    pub address: String,
    /// The listen address for peers, as `host:port`.
    pub peer_address: String,
    /// The address advertised to clients: the listen address, or that of its proxy.
    pub reach: String,
    /// The address advertised to peers.
    pub peer_reach: String,
    /// The directory for the Raft log and snapshots.
    pub data_dir: PathBuf,
    /// The replica's configuration file.
    pub config: PathBuf,
    /// The file that receives the replica's stdout and stderr.
    pub log: PathBuf,
}

impl ReplicaPaths {
    /// Returns the addresses and paths for replica `number` under `directory`.
    pub(super) fn new(directory: &Path, number: usize, port: u16, peer_port: u16) -> Self {
        let name = format!("r{number}");
        let (address, peer_address) = (local(port), local(peer_port));
        Self {
            reach: address.clone(),
            peer_reach: peer_address.clone(),
            address,
            peer_address,
            data_dir: directory.join(&name),
            config: directory.join(format!("{name}.yaml")),
            log: directory.join(format!("{name}.log")),
            name,
        }
    }

    /// Advertises the given proxy ports instead of the listen ports.
    pub(super) fn behind(self, port: u16, peer_port: u16) -> Self {
        Self { reach: local(port), peer_reach: local(peer_port), ..self }
    }
}

fn local(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// Quotes `text` for YAML. A JSON string is a valid YAML double-quoted scalar.
pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
