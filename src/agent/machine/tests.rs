//! Tests of machine check behavior that spans minutes or a reboot. `tests/peers/machine_checks.py`
//! has one case for each check, under a running agent.

use std::{fs, path::PathBuf};

use navarch_agent_protocol::machine_checks::{COMPONENT, HOLD, REPAIR};
use navarch_host::SystemSpawner;
use navarch_proto::api::{HealthStatus, MachineCheckSettings, MachineChecks, MachineExpectations};

use super::inspector::{Inspector, Paths, Round};
use crate::gpu::GpuLinks;

pub(super) const MINUTE: u64 = 60;

pub(super) struct Machine {
    folder: tempfile::TempDir,
    pub(super) inspector: Option<Inspector>,
    seconds: u64,
    gpus: Vec<GpuLinks>,
    pub(super) majority: Option<MachineExpectations>,
    configured: Option<MachineExpectations>,
    in_maintenance: bool,
    cleared: Vec<String>,
}

impl Machine {
    /// Returns a test machine with the active network ports `a/1` and `b/1`, after its first
    /// inspection.
    pub(super) fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut machine = Self {
            folder,
            inspector: None,
            seconds: 1_000_000,
            gpus: Vec::new(),
            majority: None,
            configured: None,
            in_maintenance: false,
            cleared: Vec::new(),
        };
        for card in ["a", "b"] {
            machine.port(card, "state", "4: ACTIVE");
            machine.port(card, "rate", "400 Gb/sec (4X NDR)");
            machine.port(card, "counters/link_downed", "3");
        }
        machine.boot("first", 1_000);
        assert_eq!(machine.after(0), "");
        machine
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    pub(super) fn port(&self, card: &str, file: &str, text: &str) {
        self.write(&format!("sys/class/infiniband/{card}/ports/1/{file}"), text);
    }

    pub(super) fn boot(&mut self, id: &str, uptime: u64) {
        self.write("proc/sys/kernel/random/boot_id", id);
        self.write("proc/uptime", &format!("{uptime}.00 0.00"));
        self.inspector = None;
    }

    /// Inspects the machine some seconds later, and describes its problems.
    pub(super) fn after(&mut self, seconds: u64) -> String {
        self.seconds += seconds;
        let (sys_dir, state_file) = (Some(self.path("sys")), Some(self.path("state")));
        let paths = Paths {
            sys_dir,
            proc_dir: self.path("proc"),
            kernel_log: Some(self.path("kmsg")).filter(|log| log.exists()),
            state_file,
        };
        let inspector = self
            .inspector
            .get_or_insert_with(|| Inspector::open(paths, SystemSpawner::current(), false));
        inspector.settings.majority.clone_from(&self.majority);
        if let Some(expect) = self.configured.clone() {
            inspector.settings.checks.get_or_insert_default().expect = Some(expect);
        }
        inspector.settings.in_maintenance = self.in_maintenance;
        inspector.settings.cleared_checks = std::mem::take(&mut self.cleared);
        let gpus = Some(Ok(self.gpus.clone()));
        let round = Round { now_ms: self.seconds * 1_000, gpus, custom: Vec::new(), waits: true };
        let problems = inspector
            .inspect(&round)
            .0
            .into_iter()
            .filter(|one| one.status() != HealthStatus::Healthy);
        let lines = problems.map(|one| {
            let other = if one.status() == HealthStatus::Unknown { "unknown" } else { "warn" };
            let action =
                one.details.get(HOLD).map(|_| HOLD).or(one.details.get(REPAIR).map(String::as_str));
            format!("{}({}) {}", one.check_name, one.details[COMPONENT], action.unwrap_or(other))
        });
        lines.collect::<Vec<_>>().join(", ")
    }
}

#[tokio::test]
async fn down_network_port_triggers_reboot_after_4_min_and_fault_clears_10_min_after_recovery() {
    let mut machine = Machine::new();
    machine.port("a", "state", "1: DOWN");
    assert!(machine.after(5).starts_with("port-down(a/1) hold"));
    machine.inspector = None;
    assert!(machine.after(4 * MINUTE - 1).starts_with("port-down(a/1) hold"));
    assert!(machine.after(1).starts_with("port-down(a/1) reboot"));
    machine.port("a", "state", "4: ACTIVE");
    assert!(machine.after(5).starts_with("port-down(a/1) hold"));
    assert!(machine.after(10 * MINUTE - 1).starts_with("port-down(a/1) hold"));
    assert_eq!(machine.after(1), "port-downed(a/1) warn");
}

