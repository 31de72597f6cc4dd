//! The mounts that the agent sees, and what kind of storage each one is.

use std::{fs, path::Path};

use super::files::Files;

const LOCAL_TYPES: [&str; 8] = ["ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "zfs", "tmpfs"];
/// Directories whose mounts are not watched, because programs routinely remount them.
const IGNORED_DIRS: [&str; 7] = ["/boot", "/dev", "/proc", "/run", "/snap", "/sys", "/usr"];
/// The directories of container runtimes. A disk at one is watched, but the mounts below it belong
/// to containers.
const RUNTIME_DIRS: [&str; 4] =
    ["/var/lib/containerd", "/var/lib/containers", "/var/lib/docker", "/var/lib/kubelet"];
/// The names of block devices that another machine serves.
const REMOTE_SOURCES: [&str; 4] = ["/dev/rbd", "/dev/nbd", "/dev/drbd", "/dev/mapper/mpath"];
/// What the sysfs paths of iSCSI, Fibre Channel and NVMe over Fabrics devices contain.
const REMOTE_PATHS: [&str; 3] = ["/session", "/rport-", "/nvme-fabrics/"];
/// What systemd mounts over a path for `ProtectHome=yes`, `InaccessiblePaths=` and `PrivateTmp=yes`.
const PLACEHOLDERS: [&str; 2] = ["/systemd/inaccessible/", "/systemd-private-"];
/// The paths that `ProtectHome=tmpfs` covers with a read-only tmpfs. Source: systemd.exec(5).
const HOME_DIRS: [&str; 3] = ["/home", "/root", "/run/user"];

/// A line of `mountinfo`. Source: proc_pid_mountinfo(5).
#[derive(Clone, Debug)]
pub(super) struct Mount {
    /// The device number, which all mounts of one file system share.
    pub(super) device: String,
    pub(super) point: String,
    pub(super) kind: String,
    pub(super) source: String,
    /// Whether the file system itself is read-only. Per-mount options are not used, because under
    /// `ProtectSystem=strict` they are all read-only.
    pub(super) is_read_only: bool,
    is_placeholder: bool,
}

impl Mount {
    pub(super) fn parse(line: &str) -> Option<Self> {
        let (own, of_system) = line.split_once(" - ")?;
        let (own, of_system): (Vec<_>, Vec<_>) =
            (own.split(' ').collect(), of_system.split(' ').collect());
        let escapes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
        let point = escapes
            .iter()
            .fold((*own.get(4)?).to_owned(), |text, (from, to)| text.replace(from, to));
        let &[kind, source, options] = of_system.get(..3)? else { return None };
        let (root, own_options) = (own.get(3)?, own.get(5)?);
        let is_placeholder = PLACEHOLDERS.iter().any(|one| root.contains(one))
            || (kind == "tmpfs" && own_options.starts_with("ro") && HOME_DIRS.contains(&&*point));
        Some(Self {
            device: (*own.get(2)?).to_owned(),
            point,
            kind: kind.to_owned(),
            source: source.to_owned(),
            // After an error, ext4 of Linux 6.15 stays `rw` and adds `emergency_ro`.
            is_read_only: options.split(',').any(|one| ["ro", "emergency_ro"].contains(&one)),
            is_placeholder,
        })
    }

    pub(super) fn is_at(&self, point: &str) -> bool {
        Path::new(&self.point) == Path::new(point)
    }

    pub(super) fn is_watched(&self) -> bool {
        let is_in = |folder: &str| Path::new(&self.point).starts_with(folder);
        LOCAL_TYPES.contains(&&*self.kind)
            && !self.source.starts_with("/dev/loop")
            && !IGNORED_DIRS.into_iter().any(is_in)
            && !RUNTIME_DIRS.into_iter().any(|folder| is_in(folder) && !self.is_at(folder))
    }

    /// Returns whether the file system is on the block device that the kernel calls `name`.
    pub(super) fn is_on(&self, files: &mut Files, sys: &Path, name: &str) -> bool {
        let block = sys.join("dev/block").join(&self.device);
        self.source.strip_prefix("/dev/") == Some(name)
            || files.link(&block).is_ok_and(|own| own == name)
    }

    /// Returns the check that reports a failure of the file system. No repair of this machine ends
    /// the outage of a storage server, so a file system on one only holds the node.
    pub(super) fn failure_check(&self, files: &mut Files, sys: Option<&Path>) -> &'static str {
        let block = sys.map(|sys| sys.join("dev/block").join(&self.device));
        let is_remote = REMOTE_SOURCES.iter().any(|start| self.source.starts_with(start))
            || block.is_some_and(|block| is_remote(files, &block));
        if self.is_watched() && !is_remote { "read-only" } else { "mount-hung" }
    }
}

/// Returns whether another machine serves the device of a link in `/sys/dev/block`.
fn is_remote(files: &mut Files, block: &Path) -> bool {
    let path = files.access(block, |link| fs::read_link(link)).unwrap_or_default();
    // With native multipathing, an NVMe disk is below its subsystem, which links to the controllers
    // (`nvme_mpath_set_live` and `nvme_init_subsystem` in Linux).
    let is_subsystem = |one: &&Path| one.parent().is_some_and(|up| up.ends_with("nvme-subsystem"));
    let Some(subsystem) = path.ancestors().find(is_subsystem) else {
        return REMOTE_PATHS.iter().any(|part| path.to_string_lossy().contains(part));
    };
    let subsystem = block.with_file_name(subsystem);
    let names = files.names(&subsystem).unwrap_or_default();
    !names.iter().any(|name| {
        files.text(&subsystem.join(name).join("transport")).is_ok_and(|one| one == "pcie")
    })
}

/// Returns whether the agent's sandbox hides what the host has mounted at `point`.
pub(super) fn is_hidden(mounts: &[Mount], point: &str) -> bool {
    let covers = |one: &Mount| one.is_placeholder && Path::new(point).starts_with(&one.point);
    let Some(top) = mounts.iter().rposition(covers) else { return false };
    // A private `/tmp` is a directory of the host's, so it shows that file system's state.
    let is_same = |one: &Mount| mounts[top].is_at(point) && one.device == mounts[top].device;
    let mut real = mounts.iter().enumerate().filter(|(_, one)| !one.is_placeholder);
    !real.any(|(position, one)| one.is_at(point) && (position > top || is_same(one)))
}
