use std::{
    fs, io,
    ops::RangeInclusive,
    path::{Path, PathBuf, absolute},
};

use navarch_cluster::{TlsFiles, init_tls};
use navarch_config::{ProviderType, Yaml};
use navarch_provider::join_key::{self, JoinKey};
use serde::{Deserialize, Serialize};

use crate::failure::Failure;

/// Allowed numbers of replicas. An even number tolerates no more failures than the odd number below
/// it.
const REPLICAS: RangeInclusive<u16> = 1..=9;

/// Offset of the fake cloud's port from the first API port.
const CLOUD_OFFSET: u16 = 50;

/// Offset of a replica's peer port from its API port.
const PEER_OFFSET: u16 = 100;

/// Start of Linux's ephemeral port range (`ip_local_port_range`). An outgoing connection could take
/// a peer port in that range while its replica is down, which would prevent the restart.
const FIRST_EPHEMERAL_PORT: u16 = 32_768;

/// Offset subtracted from the API port if the peer port would otherwise be in the ephemeral range.
const PEER_OFFSET_DOWN: u16 = 30_000;

/// Highest `--port` value for which all derived ports are valid.
const LAST_PORT: u16 = u16::MAX - CLOUD_OFFSET - *REPLICAS.end();

/// A dev group listens on loopback only.
const HOST: &str = "127.0.0.1";

/// File that records the layout of the group in a data directory.
const LAYOUT_FILE: &str = "dev.json";

/// The processes, ports and files of a local group.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Plan {
    /// Root directory for all of the group's files.
    pub(super) directory: PathBuf,
    pub(super) replicas: Vec<ReplicaPlan>,
    /// Whether the group runs a fake cloud.
    pub(super) has_cloud: bool,
    pub(super) cloud_port: u16,
    /// Extra command-line arguments for the fake cloud.
    pub(super) cloud_arguments: Vec<String>,
    /// TLS files for the peer port. Without them, peers are not authenticated.
    pub(super) certificates: Option<TlsFiles>,
}

/// The name, ports and data directory of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReplicaPlan {
    /// Replica name, such as `r1`.
    pub(super) name: String,
    /// API port for clients.
    pub(super) port: u16,
    /// Port for traffic between replicas.
    pub(super) peer_port: u16,
    pub(super) data_dir: PathBuf,
}

/// The replica count and ports of a data directory's group. They cannot change, because the Raft
/// log contains the addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Layout {
    replicas: u16,
    port: u16,
    /// The first peer port, or 0 if the file was written by a version that did not record it.
    #[serde(default)]
    peer_port: u16,
}

impl Plan {
    /// Plans a group of `count` replicas whose API ports start at `port` and whose files are in
    /// `directory`.
    pub(super) fn new(directory: &Path, count: u16, port: u16) -> Result<Self, Failure> {
        if !REPLICAS.contains(&count) {
            let (least, most) = (REPLICAS.start(), REPLICAS.end());
            return Err(Failure::usage(format!(
                "--replicas {count}: must be from {least} to {most}"
            )));
        }
        if !(1..=LAST_PORT).contains(&port) {
            return Err(Failure::usage(format!(
                "--port {port}: must be from 1 to {LAST_PORT}, because ports up to \
                 {CLOUD_OFFSET} higher are also used"
            )));
        }
        let directory = absolute(directory).map_err(|error| {
            Failure::usage(format!("--data-dir {}: {error}", directory.display()))
        })?;
        let first_peer_port = first_peer_port(port);
        let replicas = (0..count).map(|index| {
            let name = format!("r{}", index + 1);
            ReplicaPlan {
                port: port + index,
                peer_port: first_peer_port + index,
                data_dir: directory.join(&name),
                name,
            }
        });
        Ok(Self {
            replicas: replicas.collect(),
            has_cloud: true,
            cloud_port: port + CLOUD_OFFSET,
            cloud_arguments: Vec::new(),
            certificates: None,
            directory,
        })
    }

    /// Returns the plan of the group that was started in `directory`.
    pub(super) fn recorded(directory: &Path) -> Result<Self, Failure> {
        let layout = fs::read(directory.join(LAYOUT_FILE))
            .ok()
            .and_then(|bytes| serde_json::from_slice::<Layout>(&bytes).ok());
        let layout = layout.ok_or_else(|| {
            Failure::usage(format!("{} is not a `navarch dev` data directory", directory.display()))
                .help(
                    "run this in the directory in which you started `navarch dev`, or pass its \
                     --data-dir",
                )
        })?;
        Self::new(directory, layout.replicas, layout.port)
    }