#[tokio::test]
async fn unreadable_network_port_state_restarts_the_delay_before_a_reboot_is_requested() {
    let mut machine = Machine::new();
    for (state, expected) in
        [("1: DOWN", "hold"), ("", "unknown"), ("1: DOWN", "hold"), ("1: DOWN", "reboot")]
    {
        machine.port("a", "state", state);
        assert!(machine.after(5 * MINUTE).starts_with(&format!("port-down(a/1) {expected}")));
    }
}

#[tokio::test]
async fn network_port_that_stays_down_after_a_reboot_is_still_reported_as_down() {
    let mut machine = Machine::new();
    machine.port("a", "state", "1: DOWN");
    machine.after(5);
    machine.boot("second", 60);
    assert_eq!(machine.after(60), "port-down() hold");
    machine.boot("second", 400);
    assert_eq!(machine.after(340), "port-down() reboot");
    machine.port("a", "state", "4: ACTIVE");
    machine.after(5);
    assert_eq!(machine.after(10 * MINUTE), "");
    machine.port("a", "state", "1: DOWN");
    machine.boot("third", 400);
    assert_eq!(machine.after(60), "port-down() hold", "the last boot had both ports");
    assert_eq!(machine.after(4 * MINUTE), "port-down() reboot");
    machine.cleared = vec!["port-down".to_owned()];
    assert_eq!(machine.after(5), "");
    machine.boot("fourth", 400);
    assert_eq!(machine.after(60), "");
}

#[tokio::test]
async fn port_that_only_other_nodes_have_only_holds_the_node() {
    let mut machine = Machine::new();
    machine.majority = Some(MachineExpectations { ports: Some(3), ..Default::default() });
    for _ in 0..3 {
        assert_eq!(machine.after(10 * MINUTE), "port-down() hold");
    }
}

impl Machine {
    /// Takes port `a/1` down twice, and returns what `port-flaps` makes of it.
    fn flap_twice(&mut self) -> String {
        let counter = self.path("sys/class/infiniband/a/ports/1/counters/link_downed");
        let before: u64 = fs::read_to_string(counter).unwrap().parse().unwrap();
        self.port("a", "counters/link_downed", &(before + 2).to_string());
        self.flaps_after(30)
    }

    fn flaps_after(&mut self, seconds: u64) -> String {
        let problems = self.after(seconds);
        problems.split(", ").filter_map(|one| one.strip_prefix("port-flaps(a/1) ")).collect()
    }
}

#[tokio::test]
async fn first_episode_of_flaps_holds_the_node_and_a_second_is_a_fault_until_it_is_cleared() {
    let mut machine = Machine::new();
    assert_eq!([machine.flap_twice(), machine.flap_twice()], ["hold"; 2]);
    machine.after(6 * MINUTE);
    assert_eq!(machine.flaps_after(10 * MINUTE), "");
    assert_eq!([machine.flap_twice(), machine.flaps_after(600 * MINUTE)], ["replace"; 2]);
    machine.cleared = vec!["port-flaps".to_owned(), "port-flaps-daily".to_owned()];
    assert_eq!([machine.flaps_after(5), machine.flap_twice()], ["", "hold"]);
}

#[tokio::test]
async fn card_with_another_guid_does_not_inherit_the_flaps_of_its_slot() {
    let mut machine = Machine::new();
    machine.write("sys/class/infiniband/a/node_guid", "0c42:a103:0000:0001");
    machine.flap_twice();
    machine.after(20 * MINUTE);
    assert_eq!(machine.flap_twice(), "replace");
    machine.write("sys/class/infiniband/a/node_guid", "0c42:a103:0000:0002");
    machine.after(30);
    assert_eq!(machine.flaps_after(20 * MINUTE), "");
    assert_eq!(machine.flap_twice(), "hold");
}

#[tokio::test]
async fn health_report_names_the_card_in_each_slot_although_it_has_no_problem() {
    let mut machine = Machine::new();
    machine.write("sys/class/infiniband/a/node_guid", "0c42:a103:0000:0001");
    machine.boot("second", 1_000);
    machine.after(0);
    let round =
        Round { now_ms: 60_000, gpus: Some(Ok(Vec::new())), custom: Vec::new(), waits: true };
    let results = super::results::to_report(&machine.inspector.unwrap().inspect(&round).0);
    let cards: Vec<_> = results.iter().filter_map(|one| one.details.get("card")).collect();
    assert!(matches!(cards[..], [card] if card.ends_with("=0c42a10300000001")), "{results:?}");
}

