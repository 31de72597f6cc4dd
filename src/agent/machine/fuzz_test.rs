//! Inspections of a machine whose files are malformed or too large.

use std::{fs, path::Path};

use navarch_fuzz::Target;
use navarch_host::SystemSpawner;
use navarch_proto::api::{HealthCheckResult, HealthStatus};

use super::inspector::{Inspector, Paths, Round};

const MOUNTS: &str = "proc/self/mountinfo";
const KERNEL: &str = "proc/sys/kernel/osrelease";
const FILES: [(&str, &str); 19] = [
    ("sys/class/infiniband/a/device/uevent", "PCI_SLOT_NAME=0000:01:00.0"),
    ("sys/class/infiniband/a/ports/1/state", "4: ACTIVE"),
    ("sys/class/infiniband/a/ports/1/phys_state", "5: LinkUp"),
    ("sys/class/infiniband/a/ports/1/rate", "400 Gb/sec (4X NDR)"),
    ("sys/class/infiniband/a/ports/1/counters/link_downed", "3"),
    ("sys/class/infiniband/a/ports/1/counters/symbol_error", "3"),
    ("sys/class/infiniband/a/fw_ver", "28.39"),
    ("sys/class/nvme/nvme0/state", "live"),
    ("sys/bus/pci/devices/0000:01:00.0/current_link_width", "16"),
    ("sys/bus/pci/devices/0000:01:00.0/aer_dev_fatal", "TOTAL_ERR_FATAL 0"),
    ("sys/devices/system/edac/mc/mc0/ue_count", "0"),
    ("sys/devices/system/edac/mc/mc0/ce_count", "0"),
    ("proc/meminfo", "HardwareCorrupted: 0 kB"),
    ("proc/uptime", "1000.00 0.00"),
    ("proc/net/route", "eth0 0 0 0 0 0 0 0"),
    ("proc/sys/kernel/random/boot_id", "first"),
    (KERNEL, "6.8"),
    (MOUNTS, "1 0 8:1 / /scratch rw - ext4 /dev/sda rw"),
    ("log", "started"),
];

/// Writes one line of `input` to each file.
fn write(root: &Path, input: &[u8]) {
    for ((name, _), line) in FILES.iter().zip(input.split_inclusive(|byte| *byte == b'\n')) {
        fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
        fs::write(root.join(name), line).unwrap();
    }
}

fn healthy() -> Vec<u8> {
    FILES.map(|(_, text)| format!("{text}\n")).concat().into_bytes()
}

fn open(root: &Path, state_file: Option<&str>) -> Inspector {
    let paths = Paths {
        sys_dir: Some(root.join("sys")),
        proc_dir: root.join("proc"),
        kernel_log: Some(root.join("log")),
        state_file: state_file.map(|name| root.join(name)),
    };
    Inspector::open(paths, SystemSpawner::current(), true)
}

fn round(now_ms: u64) -> Round {
    Round { now_ms, gpus: Some(Ok(Vec::new())), custom: Vec::new(), waits: false }
}

#[tokio::test]
async fn health_check_that_reads_an_oversized_procfs_file_reports_unknown_instead_of_a_fault() {
    let root = tempfile::tempdir().unwrap();
    write(root.path(), &healthy());
    let mounts = fs::OpenOptions::new().write(true).open(root.path().join(MOUNTS)).unwrap();
    mounts.set_len((16 << 20) + 1).unwrap();
    fs::write(root.path().join(KERNEL), "x".repeat(129)).unwrap();
    let mut inspector = open(root.path(), None);
    let expect = inspector.settings.checks.get_or_insert_default().expect.get_or_insert_default();
    expect.mounts.push("/listed-last".to_owned());
    expect.versions.insert("kernel".to_owned(), "6.*".to_owned());
    let (results, _) = inspector.inspect(&round(0));
    let status = |name: &str| {
        results.iter().find(|one| one.check_name == name).map(HealthCheckResult::status)
    };
    assert_eq!(status("mount-missing"), None);
    assert_eq!(["read-only", "version"].map(status), [Some(HealthStatus::Unknown); 2]);
}

#[tokio::test]
async fn fuzz_malformed_sysfs_and_procfs_files_yield_health_messages_under_1000_bytes() {
    const WORDS: [&str; 8] = [
        "1: DOWN",
        "dead",
        "N/A",
        "1 0 8:1 / /scratch rw - ext4 /dev/sda ro",
        "mlx5_core 0000:01:00.0: health compromised",
        "nvme nvme0: Disabling device after reset failure",
        "EXT4-fs (sda): Remounting filesystem read-only",
        "EDAC MC0: 1 UE memory read error",
    ];
    Target::document("machine-files", &WORDS).cases(150).seed(healthy()).check(|input| {
        let root = tempfile::tempdir().unwrap();
        write(root.path(), &healthy());
        let mut inspector = open(root.path(), None);
        inspector.inspect(&round(0));
        write(root.path(), input);
        let (results, facts) = inspector.inspect(&round(30_000));
        assert!(
            results
                .iter()
                .map(|one| &one.message)
                .chain(facts.values())
                .all(|text| text.len() < 1_000)
        );
    });
}

#[tokio::test]
async fn fuzz_loading_the_state_file_of_the_hardware_health_checks_never_panics() {
    let seed = r#"{"boot_id": "first", "best": {"ports": 1, "gbps": 400}, "owed": {"nvme": 2},
        "tallies": {"mc0 ce_count": {"last": [1, 0], "increases": [[1, 1], [2, 1]]}},
        "open": {"port-down": {"x": {"component": "x", "message": "m", "since_ms": 1, "has_held": true, "cleared_ms": 2}}},
        "lasting": {"pcie-fatal": {"x": {"component": "x", "message": "m", "until_ms": 9, "increase": 1}}}}"#;
    let root = tempfile::tempdir().unwrap();
    write(root.path(), &healthy());
    Target::document("machine-state", &["first"]).cases(150).seed(seed).check(|input| {
        fs::write(root.path().join("state"), input).unwrap();
        open(root.path(), Some("state")).inspect(&Round { waits: true, ..round(5) });
    });
}
