//! Writes a replica's configuration file.

use std::{fmt::Write as _, fs, io};

use super::{GroupOptions, ReplicaPaths, Security, replica_paths::quoted};

impl ReplicaPaths {
    /// Writes the replica's configuration. `initial` lists the members of a new group, and is empty
    /// for a replica that will be added later.
    pub(super) fn write_config(
        &self,
        initial: &[ReplicaPaths],
        options: &GroupOptions,
        cloud: &str,
    ) -> io::Result<()> {
        fs::write(&self.config, self.config_text(initial, options, cloud))
    }

    /// Sets `snapshot_every` in the configuration file, or removes it for `None`.
    pub(super) fn set_snapshot_every(&self, entries: Option<u64>) -> io::Result<()> {
        fs::write(&self.config, with_snapshots(&fs::read_to_string(&self.config)?, entries))
    }

    fn config_text(&self, initial: &[ReplicaPaths], options: &GroupOptions, cloud: &str) -> String {
        let fleet = &options.fleet;
        let Self { name, address, peer_address, reach, peer_reach, data_dir, .. } = self;
        let data_dir = quoted(&data_dir.to_string_lossy());
        let mut text =
            format!("server:\n  address: \"{address}\"\n  external_address: \"{reach}\"\n");
        let (server_tls, cluster_tls) = options.security.as_ref().map(Security::tls_lines).unzip();
        for line in fleet.server.iter().chain(&server_tls) {
            let _ = writeln!(text, "  {line}");
        }
        let _ = write!(
            text,
            "cluster:\n  replica: {name}\n  data_dir: {data_dir}\n  peer_address: \"{peer_address}\"\n"
        );
        for line in options.cluster.iter().chain(&cluster_tls) {
            let _ = writeln!(text, "  {line}");
        }
        if let Some(timeout) = options.election_timeout {
            let (min, max) = (timeout.as_millis(), timeout.as_millis() * 3 / 2);
            let _ = writeln!(text, "  timings: {{election_min: {min}ms, election_max: {max}ms}}");
        }
        match initial {
            [] => {
                let _ = writeln!(text, "  advertise_peer_address: \"{peer_reach}\"");
            }
            [_, ..] => text.push_str("  initial_replicas:\n"),
        }
        for Self { name, peer_reach, .. } in initial {
            let _ = writeln!(text, "    - {{name: {name}, address: \"{peer_reach}\"}}");
        }
        text.push_str(&fleet.sections.replace("{cloud}", cloud));
        text
    }
}

/// Returns the configuration `text` with `snapshot_every` set to `entries`, or removed for `None`.
fn with_snapshots(text: &str, entries: Option<u64>) -> String {
    const KEY: &str = "  snapshot_every:";
    let mut changed = String::new();
    for line in text.lines().filter(|line| !line.starts_with(KEY)) {
        changed.push_str(line);
        changed.push('\n');
        if let Some(entries) = entries.filter(|_| line == "cluster:") {
            let _ = writeln!(changed, "{KEY} {entries}");
        }
    }
    changed
}

#[cfg(test)]
mod tests {
    use std::{
        path::{Path, PathBuf},
        time::Duration,
    };

    use super::*;
    use crate::proc::FleetFile;

    #[test]
    fn generated_replica_configurations_parse() {
        let directory = Path::new("/tmp/with \"quotes\"");
        let replicas =
            [1, 2, 3].map(|port| ReplicaPaths::new(directory, usize::from(port), port, 100 + port));
        let sections = "providers:\n  p: {type: http, url: \"http://{cloud}\"}\n".to_owned();
        let fleet = FleetFile { sections, ..FleetFile::quiet() };
        let defaults = GroupOptions::new(PathBuf::new());
        let election_timeout = Some(Duration::from_secs(1));
        let options = GroupOptions { fleet, election_timeout, ..defaults.clone() };
        let text = replicas[1].config_text(&replicas, &options, "127.0.0.1:7");
        let config = navarch_config::parse(&text, "test.yaml").expect("loads");
        assert_eq!(config.replica.name, "r2");
        assert_eq!(config.replica.timings.election_max, Duration::from_millis(1_500));
        assert_eq!(config.replica.data_dir, directory.join("r2"));
        assert_eq!(config.replica.initial_replicas.len(), 3);
        assert!(text.contains("http://127.0.0.1:7"), "{text}");
        let often = with_snapshots(&with_snapshots(&text, Some(50)), Some(60));
        let replica = navarch_config::parse(&often, "test.yaml").expect("loads").replica;
        assert_eq!(replica.snapshot_every, Some(60));
        assert_eq!(with_snapshots(&often, None), text);
        let behind = replicas[2].clone().behind(13, 113);
        let waits = behind.config_text(&[], &defaults, "");
        let waits = navarch_config::parse(&waits, "test.yaml").expect("loads").replica;
        assert!(waits.initial_replicas.is_empty());
        assert_eq!((&*waits.address, &*waits.peer_address), ("127.0.0.1:3", "127.0.0.1:103"));
        assert_eq!(waits.external_address, "127.0.0.1:13");
        assert_eq!(waits.advertise_peer_address, "127.0.0.1:113");
    }
}
