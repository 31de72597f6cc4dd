//! Chooses the state directory of an agent without `--state-dir`.

use std::{
    env,
    fs::{self, DirBuilder},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::PathBuf,
};

use rustix::fs::{Access, access};

/// The directories that can hold the state directories of this user's agents, the preferred first.
struct Locations {
    candidates: Vec<PathBuf>,
    user: u32,
}

/// Creates and returns the node's default state directory, or `None` if no location is writable.
///
/// A simulated node is no machine, and its ID may also be in use for another group on this host, so
/// its directory depends on `servers` too. That of a real machine must outlast a change of them.
pub(super) fn default(node_id: &str, is_simulated: bool, servers: &[String]) -> Option<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let state_home = env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let locations = Locations::new(user, is_simulated, state_home, env::home_dir());
    locations.choose(&name(node_id, if is_simulated { servers } else { &[] }))
}

impl Locations {
    /// Follows the XDG Base Directory Specification, which ignores a relative path. The systemd
    /// unit's directory is not used, because it belongs to another user.
    fn new(
        user: u32,
        is_simulated: bool,
        state_home: Option<PathBuf>,
        home: Option<PathBuf>,
    ) -> Self {
        let state_home = state_home.filter(|path| path.is_absolute());
        let home = home.filter(|path| path.is_absolute() && path.is_dir());
        let candidates = [
            state_home.map(|path| path.join("navarch/agents")),
            (user == 0 && !is_simulated).then(|| PathBuf::from("/var/lib/navarch-agents")),
            home.map(|path| path.join(".local/state/navarch/agents")),
            Some(PathBuf::from(format!("/var/tmp/navarch-agents-{user}"))),
        ];
        Self { candidates: candidates.into_iter().flatten().collect(), user }
    }

    fn choose(&self, name: &str) -> Option<PathBuf> {
        let mut builder = DirBuilder::new();
        builder.recursive(true).mode(0o700);
        self.candidates.iter().find_map(|parent| {
            builder.create(parent).ok()?;
            // Another user may have created the directory in /var/tmp first, to read the secret.
            let metadata = fs::symlink_metadata(parent).ok()?;
            if metadata.uid() != self.user || !metadata.is_dir() {
                return None;
            }
            let path = parent.join(name);
            builder.create(&path).ok()?;
            access(&path, Access::WRITE_OK).is_ok().then_some(path)
        })
    }
}

/// Returns a file name that starts like the node's ID, and is unique to it and to `servers`.
fn name(node_id: &str, servers: &[String]) -> String {
    let mut servers = servers.to_vec();
    servers.sort();
    let hash = blake3::hash(format!("{node_id}\n{}", servers.join(",")).as_bytes());
    let safe = |sign: char| if sign.is_ascii_alphanumeric() || sign == '-' { sign } else { '_' };
    let start: String = node_id.chars().map(safe).take(64).collect();
    format!("{start}-{}", &hash.to_hex()[..12])
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, path::Path};

    use super::*;

    #[test]
    fn location_depends_on_the_user_and_the_environment() {
        for (user, is_simulated, state_home, home, expected) in [
            (0, false, "", "/", "/var/lib/navarch-agents"),
            (0, true, "", "/", "/.local/state/navarch/agents"),
            (7, false, "relative", "/", "/.local/state/navarch/agents"),
            (0, false, "/state", "/", "/state/navarch/agents"),
            (7, false, "", "/dev/null/missing", "/var/tmp/navarch-agents-7"),
        ] {
            let found =
                Locations::new(user, is_simulated, Some(state_home.into()), Some(home.into()));
            assert_eq!(found.candidates[0], Path::new(expected));
        }
    }

    #[test]
    fn nodes_and_groups_get_separate_names_within_the_directory() {
        let servers = ["a:1".to_owned(), "b:1".to_owned()];
        let long = "x".repeat(256);
        let ids = ["a/b", "a_b", "..", "/etc", &long, &long[1..]];
        let names = ids.map(|id| [name(id, &servers), name(id, &servers[..1]), name(id, &[])]);
        let names = BTreeSet::from_iter(names.into_iter().flatten());
        assert_eq!(names.len(), 3 * ids.len());
        assert!(names.iter().all(|name| !name.contains(['/', '.']) && name.len() < 255));
        assert_eq!(name("a", &servers), name("a", &["b:1".to_owned(), "a:1".to_owned()]));
    }

    #[test]
    fn location_that_is_unwritable_a_link_or_another_users_is_skipped() {
        let folder = tempfile::tempdir().unwrap();
        let [file, link, usable] = ["file", "link", "usable"].map(|name| folder.path().join(name));
        fs::write(&file, "").unwrap();
        std::os::unix::fs::symlink(folder.path(), &link).unwrap();
        let candidates = vec![file.join("below"), link, usable.clone()];
        let mut locations = Locations { candidates, user: rustix::process::geteuid().as_raw() };
        assert_eq!(locations.choose("n"), Some(usable.join("n")));
        assert_eq!(usable.join("n").metadata().unwrap().mode() & 0o777, 0o700);
        locations.user += 1;
        assert_eq!(locations.choose("n"), None);
    }
}
