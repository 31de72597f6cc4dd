//! Tests of the checks that read kernel messages and the mount table.

use std::{fs, os::unix::fs::symlink};

use navarch_fuzz::Target;

use super::{
    mount_table::{Mount, is_hidden},
    tests::{MINUTE, Machine},
};

const MOUNTS: &str = "\
1 0 9:0 / /scratch rw - xfs /dev/md0 rw
2 0 8:1 / /var/lib/containerd rw - ext4 /dev/sda1 rw
3 0 8:2 / /var/lib/kubelet/pods/a rw - xfs /dev/sda2 rw
4 0 0:40 / /pool rw - btrfs /dev/sdb rw
5 0 251:0 / /ceph rw - xfs /dev/rbd0 rw
6 0 8:32 / /iscsi rw - xfs /dev/sdc rw
7 0 253:0 / /volume rw - xfs /dev/mapper/group-volume rw";

/// Each row has the problem, if any, and then the messages that cause it.
const MESSAGES: &str = r"read-only(/scratch) reboot|XFS (md0): Log I/O Error (0x2) detected at f (f.c:1).  Shutting down filesystem.
read-only(/volume) reboot|XFS (dm-0): Filesystem has been shut down due to log error (0x2).
read-only(/var/lib/containerd) reboot|EXT4-fs (sda1): shut down requested (2)
read-only(/pool) reboot|BTRFS info (device sdb state EA): forced readonly
|BTRFS info (device sdb state EA): forced readonly|BTRFS info (device sdb): first mount of filesystem 1
mount-hung(/ceph) hold|XFS (rbd0): Filesystem has been shut down due to log error (0x2).
mount-hung(/iscsi) hold|XFS (sdc): Filesystem has been shut down due to log error (0x2).
|XFS (sda2): Filesystem has been shut down due to log error (0x2).
|XFS (md0): Filesystem has been shut down due to log error (0x2).|XFS (md0): Ending clean mount
kernel-log-error(0000:51:00.0) hold|mlx5_core 0000:51:00.0: poll_health:8:(pid 0): Fatal error 1 detected
kernel-log-error(0000:51:00.0) hold|mlx5_core 0000:51:00.0: f:3:(pid 9): health recovery failed
|mlx5_core 0000:51:00.0: Fatal error 3 detected|mlx5_core 0000:51:00.0: health recovery succeeded
|mlx5_core 0000:51:00.0: Fatal error 1 detected|mlx5_core 0000:51:00.0: firmware version: 28.39.1
kernel-log-error(0000:51:00.0) hold|mlx5_core 0000:51:00.0: Fatal error 1 detected|mlx5_core 0000:51:00.0: firmware version: 65535.65535.65535
kernel-log-error(0000:52:00.0) hold|efa 0000:52:00.0 rdmap82s0: Admin queue is closed
|ena 0000:00:05.0 eth0: Wait for completion (polling) timeout
kernel-log-error(md0) hold|md/raid0md0: Disk failure on nvme1n1 detected, failing array.
kernel-log-error(md2) hold|md/raid:md2: Cannot continue operation (2/4 failed).
kernel-log-warning(md1) warn|md/raid1:md1: Disk failure on sdd, disabling device.\x0amd/raid1:md1: Operation continuing on 1 devices.
|md/raid1:md1: active with 2 out of 2 mirrors
kernel-log-warning(nvme0n1) warn|critical medium error, dev nvme0n1, sector 8 op 0x0:(READ)
|critical medium error, dev sr0, sector 8 op 0x0:(READ)
kernel-log-warning(cpu) warn|watchdog: BUG: soft lockup - CPU#3 stuck for 23s! [python3:77]
kernel-log-error(memory) hold|Memory failure: 0x7a: Sending SIGBUS to a:77 due to hardware memory corruption
memory-warning() warn|Memory failure: 0x7a: recovery action for free buddy page: Recovered
kernel-log-error(0000:18:00.0) hold|nvidia 0000:18:00.0: AER: PCIe Bus Error: severity=Uncorrectable (Fatal), type=Inaccessible
kernel-log-warning(0000:02:00.0) warn|igb 0000:02:00.0: PCIe Bus Error: severity=Uncorrected (Fatal), type=Inaccessible
kernel-log-warning(0000:02:00.0) warn|pcieport 0000:00:01.0: DPC: containment event, status:0x1f05, ERR_FATAL received from 0000:02:00.0
|nvidia 0000:18:00.0: PCIe Bus Error: severity=Uncorrectable (Non-Fatal), type=Transaction Layer";

/// Returns a machine's problems two minutes after the kernel has logged `messages`.
fn problems_after(messages: &str) -> String {
    let mut machine = Machine::new();
    machine.write("proc/self/mountinfo", MOUNTS);
    machine.write("kmsg", "");
    let block = machine.path("sys/dev/block");
    fs::create_dir_all(&block).unwrap();
    symlink("../../devices/platform/host2/session1/block/sdc", block.join("8:32")).unwrap();
    symlink("../../devices/virtual/block/dm-0", block.join("253:0")).unwrap();
    machine.inspector = None;
    assert_eq!(machine.after(5), "");
    machine.write("kmsg", &format!("3,1,1,-;{}\n", messages.replace('|', "\n3,2,2,-;")));
    machine.after(5);
    machine.after(2 * MINUTE)
}

#[tokio::test]
async fn kernel_messages_cause_the_documented_problems() {
    for row in MESSAGES.lines() {
        let (expected, messages) = row.split_once('|').unwrap();
        assert_eq!(problems_after(messages), expected, "{messages}");
    }
}

#[tokio::test]
async fn fuzz_reading_kernel_messages_never_panics() {
    const WORDS: [&str; 4] = [r"\x", r"\xc3", "\u{e4}", "0000:18:00.0"];
    Target::text("kernel-messages", &WORDS).cases(150).seed(MESSAGES).check(|input| {
        problems_after(&String::from_utf8_lossy(input));
    });
}

#[test]
fn paths_below_a_systemd_placeholder_are_hidden_unless_their_file_system_is_visible() {
    let table = "\
1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:50 / /home rw - nfs4 server:/home rw
3 1 8:2 / /tmp rw - ext4 /dev/sda2 rw
4 2 0:25 /systemd/inaccessible/dir /home ro - tmpfs tmpfs rw
5 3 8:2 /systemd-private-1-a.service-2/tmp /tmp rw - ext4 /dev/sda2 rw
6 1 8:1 /var/tmp/systemd-private-1-a.service-3/tmp /var/tmp rw - ext4 /dev/sda1 rw
7 5 8:3 / /tmp/bound rw - ext4 /dev/sda3 rw
8 1 0:60 / /root ro,nodev - tmpfs tmpfs rw,mode=700
9 1 0:61 / /run/user rw - tmpfs tmpfs rw";
    let mounts: Vec<_> = table.lines().filter_map(Mount::parse).collect();
    for point in ["/home", "/home/shared", "/tmp/scratch", "/var/tmp", "/root", "/root/data"] {
        assert!(is_hidden(&mounts, point), "{point}");
    }
    for point in ["/", "/homes", "/tmp", "/tmp/bound", "/run/user"] {
        assert!(!is_hidden(&mounts, point), "{point}");
    }
}
