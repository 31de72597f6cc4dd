use std::{fs, os::unix::fs::symlink};

use navarch_proto::api::MachineExpectations;

use super::tests::{MINUTE, Machine};

const UP: &str = "0x1003";
const DISABLED: &str = "0x1002";
const NET: &str = "sys/class/infiniband/a/device/net";
const UNKNOWN: &str = "port-down(a/1) unknown";
const FLAPPING: &str = "port-downed(a/1) warn, port-flaps(a/1) hold";

/// A machine whose port `a/1` uses RoCE, and that is expected to have both of its ports.
struct Roce {
    machine: Machine,
    link_downed: u32,
}

impl Roce {
    fn new() -> Self {
        let mut roce = Self { machine: Machine::new(), link_downed: 3 };
        roce.machine.majority = Some(MachineExpectations { ports: Some(2), ..Default::default() });
        roce.machine.port("a", "link_layer", "Ethernet");
        roce.put_on_host("eth1", UP);
        assert_eq!(roce.after(30), "");
        roce
    }

    fn after(&mut self, seconds: u64) -> String {
        self.machine.after(seconds)
    }

    fn link_down(&mut self) {
        self.link_downed += 1;
        self.machine.port("a", "state", "1: DOWN");
        self.machine.port("a", "counters/link_downed", &self.link_downed.to_string());
    }

    fn link_up(&self) {
        self.machine.port("a", "state", "4: ACTIVE");
    }

    fn flap(&mut self) {
        self.link_down();
        self.link_up();
    }

    fn take_from_host(&self) {
        for folder in [NET, "sys/class/net"] {
            fs::remove_dir_all(self.machine.path(folder)).unwrap();
            fs::create_dir(self.machine.path(folder)).unwrap();
        }
    }

    fn put_on_host(&self, name: &str, flags: &str) {
        self.machine.write(&format!("{NET}/{name}/dev_port"), "0");
        self.machine.write(&format!("sys/class/net/{name}/flags"), flags);
    }

    /// Starts a Pod between two scans, so that only the counter shows the outage.
    fn start_pod(&mut self) {
        self.take_from_host();
        self.flap();
    }
}

#[tokio::test]
async fn roce_interface_that_moves_to_pods_and_back_causes_no_hold_and_no_flap() {
    for restarts_agent in [false, true] {
        let mut roce = Roce::new();
        for to_host in [false, true].repeat(4) {
            roce.link_down();
            assert_eq!(roce.after(5), UNKNOWN, "the interface is closed, but has not moved yet");
            match to_host {
                true => roce.put_on_host("eth1", UP),
                false => roce.take_from_host(),
            }
            if restarts_agent {
                roce.machine.inspector = None;
            }
            assert_eq!([roce.after(5), roce.after(30)], [UNKNOWN; 2]);
            roce.link_up();
            assert_eq!([roce.after(5), roce.after(30)], [""; 2]);
        }
    }
}

#[tokio::test]
async fn interface_moves_that_show_only_in_the_link_downed_counter_are_not_flaps() {
    let mut roce = Roce::new();
    for _ in 0..3 {
        roce.start_pod();
        assert_eq!(roce.after(30), "");
        roce.flap();
        roce.flap();
        assert_eq!(roce.after(30), "", "the next Pod has taken the interface");
        roce.put_on_host("eth1", UP);
        roce.flap();
        assert_eq!(roce.after(30), "");
    }
}

#[tokio::test]
async fn interface_that_a_pod_returns_disabled_is_no_problem_even_after_a_reboot() {
    let mut roce = Roce::new();
    roce.start_pod();
    roce.after(5);
    roce.link_down();
    roce.put_on_host("eth1", DISABLED);
    assert_eq!([roce.after(5), roce.after(60 * MINUTE)], [""; 2]);
    roce.machine.boot("second", 1_000);
    assert_eq!([roce.after(5), roce.after(60 * MINUTE)], [""; 2]);
    roce.put_on_host("eth1", UP);
    assert_eq!(roce.after(5), UNKNOWN);
    roce.link_up();
    assert_eq!(roce.after(5), "");
}

