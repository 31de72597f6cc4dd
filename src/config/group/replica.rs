use std::{
    ops::RangeInclusive,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::{
    key::{
        block::keys,
        declaration::Key,
        field::Field,
        types::{flag, require, required_text, text, whole},
    },
    syntax::{
        address::{Address, Reach, check_url, reach},
        section::Section,
        values::Zero,
    },
};

/// Maximum number of initial replicas. More voters would only slow down writes.
const MAX_INITIAL: usize = 9;

/// Allowed range of `cluster.snapshot_every`. Lower values would make a replica snapshot almost
/// constantly, and higher values would make restarts too slow.
const SNAPSHOT_EVERY: RangeInclusive<u32> = 20..=10_000_000;

/// The replica-local settings of a configuration file: `cluster.*`, `server.address`,
/// `server.external_address` and `server.tls`. They are not replicated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaConfig {
    /// This replica's name within its group.
    pub name: String,
    /// Directory for the Raft log and snapshots.
    pub data_dir: PathBuf,
    /// Listen address for clients, as `HOST:PORT` or `:PORT`.
    pub address: String,
    /// Address or URL that agents are configured to connect to.
    pub external_address: String,
    /// Address or URL of this replica that other replicas advertise to clients.
    pub advertise_address: String,
    /// Listen address for other replicas, as `HOST:PORT` or `:PORT`.
    pub peer_address: String,
    /// Address that other replicas connect to, as `HOST:PORT`.
    pub advertise_peer_address: String,
    /// The members of a new group. May be empty.
    pub initial_replicas: Vec<InitialReplica>,
    /// Raft heartbeat and election timings.
    pub timings: Timings,
    /// Minimum number of log entries between snapshots, if configured.
    pub snapshot_every: Option<u64>,
    /// TLS files for the peer port. Without them, the port uses plaintext and must be on loopback.
    pub tls: Option<TlsFiles>,
    /// TLS files for the public port. Without them, the port uses plaintext.
    pub public_tls: Option<CertificateFiles>,
}

impl ReplicaConfig {
    /// Returns whether the API port accepts connections from other machines.
    pub fn listens_beyond_loopback(&self) -> bool {
        !Address::parse(&self.address).is_ok_and(|address| address.is_loopback())
    }

    /// Returns the first address at which other machines are expected to reach this replica. Its
    /// peer address counts only if the API port is not limited to loopback.
    pub fn outward_address(&self) -> Option<&str> {
        let mut addresses = vec![&self.external_address, &self.advertise_address];
        if self.listens_beyond_loopback() {
            addresses.push(&self.advertise_peer_address);
        }
        let is_outward = |address: &&String| reach(&with_host(address)) != Reach::Loopback;
        addresses.into_iter().find(is_outward).map(String::as_str)
    }
}

/// A member of a new group, from `cluster.initial_replicas`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialReplica {
    /// The replica's name.
    pub name: String,
    /// The replica's peer address, as `HOST:PORT`.
    pub address: String,
}

/// Raft heartbeat and election timings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timings {
    /// Interval between the leader's heartbeats.
    pub heartbeat: Duration,
    /// Minimum election timeout.
    pub election_min: Duration,
    /// Maximum election timeout, which is also the duration of the leader's lease.
    pub election_max: Duration,
}

impl Default for Timings {
    /// With the default timings, a failed leader is replaced in about 0.7 s.
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(80),
            election_min: Duration::from_millis(200),
            election_max: Duration::from_millis(400),
        }
    }
}

/// PEM files for mutual TLS between replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// Certificate of the CA that signed every replica's certificate.
    pub ca: PathBuf,
    /// This replica's certificate.
    pub cert: PathBuf,
    /// This replica's private key.
    pub key: PathBuf,
}

/// PEM files for TLS on the public port. Clients authenticate with tokens instead of certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The replica's certificate, followed by any intermediate CA certificates.
    pub cert: PathBuf,
    /// The replica's private key.
    pub key: PathBuf,
}

/// The values of the `cluster` block, as written.
#[derive(Default)]
pub(crate) struct Cluster {
    name: Option<String>,
    data_dir: Option<String>,
    peer_address: String,
    advertise_peer_address: Option<String>,
    advertise_address: Option<String>,
    initial_replicas: Vec<InitialReplica>,
    timings: Timings,
    snapshot_every: Option<u32>,
    tls: Option<PemPaths>,
    pub(crate) auto_rejoin: bool,
    pub(crate) join_key: Option<String>,
}

/// The keys of `server` that configure the API port, as written.
#[derive(Default)]
pub(crate) struct ApiPort {
    pub(crate) address: String,
    pub(crate) external_address: String,
    pub(crate) tls: Option<PemPaths>,
}

