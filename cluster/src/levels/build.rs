use std::fmt;

use navarch_proto::peer;

use crate::replica_id::ReplicaId;

/// The release assumed for a replica that does not report its version. That release supports only
/// feature level 0.
const UNREPORTED_RELEASE: &str = "0.1.0";

/// The version and supported feature levels of a replica's binary.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Build {
    /// The release version.
    pub version: String,
    /// The lowest feature level that the build supports.
    pub lowest_level: u32,
    /// The highest feature level that the build supports.
    pub highest_level: u32,
    /// When the replica started running this build, in milliseconds since the Unix epoch. It is 0
    /// if the replica started with a new data directory.
    pub since_ms: u64,
}

/// The result of querying one replica for its build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaBuild {
    /// The replica's ID.
    pub id: ReplicaId,
    /// The replica's name.
    pub name: String,
    /// The reported build, or the reason why the query failed.
    pub build: Result<Build, String>,
}

impl Build {
    /// Returns whether both are the same release with the same feature levels.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        self.version == other.version && self.highest_level == other.highest_level
    }
}

impl fmt::Display for Build {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "build {}", self.version)
    }
}

pub(crate) fn encode_build(build: &Build) -> peer::Build {
    peer::Build {
        version: build.version.clone(),
        lowest_level: build.lowest_level,
        highest_level: build.highest_level,
        since_ms: build.since_ms,
    }
}

pub(crate) fn decode_build(build: Option<peer::Build>) -> Build {
    match build {
        Some(peer::Build { version, lowest_level, highest_level, since_ms }) => {
            Build { version, lowest_level, highest_level, since_ms }
        }
        None => Build { version: UNREPORTED_RELEASE.to_owned(), ..Build::default() },
    }
}