#[tokio::test]
async fn flaps_during_a_boot_or_maintenance_do_not_count_afterward() {
    for is_boot in [true, false] {
        let mut machine = Machine::new();
        machine.in_maintenance = !is_boot;
        machine.write("proc/uptime", if is_boot { "60.00" } else { "1000.00" });
        for _ in 0..3 {
            assert_eq!(machine.flap_twice(), "warn");
        }
        machine.in_maintenance = false;
        machine.write("proc/uptime", "1000.00");
        assert!(!machine.after(30).contains("hold"));
        assert_eq!(machine.flap_twice(), "hold");
    }
}

#[tokio::test]
async fn fatal_line_from_before_the_first_start_only_holds_and_so_do_repeated_lockups() {
    let mut machine = Machine::new();
    let lockup = "watchdog: BUG: soft lockup - CPU#3 stuck for 22s!\n".repeat(6);
    machine.write("kmsg", &format!("EDAC MC0: 1 UE memory read error\n{lockup}"));
    machine.inspector = None;
    assert_eq!(machine.after(5), "memory-uncorrectable(mc0) hold");
    let log = fs::read_to_string(machine.path("kmsg")).unwrap();
    machine.write("kmsg", &(log + &lockup));
    assert!(machine.after(5).contains("kernel-log-error(cpu) hold"));
}

#[tokio::test]
async fn port_down_fault_clears_immediately_if_the_network_port_was_only_slow_to_start_at_boot() {
    let mut machine = Machine::new();
    machine.majority =
        Some(MachineExpectations { ports: Some(2), gbps: Some(400), ..Default::default() });
    machine.port("a", "state", "2: INIT");
    machine.boot("second", 30);
    assert_eq!(machine.after(60), "port-down() hold");
    assert_eq!(machine.after(10 * MINUTE), "port-down() hold");
    machine.port("a", "state", "4: ACTIVE");
    assert_eq!(machine.after(5), "");
}

#[tokio::test]
async fn hourly_link_flaps_fail_the_daily_flap_check_but_not_the_short_term_flap_check() {
    let mut machine = Machine::new();
    for downed in 4..8 {
        machine.after(60 * MINUTE);
        machine.port("a", "counters/link_downed", &downed.to_string());
        assert_eq!(machine.after(30), "port-downed(a/1) warn");
    }
    machine.after(60 * MINUTE);
    machine.port("a", "counters/link_downed", "8");
    assert_eq!(machine.after(30), "port-downed(a/1) warn, port-flaps-daily(a/1) hold");
    machine.after(60 * MINUTE);
    machine.port("a", "counters/link_downed", "9");
    assert_eq!(machine.after(30), "port-downed(a/1) warn, port-flaps-daily(a/1) replace");
}

#[tokio::test]
async fn link_flaps_that_occurred_while_the_agent_was_stopped_cause_only_a_warning() {
    let mut machine = Machine::new();
    machine.inspector = None;
    machine.port("a", "counters/link_downed", "5");
    assert_eq!(machine.after(60 * MINUTE), "port-downed(a/1) warn");
}

#[tokio::test]
async fn pcie_link_that_never_had_full_width_triggers_a_reboot_only_if_most_links_are_wider() {
    for (widths, expected) in
        [(["8", "16", "16"], "pcie-width(0000:10:00.0) reboot"), (["8", "8", "16"], "")]
    {
        let mut machine = Machine::new();
        machine.gpus.clear();
        for (index, lanes) in (0..).zip(widths) {
            let address = format!("0000:1{index}:00.0");
            for (file, text) in [("max", "16"), ("../max", "16"), ("current", lanes)] {
                machine.write(&format!("sys/bus/pci/devices/{address}/{file}_link_width"), text);
            }
            machine.gpus.push(GpuLinks {
                index,
                address,
                utilization: Some(0),
                ..Default::default()
            });
        }
        machine.after(MINUTE);
        assert_eq!(machine.after(MINUTE), expected);
    }
}

#[tokio::test]
async fn pcie_link_of_a_single_gpu_node_triggers_a_reboot_only_if_it_loses_lanes_under_load() {
    const GPU: &str = "0000:10:00.0";
    let mut machine = Machine::new();
    machine.gpus = vec![GpuLinks { address: GPU.to_owned(), ..Default::default() }];
    for file in ["max_link_width", "../max_link_width"] {
        machine.write(&format!("sys/bus/pci/devices/{GPU}/{file}"), "16");
    }
    for (boot, lanes, utilization, expected) in [
        ("first", "8", Some(90), "warn"),
        ("first", "16", Some(90), ""),
        ("first", "8", Some(0), ""),
        ("first", "8", None, "warn"),
        ("first", "8", Some(90), "reboot"),
        ("first", "8", Some(0), "reboot"),
        ("second", "8", Some(0), ""),
        ("second", "8", Some(90), "reboot"),
        ("third", "16", Some(90), ""),
    ] {
        machine.boot(boot, 1_000);
        machine.write(&format!("sys/bus/pci/devices/{GPU}/current_link_width"), lanes);
        machine.gpus[0].utilization = utilization;
        machine.after(MINUTE);
        let found = machine.after(MINUTE).replace(&format!("pcie-width({GPU}) "), "");
        assert_eq!(found, expected, "{boot} boot, {lanes} lanes, {utilization:?}");
    }
}