#[derive(Default, PartialEq)]
pub(crate) struct PemPaths {
    ca: String,
    cert: String,
    key: String,
}

keys! {
    /// Settings of one replica, which it reads at its start.
    pub(crate) static CLUSTER: Cluster = "cluster" {
        /// The replica's name: 1 to 63 letters, digits, `-`, `_` and `.`. Without the block, it is
        /// `r1`.
        replica: replica_name().optional() => name;
        /// The directory of the Raft log and the snapshots. Default: `navarch-data` in the working
        /// directory.
        data_dir: text().optional() => data_dir;
        /// The listen address for other replicas.
        peer_address: listen_address().default("127.0.0.1:50052".into()) => peer_address;
        /// The address that peers connect to. Default: this replica's entry in `initial_replicas`,
        /// or else `peer_address`.
        advertise_peer_address: reachable_address().optional() => advertise_peer_address;
        /// The address that clients connect to. Default: `server.external_address`.
        advertise_address: endpoint().optional() => advertise_address;
        /// The members of a new group, identical in every file. Omit it on a replica that joins
        /// later.
        initial_replicas: Key::new("list of initial-replica").read(read_initial)
            => initial_replicas;
        /// Whether a replica that has lost its data directory replaces its old member without an
        /// operator. Set it on every replica.
        auto_rejoin: flag().default(false) => auto_rejoin;
        /// Raft timings.
        timings: TIMINGS.nested() => timings;
        /// Log entries between snapshots, or 128 MiB of them. Replicas stagger it by up to 1.8
        /// times. A lower value speeds up restarts, but costs more work. Default: 200000.
        snapshot_every: whole(SNAPSHOT_EVERY).optional() => snapshot_every;
        /// Required unless all peers are on loopback.
        tls: PEER_TLS.optional() => tls;
        /// The file that signs the credentials of launched instances. It must be identical on all
        /// replicas.
        join_key: text().optional() => join_key;
    }

    /// A member of a new group.
    pub(crate) static INITIAL_REPLICA: InitialReplica = "initial-replica" {
        /// The replica's name.
        name: replica_name() => name;
        /// Its peer address.
        address: reachable_address().required("10.0.0.1:50052") => address;
    }

    /// A failover takes `election_max`, plus a random election timeout unless the leader's port
    /// refuses connections.
    pub(crate) static TIMINGS: Timings = "timings".check(check_timings) {
        /// The interval of the leader's heartbeats.
        heartbeat: timing().default(Timings::default().heartbeat) => heartbeat;
        /// The shortest election timeout.
        election_min: timing().default(Timings::default().election_min) => election_min;
        /// The longest election timeout, and the leader's lease.
        election_max: timing().default(Timings::default().election_max) => election_max;
    }

    /// PEM files for mutual TLS between replicas.
    pub(crate) static PEER_TLS: PemPaths = "peer-tls" {
        /// The CA of all replicas' certificates.
        ca: required_text("ca.pem") => ca;
        /// This replica's certificate.
        cert: required_text("r1.pem") => cert;
        /// Its private key.
        key: required_text("r1.key") => key;
    }

    /// PEM files of the API port.
    pub(crate) static SERVER_TLS: PemPaths = "server-tls" {
        /// The certificate, followed by any intermediate certificates.
        cert: required_text("r1.pem") => cert;
        /// Its private key.
        key: required_text("r1-key.pem") => key;
    }
}

/// Derives the omitted addresses, and resolves relative paths against `folder`.
pub(crate) fn resolve(
    file: &Section<'_>,
    cluster: Cluster,
    port: ApiPort,
    folder: &Path,
) -> ReplicaConfig {
    let external = Some(port.external_address).filter(|address| !address.is_empty());
    let external = external.unwrap_or_else(|| port.address.clone());
    let advertised = cluster.advertise_address.unwrap_or_else(|| with_host(&external));
    let name = cluster.name.unwrap_or_else(|| "r1".to_owned());
    let listed = cluster.initial_replicas.iter().find(|replica| replica.name == name);
    let peer = cluster.advertise_peer_address.or_else(|| listed.map(|one| one.address.clone()));
    let path = |text: String| folder.join(text);
    let config = ReplicaConfig {
        advertise_address: with_scheme(advertised, port.tls.is_some()),
        advertise_peer_address: peer.unwrap_or_else(|| with_host(&cluster.peer_address)),
        data_dir: cluster.data_dir.map_or_else(|| PathBuf::from("navarch-data"), path),
        timings: cluster.timings,
        snapshot_every: cluster.snapshot_every.map(u64::from),
        tls: cluster.tls.map(|tls| TlsFiles {
            ca: path(tls.ca),
            cert: path(tls.cert),
            key: path(tls.key),
        }),
        name,
        address: port.address,
        external_address: external,
        peer_address: cluster.peer_address,
        initial_replicas: cluster.initial_replicas,
        public_tls: port
            .tls
            .map(|tls| CertificateFiles { cert: path(tls.cert), key: path(tls.key) }),
    };
    if let Some(cluster) = CLUSTER.open(file, "cluster") {
        check(&cluster, &config);
    }
    config
}

