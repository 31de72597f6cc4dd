//! Detects file systems that are read-only, missing, hung or full.

use std::{collections::BTreeSet, path::Path};

use rustix::fs::{StatVfs, statvfs};

use super::{
    files::Unread,
    scan::{Scan, State},
};

const LOCAL_TYPES: [&str; 8] = ["ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "zfs", "tmpfs"];
/// Directories whose mounts are not watched, because programs routinely remount them.
const IGNORED_DIRS: [&str; 11] = [
    "/boot",
    "/dev",
    "/proc",
    "/run",
    "/snap",
    "/sys",
    "/usr",
    "/var/lib/containerd",
    "/var/lib/containers",
    "/var/lib/docker",
    "/var/lib/kubelet",
];

/// A line of `mountinfo`. Source: proc_pid_mountinfo(5).
#[derive(Clone, Debug)]
pub(super) struct Mount {
    /// The device number, which all mounts of one file system share.
    pub(super) device: String,
    pub(super) point: String,
    kind: String,
    pub(super) source: String,
    /// Whether the file system itself is read-only. Per-mount options are not used, because under
    /// `ProtectSystem=strict` they are all read-only.
    is_read_only: bool,
}

impl Mount {
    fn parse(line: &str) -> Option<Self> {
        let (own, of_system) = line.split_once(" - ")?;
        let (own, of_system): (Vec<_>, Vec<_>) =
            (own.split(' ').collect(), of_system.split(' ').collect());
        let escapes = [("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")];
        let point = escapes
            .iter()
            .fold((*own.get(4)?).to_owned(), |text, (from, to)| text.replace(from, to));
        let &[kind, source, options] = of_system.get(..3)? else { return None };
        Some(Self {
            device: (*own.get(2)?).to_owned(),
            point,
            kind: kind.to_owned(),
            source: source.to_owned(),
            // After an error, ext4 of Linux 6.15 stays `rw` and adds `emergency_ro`.
            is_read_only: options.split(',').any(|one| ["ro", "emergency_ro"].contains(&one)),
        })
    }

    pub(super) fn is_watched(&self) -> bool {
        LOCAL_TYPES.contains(&&*self.kind)
            && !self.source.starts_with("/dev/loop")
            && !IGNORED_DIRS.iter().any(|folder| Path::new(&self.point).starts_with(folder))
    }
}

fn expected<'a>(scan: &Scan<'a>) -> &'a [String] {
    scan.configured().map_or(&[], |expect| &expect.mounts)
}

/// Checks the mounts and returns them. Unless `watches_all` is set, only the mounts that the pool
/// expects are checked.
pub(super) fn check(scan: &mut Scan<'_>, watches_all: bool) -> Vec<Mount> {
    let expected = expected(scan);
    if !watches_all && expected.is_empty() {
        return Vec::new();
    }
    let all = |text: &str| {
        Some(text.lines().filter_map(Mount::parse).collect::<Vec<_>>())
            .filter(|all| !all.is_empty())
    };
    let mounts = match scan.files.parsed(&scan.proc_dir.join("self/mountinfo"), all) {
        Ok(mounts) => mounts,
        Err(Unread::Missing) if expected.is_empty() && scan.memory.writable.is_empty() => {
            return Vec::new();
        }
        Err(why) => {
            scan.note_unknown(
                &["read-only", "mount-missing"],
                &format!("cannot read mountinfo: {why}"),
            );
            return Vec::new();
        }
    };
    let is_at = |mount: &Mount, point: &str| Path::new(&mount.point) == Path::new(point);
    let (before, mut seen) = (std::mem::take(&mut scan.memory.writable), BTreeSet::new());
    for mount in mounts.iter().filter(|mount| mount.is_watched()) {
        let Mount { device, point, source, .. } = mount;
        let key = format!("{device} {source} {point}");
        let is_wanted = watches_all || expected.iter().any(|one| is_at(mount, one));
        if is_wanted && (!mount.is_read_only || before.contains(&key)) {
            scan.memory.writable.insert(key);
            if mount.is_read_only && seen.insert(device) {
                let message = format!("the file system at {point} ({source}) has become read-only");
                scan.note("read-only", (device, point), State::Bad, message);
            }
        }
    }
    for point in expected.iter().filter(|point| !mounts.iter().any(|mount| is_at(mount, point))) {
        let state = scan.absent();
        scan.note("mount-missing", (point, point), state, format!("nothing is mounted at {point}"));
    }
    mounts
}

/// Checks the free space of the mounts that the pool expects, and of `/` if `watches_root` is set.
pub(super) fn check_space(scan: &mut Scan<'_>, mounts: &[Mount], watches_root: bool) {
    let points = expected(scan).iter().map(String::as_str).chain(watches_root.then_some("/"));
    for point in points.collect::<BTreeSet<_>>() {
        let Some(mount) = mounts.iter().rfind(|one| Path::new(&one.point) == Path::new(point))
        else {
            continue;
        };
        let part = (point, point);
        match scan.files.access(Path::new(point), |path| Ok(statvfs(path)?)) {
            // Skip read-only file systems, because an image such as squashfs is always full.
            Ok(_) if mount.is_read_only => {}
            Ok(usage) => note_usage(scan, point, &usage),
            Err(why) => {
                if why == Unread::Hung {
                    let message = format!("the file system at {point} does not respond");
                    scan.note("mount-hung", part, State::Bad, message);
                }
                let message = format!("cannot read the free space of {point}: {why}");
                scan.note("disk-full", part, State::Unknown, message);
            }
        }
    }
}

fn note_usage(scan: &mut Scan<'_>, point: &str, usage: &StatVfs) {
    // As in df(1), the blocks that are reserved for root count as neither used nor free.
    let percent = |total: u64, free: u64, available: u64| {
        let used = u128::from(total.saturating_sub(free));
        let usable = used + u128::from(available);
        (usable > 0 && total > 0).then(|| (used * 100).div_ceil(usable))
    };
    let measures = [
        (percent(usage.f_files, usage.f_ffree, usage.f_ffree), "inodes"),
        (percent(usage.f_blocks, usage.f_bfree, usage.f_bavail), "space"),
    ];
    if let Some((Some(used), what)) = measures.into_iter().max() {
        let is_full = scan.rule("disk-full").limit.is_some_and(|limit| used > limit.into());
        let message = format!("{used} % of the {what} at {point} is used");
        scan.note(
            "disk-full",
            (point, point),
            if is_full { State::Bad } else { State::Good },
            message,
        );
    }
}
