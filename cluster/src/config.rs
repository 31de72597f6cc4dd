use std::{collections::BTreeSet, net::IpAddr, path::PathBuf, time::Duration};

use crate::{
    log_store::{ENTRY_BYTES_MAX, MemoryDisk},
    replica_error::StartError,
    tls::TlsFiles,
};

/// The maximum number of initial replicas. Higher IDs are reserved for replicas added later.
pub const MAX_INITIAL_REPLICAS: usize = 9;

/// The minimum snapshot transfer timeout. With less, the receiver could not install a large snapshot.
const MIN_SNAPSHOT_TRANSFER: Duration = Duration::from_secs(30);

/// The startup configuration of one replica. The configuration is local and is not replicated.
#[derive(Clone, Debug)]
pub struct ReplicaConfig {
    /// The operator's name for this replica, unique in its group.
    pub name: String,
    /// The version of this replica's binary, as reported to other replicas.
    pub version: String,
    /// The directory for the log, snapshots and identity file. Replicas must not share a directory.
    pub data_dir: PathBuf,
    /// The listen address of the peer port, as `HOST:PORT`.
    pub listen: String,
    /// The peer address that other replicas connect to, as `HOST:PORT`.
    pub advertised: String,
    /// The address that clients connect to, as `HOST:PORT`.
    pub public_address: String,
    /// The replicas that form the group, including this one. If the list is empty, this replica
    /// waits to be added to an existing group.
    pub initial_replicas: Vec<InitialReplica>,
    /// Whether this replica bootstraps the Raft group. If no replica sets this flag, the replica
    /// whose name sorts first bootstraps the group.
    pub bootstrap: bool,
    /// Whether a replica that has lost its data directory is replaced without an operator. Both the
    /// leader and that replica must set this.
    pub auto_rejoin: bool,
    /// Timeouts and intervals.
    pub timings: Timings,
    /// Certificate files for mutual TLS. Without them, every address must be a loopback address.
    pub tls: Option<TlsFiles>,
    /// The storage backend for the Raft log.
    pub storage: StorageKind,
    /// Limits on queue, batch and message sizes.
    pub limits: Limits,
}

impl ReplicaConfig {
    /// The folder of a data directory that has the backups, if there is no place for them outside
    /// it. A data directory with nothing else is empty.
    pub const BACKUPS_FOLDER: &str = "backups";

    /// Returns the configuration of a replica that waits to be added to a group, with sled storage,
    /// default timings and limits, and no TLS.
    pub fn new(
        name: impl Into<String>,
        data_dir: impl Into<PathBuf>,
        address: impl Into<String>,
    ) -> Self {
        let address = address.into();
        Self {
            name: name.into(),
            version: String::new(),
            data_dir: data_dir.into(),
            listen: address.clone(),
            advertised: address,
            public_address: String::new(),
            initial_replicas: Vec::new(),
            bootstrap: false,
            auto_rejoin: false,
            timings: Timings::default(),
            tls: None,
            storage: StorageKind::Sled,
            limits: Limits::default(),
        }
    }

    /// Validates the configuration. A bootstrapping replica without initial replicas becomes the
    /// only initial replica.
    pub(crate) fn validated(mut self) -> Result<Self, StartError> {
        if self.bootstrap && self.initial_replicas.is_empty() {
            self.initial_replicas
                .push(InitialReplica { name: self.name.clone(), address: self.advertised.clone() });
        }
        self.check_names()?;
        self.check_addresses()?;
        let limit = self.limits.proposal_bytes;
        if limit > ENTRY_BYTES_MAX {
            return Err(StartError::Config(format!(
                "the proposal size limit of {limit} bytes exceeds the log entry limit of \
                 {ENTRY_BYTES_MAX}; lower it"
            )));
        }
        let transfer = self.timings.snapshot_transfer;
        if transfer < MIN_SNAPSHOT_TRANSFER {
            return Err(StartError::Config(format!(
                "the snapshot transfer timeout of {transfer:?} is below the minimum of \
                 {MIN_SNAPSHOT_TRANSFER:?}; raise it"
            )));
        }
        Ok(self)
    }

    fn check_names(&self) -> Result<(), StartError> {
        let names: BTreeSet<&str> = self.initial_replicas.iter().map(|it| &*it.name).collect();
        let count = self.initial_replicas.len();
        let problem = if self.name.is_empty() {
            "the replica name is empty; set a name".to_owned()
        } else if names.len() != count {
            "two initial replicas have the same name; names must be unique".to_owned()
        } else if count > MAX_INITIAL_REPLICAS {
            format!(
                "{count} initial replicas are configured, but the maximum is \
                 {MAX_INITIAL_REPLICAS}; start with fewer and add the others later"
            )
        } else if count > 0 && !names.contains(&*self.name) {
            format!(
                "the initial replicas {names:?} do not include this replica, {:?}; correct the \
                 list, or omit it to add this replica to a running group",
                self.name
            )
        } else {
            return Ok(());
        };
        Err(StartError::Config(problem))
    }