/// Replaces an empty or wildcard host with the loopback address, so that the address can be
/// advertised.
fn with_host(address: &str) -> String {
    match Address::parse(address) {
        Ok(parsed) if parsed.host.is_empty() || parsed.host == "0.0.0.0" => {
            format!("127.0.0.1:{}", parsed.port)
        }
        Ok(parsed) if parsed.host == "::" => format!("[::1]:{}", parsed.port),
        Ok(_) | Err(_) => address.to_owned(),
    }
}

/// Adds `https://` to an advertised address if the port serves TLS, so that clients know to use it.
fn with_scheme(address: String, tls: bool) -> String {
    if tls && !address.contains("://") { format!("https://{address}") } else { address }
}

pub(crate) fn listen_address() -> Field<String> {
    text().valid(|text: &str| Address::parse(text).map(drop))
}

fn reachable_address() -> Field<String> {
    text().valid(|text: &str| {
        let message = format!("`{text}` is not a reachable address: specify a host and a port");
        require(Address::parse(text)?.is_reachable(), message)
    })
}

/// `HOST:PORT`, `:PORT` or an HTTP URL.
pub(crate) fn endpoint() -> Field<String> {
    text().valid(|text: &str| match text.contains("://") {
        true => check_url(text),
        false => Address::parse(text).map(drop),
    })
}

fn replica_name() -> Field<String> {
    required_text("r1").valid(|name: &str| {
        let named = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
        let message = "a replica's name must have 1 to 63 letters, digits, `-`, `_` and `.`";
        require(name.len() <= 63 && name.chars().all(named), message)
    })
}

fn timing() -> Field<Duration> {
    Field::new(
        "duration",
        |section, key| section.duration_ms(key, Zero::Refused).map(Duration::from_millis),
        |time| format!("{}ms", time.as_millis()),
    )
}

fn read_initial(cluster: &Section<'_>, key: &str, replicas: &mut Vec<InitialReplica>) {
    for item in INITIAL_REPLICA.open_list(cluster, key) {
        let unset = InitialReplica { name: String::new(), address: String::new() };
        let InitialReplica { name, address } = INITIAL_REPLICA.read_over(&item, unset);
        if name.is_empty() || address.is_empty() {
            continue;
        }
        if replicas.iter().any(|other| other.name == name) {
            item.problem("name", format!("`{name}` is listed twice"));
        }
        if replicas.iter().any(|other| other.address == address) {
            item.problem("address", format!("`{address}` is listed twice"));
        }
        replicas.push(InitialReplica { name, address });
    }
    if replicas.len() > MAX_INITIAL {
        let count = replicas.len();
        cluster.problem(
            key,
            format!(
                "lists {count} replicas, but at most {MAX_INITIAL} are allowed; 3 or 5 are usual"
            ),
        );
    }
}

fn check_timings(block: &Section<'_>, timings: &mut Timings) {
    if timings.election_min < 2 * timings.heartbeat {
        block.problem("election_min", "must be at least twice `heartbeat`; three times is usual");
    }
    if timings.election_max <= timings.election_min {
        block.problem("election_max", "must be longer than `election_min`; twice as long is usual");
    }
}

fn check(cluster: &Section<'_>, config: &ReplicaConfig) {
    let listed = config.initial_replicas.iter().find(|replica| replica.name == config.name);
    if let Some(listed) = listed.filter(|_| cluster.has("advertise_peer_address"))
        && listed.address != config.advertise_peer_address
    {
        let message = format!(
            "differs from `{}`, the address that `initial_replicas` lists for {}",
            listed.address, listed.name
        );
        cluster.problem("advertise_peer_address", message);
    }
    if cluster.has("tls") {
        return;
    }
    let others =
        config.initial_replicas.iter().map(|replica| ("initial_replicas", &replica.address));
    let local = [
        ("peer_address", &config.peer_address),
        ("advertise_peer_address", &config.advertise_peer_address),
    ];
    let open = local.into_iter().chain(others).find(|(key, address)| {
        let parsed = Address::parse(address);
        cluster.has(key) && parsed.is_ok_and(|address| !address.is_loopback())
    });
    if let Some((key, address)) = open {
        let message = format!(
            "`{address}` is not on loopback, so the peer port needs certificates: add `tls: \
             {{ca, cert, key}}` (`navarch tls init` generates them)"
        );
        cluster.problem(key, message);
    }
}
