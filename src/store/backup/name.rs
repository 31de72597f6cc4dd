use std::fmt;

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};

const PREFIX: &str = "navarch-";
const SUFFIX: &str = ".snapshot";
/// Suffix of a backup file that is still being written.
const TEMPORARY: &str = ".tmp";
const TIME: &str = "%Y%m%dT%H%M%SZ";
/// Number of characters of the cluster ID in a file name.
const CLUSTER_ID_CHARS: usize = 8;

/// The replica and cluster that a backup belongs to. A directory may be shared by several replicas,
/// and by clusters that use the same replica names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    /// The replica's name.
    pub replica: String,
    /// A prefix of the cluster ID.
    cluster: String,
}

impl Owner {
    pub fn new(replica: &str, cluster_id: &str) -> Self {
        let letters = cluster_id.chars().filter(char::is_ascii_alphanumeric).take(CLUSTER_ID_CHARS);
        Self { replica: replica.to_owned(), cluster: letters.collect() }
    }

    /// Returns whether the backup file at `path` belongs to this owner's cluster.
    pub fn has_backup(&self, path: &str) -> bool {
        let name = path.rsplit('/').next().and_then(BackupName::parse);
        name.is_some_and(|name| name.owner.is_of_cluster(self))
    }

    /// Returns whether both owners belong to the same cluster.
    pub(crate) fn is_of_cluster(&self, other: &Self) -> bool {
        self.cluster == other.cluster
    }
}

/// A backup file name, such as `navarch-20261218T050000Z-r1-3f2a9c1b.snapshot`. Names sort by time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupName {
    /// The time of the backup, in whole seconds since the Unix epoch.
    second: i64,
    /// The replica and cluster that took the backup.
    pub(crate) owner: Owner,
}

impl BackupName {
    pub fn new(taken_ms: u64, owner: Owner) -> Self {
        Self { second: i64::try_from(taken_ms / 1_000).unwrap_or(i64::MAX), owner }
    }

    /// Parses the name of a finished backup. Returns `None` for any other file.
    pub(crate) fn parse(file_name: &str) -> Option<Self> {
        let (time, owner) = file_name.strip_circumfix(PREFIX, SUFFIX)?.split_once('-')?;
        let (replica, cluster) = owner.rsplit_once('-')?;
        let time = DateTime::strptime(TIME, time).ok()?;
        let time = TimeZone::UTC.to_timestamp(time).ok()?;
        let owner = Owner { replica: replica.to_owned(), cluster: cluster.to_owned() };
        let name = Self { second: time.as_second(), owner };
        // A name that does not round-trip exactly was not written by Navarch.
        (name.to_string() == file_name).then_some(name)
    }

    /// Parses the name of a temporary backup file.
    pub(crate) fn parse_temporary(file_name: &str) -> Option<Self> {
        Self::parse(file_name.strip_suffix(TEMPORARY)?)
    }

    /// Returns the file name used while the backup is being written.
    pub(crate) fn temporary(&self) -> String {
        format!("{self}{TEMPORARY}")
    }

    /// Returns the time of the backup in milliseconds since the Unix epoch, truncated to whole
    /// seconds.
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

    #[test]
    fn backup_name_encodes_time_replica_and_cluster() {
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

    /// An unrelated file that parsed as a backup could be deleted by pruning.
    #[test]
    fn unrelated_file_names_do_not_parse_as_backups() {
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