    /// Returns every port that the group needs, with a description of its purpose.
    pub(super) fn ports(&self) -> Vec<(u16, String)> {
        let mut ports: Vec<_> = self
            .replicas
            .iter()
            .flat_map(|replica| {
                let peers = format!("the peer listener of replica {}", replica.name);
                [(replica.port, format!("replica {}", replica.name)), (replica.peer_port, peers)]
            })
            .collect();
        if self.has_cloud {
            ports.push((self.cloud_port, "the fake cloud".to_owned()));
        }
        ports
    }

    /// Returns the replicas' API addresses, comma-separated.
    pub(super) fn servers(&self) -> String {
        let servers: Vec<_> = self.replicas.iter().map(ReplicaPlan::address).collect();
        servers.join(",")
    }

    /// Returns the fake cloud's listen address.
    pub(super) fn cloud_address(&self) -> String {
        format!("{HOST}:{}", self.cloud_port)
    }

    /// Returns the path of the fake cloud's ledger, the file that records every request and its
    /// effect.
    pub(super) fn ledger(&self) -> PathBuf {
        self.directory.join("fake-cloud.jsonl")
    }

    /// Returns the path of the named process's log.
    pub(super) fn log(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.log"))
    }

    /// Returns the path of a replica's configuration file.
    pub(super) fn config_file(&self, replica: &ReplicaPlan) -> PathBuf {
        self.directory.join(format!("{}.yaml", replica.name))
    }

    /// Builds a replica's configuration from `base`, using this plan's addresses and pointing every
    /// provider of type `fake` at the fake cloud. Relative paths in `base` are resolved against
    /// `folder`.
    pub(super) fn configuration(&self, replica: &ReplicaPlan, base: &Yaml, folder: &Path) -> Yaml {
        let mut yaml = base.clone();
        let server = yaml.map_mut("server");
        server.set("address", Yaml::text(replica.address()));
        server.set("external_address", Yaml::text(replica.address()));
        // The configuration's TLS certificates were issued for another host, so they are not used.
        server.remove("tls");
        anchor(server, "health_policy", folder);
        if matches!(server.get("backup"), Some(Yaml::Map(_))) {
            // A dev group must not write to the production backup destination.
            let backup = server.map_mut("backup");
            backup.remove("directory");
            backup.remove("command");
        }
        let before = yaml.get("cluster").cloned();
        yaml.set("cluster", self.cluster(replica));
        // The user's `cluster` settings are kept if they do not depend on the host.
        for key in ["timings", "snapshot_every"] {
            if let Some(value) = before.as_ref().and_then(|cluster| cluster.get(key)) {
                yaml.map_mut("cluster").set(key, value.clone());
            }
        }
        let url = format!("http://{}", self.cloud_address());
        yaml.serve_fake_providers(|_| Some(url.clone()));
        for (_, provider) in yaml.map_mut("providers").entries_mut() {
            anchor(provider, "ca_file", folder);
        }
        yaml
    }

    /// Returns fake cloud arguments with the name and GPU count of the first provider of type
    /// `fake`.
    pub(super) fn cloud_of(base: &Yaml) -> Vec<String> {
        let Some(Yaml::Map(providers)) = base.get("providers") else {
            return Vec::new();
        };
        let fake = Yaml::text(ProviderType::Fake.name());
        let Some((name, provider)) =
            providers.iter().find(|(_, provider)| provider.get("type") == Some(&fake))
        else {
            return Vec::new();
        };
        let mut arguments = vec!["--provider".to_owned(), name.clone()];
        if let Some(Yaml::Scalar(count)) = provider.get("gpu_count") {
            arguments.extend(["--gpu-count".to_owned(), count.clone()]);
        }
        arguments
    }

    /// Generates the join key and the peer certificates. Without the certificates, any local user
    /// could impersonate a replica.
    pub(super) fn make_certificates(&mut self) -> Result<(), Failure> {
        let made = init_tls(&self.directory.join("tls"), &[HOST.to_owned()]);
        let made = made.map_err(|error| {
            let directory = self.directory.display();
            Failure::refused(format!("cannot create certificates in {directory}: {error}"))
        })?;
        JoinKey::make(&self.join_key()).map_err(|error| {
            Failure::refused(format!("cannot create {}: {error}", self.join_key().display()))
        })?;
        self.certificates = made.replicas.into_iter().next().map(|(_, files)| files);
        Ok(())
    }