fn gpus(links: &[u32]) -> Vec<GpuLinks> {
    let gpu = |(index, links): (u32, &u32)| GpuLinks {
        index,
        uuid: index.to_string(),
        nvlinks: Some(*links),
        ..Default::default()
    };
    (0..).zip(links).map(gpu).collect()
}

#[test]
fn pcie_gpu_without_an_nvlink_bridge_is_not_reported_as_missing_nvlinks() {
    for (links, is_missed) in [
        (&[18, 18, 17, 18][..], true),
        (&[18, 18, 0, 18], true),
        (&[0, 0], false),
        (&[12, 12, 0], false),
        (&[12, 12, 12, 12, 12, 12, 0, 0], false),
    ] {
        assert_eq!(super::missing_links(&gpus(links)).is_some(), is_missed, "{links:?}");
    }
}

#[tokio::test]
async fn gpu_slowdown_warns_once_the_gpu_is_throttled_for_six_of_ten_minutes() {
    let mut machine = Machine::new();
    machine.gpus = gpus(&[0]);
    machine.gpus[0].is_slowed = true;
    let readings: Vec<_> = (0..12).map(|_| machine.after(30)).collect();
    assert_eq!([&*readings[10], &*readings[11]], ["", "gpu-slowdown(0) warn"]);
    machine.gpus[0].is_slowed = false;
    assert_eq!(machine.after(5 * MINUTE), "");
}

