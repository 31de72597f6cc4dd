use std::fmt;

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

const PREFIX: &str = "navarch-";
const SUFFIX: &str = ".snapshot";
/// What a file is called until it is whole.
const TEMPORARY: &str = ".tmp";
const TIME: &str = "%Y%m%dT%H%M%SZ";
/// Letters of the cluster's id in a name.
const CLUSTER_LETTERS: usize = 8;

/// Whose backups these are. Several replicas may share a directory, and so may several clusters whose replicas have the same
/// names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    /// The replica's name.
    pub replica: String,
    /// The beginning of the cluster's id.
    cluster: String,
}

impl Owner {
    pub fn new(replica: &str, cluster_id: &str) -> Self {
        let letters = cluster_id.chars().filter(char::is_ascii_alphanumeric).take(CLUSTER_LETTERS);
        Self { replica: replica.to_owned(), cluster: letters.collect() }
    }

    /// Whether both belong to one cluster.
    pub(crate) fn is_of_cluster(&self, other: &Self) -> bool {
        self.cluster == other.cluster
    }
}

/// The name of a backup's file, such as `navarch-20261218T050000Z-r1-3f2a9c1b.snapshot`. Names of one cluster sort by time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupName {
    /// When it was taken, in whole seconds since the Unix epoch.
    second: i64,
    /// By whom.
    pub(crate) owner: Owner,
}

impl BackupName {
    pub fn new(taken_ms: u64, owner: Owner) -> Self {
        Self { second: i64::try_from(taken_ms / 1_000).unwrap_or(i64::MAX), owner }
    }

    /// Reads a finished file's name; none: the file is none of ours.
    pub(crate) fn parse(file_name: &str) -> Option<Self> {
        let (time, owner) =
            file_name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?.split_once('-')?;
        let (replica, cluster) = owner.rsplit_once('-')?;
        let time = DateTime::strptime(TIME, time).ok()?;
        let time = TimeZone::UTC.to_timestamp(time).ok()?;
        let owner = Owner { replica: replica.to_owned(), cluster: cluster.to_owned() };
        let name = Self { second: time.as_second(), owner };
        // What is not written exactly as it would be here was named by somebody else.
        (name.to_string() == file_name).then_some(name)
    }

    /// Reads the name of a file that is not whole yet, or never will be.
    pub(crate) fn parse_temporary(file_name: &str) -> Option<Self> {
        Self::parse(file_name.strip_suffix(TEMPORARY)?)
    }

    /// The name until the file is whole.
    pub(crate) fn temporary(&self) -> String {
        format!("{self}{TEMPORARY}")
    }

    /// When it was taken, to the second.
    pub(crate) fn taken_ms(&self) -> u64 {
        u64::try_from(self.second).unwrap_or_default().saturating_mul(1_000)
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp::from_second(self.second).unwrap_or(Timestamp::MAX);
        let Owner { replica, cluster } = &self.owner;
        write!(formatter, "{PREFIX}{}-{replica}-{cluster}{SUFFIX}", time.strftime(TIME))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it an operator could not tell when a file is from, or files would not sort by time.
    #[test]
    fn names_tell_time_replica_and_cluster() {
        let owner = Owner::new("eu-1.r1", "3f2a9c1b-77aa-4bcd-9f00-000000000000");
        let name = BackupName::new(1_797_570_000_999, owner.clone());
        let text = name.to_string();
        assert_eq!(text, "navarch-20261218T050000Z-eu-1.r1-3f2a9c1b.snapshot");
        assert_eq!(BackupName::parse(&text), Some(name.clone()));
        assert_eq!(BackupName::parse_temporary(&name.temporary()), Some(name.clone()));
        assert_eq!(name.taken_ms(), 1_797_570_000_000);
        let later = BackupName::new(1_797_570_001_000, owner);
        assert!(later > name && later.to_string() > text);
    }

    /// Without it somebody else's file could be taken for an old backup, and removed.
    #[test]
    fn other_files_are_none_of_ours() {
        for text in [
            "fleet.snapshot",
            "navarch-20261218T050000Z-r1-3f2a9c1b.snapshot.tmp",
            "navarch-20261218T050000Z-r1-3f2a9c1b.snapshot.gz",
            "navarch-20261318T050000Z-r1-3f2a9c1b.snapshot",
            "navarch-2026-12-18T05:00:00Z-r1-3f2a9c1b.snapshot",
            "navarch-20261218T050000Z-r1.snapshot",
            "my-navarch-20261218T050000Z-r1-3f2a9c1b.snapshot",
            "",
        ] {
            assert_eq!(BackupName::parse(text), None, "{text}");
        }
        assert_eq!(BackupName::parse_temporary("navarch-20261218T050000Z-r1-3f.snapshot"), None);
    }
}