    fn join_key(&self) -> PathBuf {
        self.directory.join("tls").join(join_key::FILE)
    }

    fn cluster(&self, replica: &ReplicaPlan) -> Yaml {
        let initial = self.replicas.iter().map(|replica| {
            Yaml::map([
                ("name", Yaml::text(&replica.name)),
                ("address", Yaml::text(replica.peer_address())),
            ])
        });
        let mut cluster = Yaml::map([
            ("replica", Yaml::text(&replica.name)),
            ("data_dir", Yaml::text(replica.data_dir.to_string_lossy())),
            ("peer_address", Yaml::text(replica.peer_address())),
            ("initial_replicas", Yaml::List(initial.collect())),
        ]);
        if let Some(TlsFiles { ca, certificate, key }) = &self.certificates {
            let path = |path: &Path| Yaml::text(path.to_string_lossy());
            let files = [("ca", path(ca)), ("cert", path(certificate)), ("key", path(key))];
            cluster.set("tls", Yaml::map(files));
            cluster.set("join_key", path(&self.join_key()));
        }
        cluster
    }

    /// Initializes the data directory, or checks that its recorded layout matches this plan.
    /// Returns whether an earlier run had initialized it.
    pub(super) fn claim_directory(&self) -> Result<bool, Failure> {
        let path = self.directory.join(LAYOUT_FILE);
        let layout = Layout {
            replicas: u16::try_from(self.replicas.len()).unwrap_or(u16::MAX),
            port: self.replicas.first().map_or(0, |replica| replica.port),
            peer_port: self.replicas.first().map_or(0, |replica| replica.peer_port),
        };
        let failed = |error: String| {
            let message = format!("cannot use {}: {error}", self.directory.display());
            Failure::refused(message).help("choose another directory with --data-dir")
        };
        match fs::read(&path) {
            Ok(bytes) => {
                let found: Layout = serde_json::from_slice(&bytes)
                    .map_err(|error| failed(format!("{LAYOUT_FILE} is damaged: {error}")))?;
                if found == layout {
                    return Ok(true);
                }
                Err(self.layout_mismatch(found, layout))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let text = serde_json::json!(layout).to_string();
                fs::create_dir_all(&self.directory).map_err(|error| failed(error.to_string()))?;
                fs::write(&path, text).map_err(|error| failed(error.to_string()))?;
                Ok(false)
            }
            Err(error) => Err(failed(error.to_string())),
        }
    }

    fn layout_mismatch(&self, found: Layout, wanted: Layout) -> Failure {
        let Layout { replicas, port, .. } = found;
        let directory = self.directory.display();
        if (Layout { peer_port: wanted.peer_port, ..found }) == wanted {
            let message = format!(
                "{directory} contains a replica group from an earlier version that uses different \
                     peer ports"
            );
            return Failure::usage(message)
                .help(format!("choose another --data-dir, or remove {directory} to start over"));
        }
        Failure::usage(format!(
            "{directory} contains a group of {replicas} replicas on port {port}, which cannot be \
             changed"
        ))
        .help(format!(
            "start the group with --replicas {replicas} --port {port}, choose another \
             --data-dir, or remove {directory} to start over"
        ))
    }
}

impl ReplicaPlan {
    /// Returns the replica's API address.
    pub(super) fn address(&self) -> String {
        format!("{HOST}:{}", self.port)
    }

    /// Returns the replica's peer address.
    pub(super) fn peer_address(&self) -> String {
        format!("{HOST}:{}", self.peer_port)
    }
}

/// Returns the first peer port for a group whose first API port is `port`, avoiding the ephemeral
/// range where possible.
fn first_peer_port(port: u16) -> u16 {
    let above = port.saturating_add(PEER_OFFSET);
    if above.saturating_add(*REPLICAS.end()) <= FIRST_EPHEMERAL_PORT {
        above
    } else {
        port - PEER_OFFSET_DOWN
    }
}

/// Resolves the path under `key` against `folder`.
fn anchor(yaml: &mut Yaml, key: &str, folder: &Path) {
    let Some(Yaml::Scalar(written)) = yaml.get(key) else {
        return;
    };
    let path: String = serde_json::from_str(written).unwrap_or_else(|_| written.clone());
    if !path.is_empty() {
        yaml.set(key, Yaml::text(folder.join(path).to_string_lossy()));
    }
}