#[tokio::test]
async fn interface_with_a_new_name_or_index_counts_as_returned_from_a_pod() {
    for (name, index) in [("dev7", "7"), ("eth1", "8")] {
        let mut roce = Roce::new();
        roce.machine.write("sys/class/net/eth1/ifindex", "7");
        roce.after(30);
        roce.start_pod();
        roce.link_down();
        roce.put_on_host(name, DISABLED);
        roce.machine.write(&format!("sys/class/net/{name}/ifindex"), index);
        assert_eq!([roce.after(5), roce.after(30)], [""; 2], "{name}");
    }
}

#[tokio::test]
async fn interface_that_was_lent_before_the_first_scan_is_not_a_missing_port() {
    let mut roce = Roce::new();
    roce.take_from_host();
    roce.link_down();
    fs::remove_file(roce.machine.path("state")).unwrap();
    roce.machine.inspector = None;
    assert_eq!([roce.after(5), roce.after(60 * MINUTE)], [UNKNOWN; 2]);
}

#[tokio::test]
async fn rdma_device_that_returns_from_a_pod_in_exclusive_mode_causes_no_hold_and_no_flap() {
    let mut roce = Roce::new();
    let (card, hidden) = (roce.machine.path("sys/class/infiniband/a"), roce.machine.path("pod"));
    fs::create_dir_all(roce.machine.path("sys/bus/pci/devices/a/infiniband")).unwrap();
    symlink("mlx5_core", roce.machine.path("sys/bus/pci/devices/a/driver")).unwrap();
    for _ in 0..3 {
        roce.flap();
        roce.link_down();
        fs::rename(&card, &hidden).unwrap();
        assert_eq!(roce.after(5), "port-missing(a/1) unknown");
        fs::rename(&hidden, &card).unwrap();
        assert_eq!(roce.after(5), UNKNOWN);
        roce.link_up();
        assert_eq!(roce.after(5), "");
    }
}

#[tokio::test]
async fn dead_roce_port_on_the_host_triggers_a_reboot_whether_or_not_it_was_lent_earlier() {
    for was_lent in [false, true] {
        let mut roce = Roce::new();
        if was_lent {
            roce.start_pod();
            roce.after(5);
            roce.put_on_host("eth1", UP);
        }
        roce.link_down();
        assert_eq!(roce.after(5), UNKNOWN);
        let delay = if was_lent { MINUTE } else { 5 };
        assert!(roce.after(delay).starts_with("port-down(a/1) hold"));
        assert!(roce.after(4 * MINUTE).starts_with("port-down(a/1) reboot"));
    }
}

#[tokio::test]
async fn roce_port_on_the_host_that_is_down_for_one_scan_holds_the_node() {
    let mut roce = Roce::new();
    roce.link_down();
    roce.after(5);
    roce.link_up();
    assert_eq!(roce.after(5), "port-down(a/1) hold, port-downed(a/1) warn");
    assert!(roce.after(5 * MINUTE).starts_with("port-down(a/1) hold"));
}

#[tokio::test]
async fn flaps_count_again_as_soon_as_a_returned_interface_is_up() {
    let mut roce = Roce::new();
    roce.start_pod();
    roce.after(5);
    roce.put_on_host("eth1", UP);
    roce.flap();
    assert_eq!(roce.after(5), "");
    roce.flap();
    roce.flap();
    assert_eq!(roce.after(30), FLAPPING);
}

#[tokio::test]
async fn port_that_stays_on_the_host_is_checked_while_the_other_port_of_its_card_is_lent() {
    let mut roce = Roce::new();
    for (file, text) in [("link_layer", "Ethernet"), ("state", "1: DOWN")] {
        roce.machine.write(&format!("sys/class/infiniband/a/ports/2/{file}"), text);
    }
    roce.flap();
    roce.flap();
    assert_eq!(roce.after(30), format!("port-down(a/2) unknown, {FLAPPING}"));
}