    fn check_addresses(&self) -> Result<(), StartError> {
        let others = self.initial_replicas.iter();
        let reached: Vec<&str> = others.map(|it| &*it.address).chain([&*self.advertised]).collect();
        for address in &reached {
            if host_of(address).is_none() {
                return Err(StartError::Config(format!(
                    "peer address {address:?} is invalid; use the HOST:PORT that other replicas \
                     connect to"
                )));
            }
        }
        let own = self.initial_replicas.iter().find(|it| it.name == self.name);
        if let Some(own) = own.filter(|own| own.address != self.advertised) {
            return Err(StartError::Config(format!(
                "the initial replicas list address {:?} for replica {:?}, but it advertises \
                 {:?}; make them the same",
                own.address, self.name, self.advertised
            )));
        }
        let exposed = reached.into_iter().chain([&*self.listen]).find(|it| !is_loopback(it));
        match exposed {
            Some(address) if self.tls.is_none() => {
                Err(StartError::PlaintextOffLoopback { address: address.to_owned() })
            }
            Some(_) | None => Ok(()),
        }
    }
}

/// One of the replicas that form a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialReplica {
    /// The replica's name.
    pub name: String,
    /// The replica's peer address, as `HOST:PORT`.
    pub address: String,
}

/// The storage backend for the Raft log.
#[derive(Clone, Debug)]
pub enum StorageKind {
    /// A sled database in the data directory.
    Sled,
    /// An in-memory disk for simulation. The data survives a replica restart, but not the process.
    Memory(MemoryDisk),
}

/// Timeouts and intervals of a replica.
///
/// A silent leader is replaced after `election_max` (its lease) plus a random time in
/// `election_min..election_max`. If its port refuses connections, the random time is skipped. The
/// lease plus `election_min` is more than ten times the p99 append latency, and a lease outlasts four
/// lost heartbeats.
#[derive(Clone, Debug)]
pub struct Timings {
    /// The interval between leader heartbeats.
    pub heartbeat: Duration,
    /// The minimum random delay before a follower starts an election, after the lease has expired.
    pub election_min: Duration,
    /// The maximum random delay before an election. This is also the duration of the leader's
    /// lease.
    pub election_max: Duration,
    /// How long the transfer of a snapshot may make no progress before it starts again. It must be
    /// at least 30 s, because it also covers the installation.
    pub snapshot_transfer: Duration,
    /// How long `bootstrap` waits for all initial replicas to respond before startup fails.
    pub bootstrap_wait: Duration,
    /// The timeout for a short RPC to another replica.
    pub peer_call: Duration,
    /// The timeout for a leadership transfer, for example when the leader shuts down.
    pub hand_over: Duration,
    /// The interval between comparisons of the replicas' states.
    pub state_check: Duration,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(80),
            election_min: Duration::from_millis(200),
            election_max: Duration::from_millis(400),
            snapshot_transfer: Duration::from_secs(60),
            bootstrap_wait: Duration::from_secs(10),
            peer_call: Duration::from_secs(2),
            hand_over: Duration::from_secs(1),
            state_check: Duration::from_secs(60),
        }
    }
}

/// Limits on queue, batch and message sizes.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The number of log entries between snapshots. A snapshot of 130,000 nodes takes about half a
    /// second of one core, and a restart replays this many entries in about a second.
    pub snapshot_every: u64,
    /// The maximum size of a proposal, in bytes.
    pub proposal_bytes: usize,
    /// The maximum number of queued proposals. Further proposals are rejected as overload.
    pub queued_proposals: usize,
    /// The maximum number of proposals in a batch.
    pub proposal_batch: usize,
    /// The maximum number of proposal batches in flight.
    pub proposal_batches: usize,
    /// How long a batch collects proposals while it waits for in-flight batches to finish. Fewer,
    /// larger batches are cheaper. If the disk or network needs longer than this per batch, several
    /// batches run concurrently.
    pub proposal_linger: Duration,
    /// The maximum number of forwarded calls in flight to a leader, or from one follower.
    pub relayed_calls: usize,
    /// The maximum number of linearizable reads that wait for a quorum to confirm the leader.
    pub queued_reads: usize,
    /// Caps the feature level that this replica supports. Set it below the binary's level to
    /// emulate an earlier release when testing an upgrade.
    pub feature_level: u32,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            snapshot_every: 200_000,
            proposal_bytes: 6 << 20,
            queued_proposals: 8_192,
            proposal_batch: 512,
            proposal_batches: 8,
            proposal_linger: Duration::from_millis(10),
            relayed_calls: 8_192,
            queued_reads: 16_384,
            feature_level: u32::MAX,
        }
    }
}

/// Returns the host of `HOST:PORT`, without the brackets of an IPv6 address.
pub(crate) fn host_of(address: &str) -> Option<&str> {
    let (host, port) = address.rsplit_once(':')?;
    port.parse::<u16>().ok()?;
    let host = host.strip_circumfix('[', ']').unwrap_or(host);
    (!host.is_empty()).then_some(host)
}

/// Returns whether `address` (`HOST:PORT`) is a loopback address.
pub(crate) fn is_loopback(address: &str) -> bool {
    match host_of(address) {
        Some("localhost") => true,
        Some(host) => host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn is_loopback_is_true_only_for_a_loopback_host_with_a_valid_port() {
        for (address, expected) in [
            ("127.0.0.1:7000", true),
            ("127.9.8.7:7000", true),
            ("[::1]:7000", true),
            ("localhost:7000", true),
            ("0.0.0.0:7000", false),
            (":7000", false),
            ("[::]:7000", false),
            ("10.0.0.1:7000", false),
            ("localhost.example.com:7000", false),
            ("127.0.0.1", false),
            ("127.0.0.1:x", false),
        ] {
            assert_eq!(is_loopback(address), expected, "{address}");
        }
    }
}