#[tokio::test]
async fn file_whose_read_hangs_is_not_read_again_until_the_hung_read_returns() {
    let (release, released) = std::sync::mpsc::channel::<()>();
    let mut files = super::files::Files::new(SystemSpawner::current());
    let path = std::path::Path::new("/proc/uptime");
    assert_eq!(files.access(path, move |_| Ok(released.recv())), Err(super::files::Unread::Hung));
    assert_eq!(files.text(path), Err(super::files::Unread::Hung));
    assert!(files.text(std::path::Path::new("/proc/meminfo")).is_ok());
    drop(release);
    while files.text(path).is_err() {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn device_whose_address_cannot_be_read_in_time_gets_no_other_id() {
    use super::files::{Files, Unread};
    let (entry, mut files) = (tempfile::tempdir().unwrap(), Files::new(SystemSpawner::current()));
    assert_eq!(super::cards::address(&mut files, entry.path(), "a").as_deref(), Ok("a"));
    let (_release, released) = std::sync::mpsc::channel::<()>();
    let _ = files.access(&entry.path().join("device"), move |_| Ok(released.recv()));
    assert_eq!(super::cards::address(&mut files, entry.path(), "a"), Err(Unread::Hung));
}

#[tokio::test]
async fn device_whose_driver_cannot_be_read_in_time_may_be_passed_through() {
    use super::files::{Files, Unread};
    let (sys, mut files) = (tempfile::tempdir().unwrap(), Files::new(SystemSpawner::current()));
    let ask = |files: &mut Files| super::cards::is_passed_through(files, sys.path(), "a", "nvme");
    assert_eq!(ask(&mut files), Ok(false));
    let (_release, released) = std::sync::mpsc::channel::<()>();
    let driver = sys.path().join("bus/pci/devices/a/driver");
    let _ = files.access(&driver, move |_| Ok(released.recv()));
    assert_eq!(ask(&mut files), Err(Unread::Hung));
}

#[tokio::test]
async fn missing_sysfs_is_reported_as_unknown_instead_of_as_missing_ports() {
    let mut machine = Machine::new();
    fs::rename(machine.path("sys"), machine.path("away")).unwrap();
    for _ in 0..2 {
        let found = machine.after(5 * MINUTE);
        assert!(found.ends_with("unknown") && !found.contains("port-missing"), "{found}");
    }
    fs::rename(machine.path("away"), machine.path("sys")).unwrap();
    assert_eq!(machine.after(5), "");
}

#[tokio::test]
async fn link_flap_fault_clears_when_the_configured_limit_is_raised_to_the_observed_flap_count() {
    let mut machine = Machine::new();
    machine.port("a", "counters/link_downed", "6");
    assert!(machine.after(30).contains("port-flaps(a/1) hold"));
    machine.after(6 * MINUTE);
    machine.port("a", "counters/link_downed", "8");
    assert!(machine.after(30).contains("port-flaps(a/1) replace"));
    let raised = MachineCheckSettings { limit: Some(3), ..Default::default() };
    let checks =
        MachineChecks { checks: [("port-flaps".to_owned(), raised)].into(), ..Default::default() };
    machine.inspector.as_mut().unwrap().settings.checks = Some(checks);
    assert!(!machine.after(30).contains("replace"));
    assert!(!machine.after(11 * MINUTE).contains("port-flaps("));
}

#[tokio::test]
async fn link_restart_for_an_mtu_or_queue_change_does_not_count_as_a_flap() {
    let mut machine = Machine::new();
    machine.port("a", "link_layer", "Ethernet");
    machine.write("sys/class/infiniband/a/device/net/eth1/name", "");
    machine.inspector = None;
    let mut restart_link = |count: &str, setting: &str, value: &str| {
        machine.write("sys/class/net/eth1/carrier_down_count", count);
        machine.write(&format!("sys/class/net/eth1/{setting}"), value);
        machine.after(30)
    };
    assert_eq!(restart_link("1", "mtu", "1500"), "");
    assert_eq!(restart_link("3", "mtu", "9000"), "");
    assert_eq!(restart_link("5", "queues/rx-1", ""), "");
    assert_eq!(restart_link("7", "mtu", "9000"), "port-downed(a/1) warn, port-flaps(a/1) hold");
}

#[tokio::test]
async fn administratively_disabled_network_port_triggers_no_repair_even_after_a_reboot() {
    let mut machine = Machine::new();
    machine.port("a", "link_layer", "Ethernet");
    machine.write("sys/class/infiniband/a/device/net/eth1/name", "");
    machine.write("sys/class/net/eth1/flags", "0x1002");
    machine.port("a", "state", "1: DOWN");
    machine.inspector = None;
    assert_eq!(machine.after(5), "port-down(a/1) unknown");
    assert_eq!(machine.after(5), "port-down(a/1) hold");
    machine.boot("second", 1_000);
    machine.after(60);
    assert_eq!(machine.after(60 * MINUTE), "port-down() hold");
    machine.write("sys/class/net/eth1/flags", "0x1003");
    machine.after(5);
    assert_eq!(machine.after(5 * MINUTE), "port-down() reboot");
}

#[tokio::test]
async fn enabling_the_link_flap_check_raises_no_fault_for_flaps_that_occurred_while_disabled() {
    let mut machine = Machine::new();
    let off = MachineCheckSettings { action: "off".to_owned(), ..Default::default() };
    let checks =
        MachineChecks { checks: [("port-flaps".to_owned(), off)].into(), ..Default::default() };
    machine.inspector.as_mut().unwrap().settings.checks = Some(checks);
    machine.port("a", "counters/link_downed", "6");
    machine.after(30);
    machine.inspector.as_mut().unwrap().settings.checks = None;
    assert_eq!(machine.after(20 * MINUTE), "port-downed(a/1) warn");
}

#[tokio::test]
async fn devices_assigned_to_a_virtual_machine_before_the_first_scan_trigger_no_repair() {
    for (driver, extra_file, expected) in [
        ("vfio-pci", "vendor", "nvme-missing() warn, port-down() warn"),
        ("vfio-pci", "physfn", "nvme-missing() reboot, port-down() reboot"),
        ("other", "vendor", "nvme-missing() reboot, port-down() reboot"),
    ] {
        let mut machine = Machine::new();
        for (address, class) in [("0000:51:00.0", "0x020700"), ("0000:61:00.0", "0x010802")] {
            let device = format!("sys/bus/pci/devices/{address}");
            machine.write(&format!("{device}/class"), class);
            machine.write(&format!("{device}/{extra_file}"), "");
            std::os::unix::fs::symlink(driver, machine.path(&format!("{device}/driver"))).unwrap();
        }
        machine.configured =
            Some(MachineExpectations { ports: Some(3), nvme: Some(1), ..Default::default() });
        machine.port("a", "state", "2: INIT");
        machine.boot("second", 60);
        assert!(machine.after(5).ends_with("port-down() hold"));
        machine.port("a", "state", "4: ACTIVE");
        machine.boot("second", 1_000);
        machine.after(5);
        assert_eq!(machine.after(60 * MINUTE), expected, "{driver} {extra_file}");
    }
}
