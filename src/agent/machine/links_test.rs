//! Tests of ports and links over time. `tests/peers/machine_links.py` has the single readings.

use navarch_fuzz::Target;
use navarch_proto::api::MachineExpectations;

use super::tests::{MINUTE, Machine};

const ADDRESS: &str = "0000:0000:0000:0000:0000:ffff:0a00:0001";
const ROUTE: &str = "eth1 00000000 0100000A 0003 0 0 100 00000000";

/// Returns a machine whose port `a/1` uses RoCE and has an address.
fn roce() -> Machine {
    let mut machine = Machine::new();
    machine.write("sys/class/infiniband/a/device/net/eth1/name", "");
    machine.port("a", "link_layer", "Ethernet");
    machine.port("a", "gids/0", ADDRESS);
    machine.port("a", "gid_attrs/types/0", "RoCE v2");
    machine.port("a", "gid_attrs/ndevs/0", "eth1");
    assert_eq!(machine.after(30), "");
    machine
}

#[tokio::test]
async fn lost_gid_holds_the_node_after_a_delay_and_never_starts_a_repair() {
    let mut machine = roce();
    machine.port("a", "gids/0", "::");
    assert_eq!(machine.after(30), "");
    machine.inspector = None;
    assert_eq!(machine.after(MINUTE), "port-gid(a/1) hold");
    assert_eq!(machine.after(60 * MINUTE), "port-gid(a/1) hold");
    machine.port("a", "gids/0", ADDRESS);
    machine.after(30);
    assert_eq!(machine.after(10 * MINUTE), "");
}

#[tokio::test]
async fn port_of_the_default_route_counts_toward_the_number_that_other_nodes_report() {
    let mut machine = roce();
    machine.write("proc/net/route", ROUTE);
    machine.majority = Some(MachineExpectations { ports: Some(2), ..Default::default() });
    assert_eq!(machine.after(30), "");
}

#[tokio::test]
async fn down_port_only_holds_the_node_while_the_routing_table_is_unreadable() {
    let mut machine = Machine::new();
    machine.write("proc/net/route/is-a-directory", "");
    assert_eq!(machine.after(30), "");
    machine.port("a", "state", "1: DOWN");
    machine.after(30);
    assert!(machine.after(10 * MINUTE).starts_with("port-down(a/1) hold"));
    std::fs::remove_dir_all(machine.path("proc/net/route")).unwrap();
    machine.after(30);
    assert!(machine.after(10 * MINUTE).starts_with("port-down(a/1) reboot"));
}

#[tokio::test]
async fn fuzz_malformed_gid_tables_and_routes_never_request_a_repair() {
    let ipv6_route = "0 00 0 00 fe80 00000400 00000001 00000000 00450003 eth1";
    let seed = [ADDRESS, "RoCE v2", "eth1", ROUTE, ipv6_route].join("\n");
    let words = &["::", "fe80::1", "fd00::1", "IB/RoCE v1", "lo", "ffffffff"];
    Target::document("machine-addresses", words).cases(100).seed(seed.into_bytes()).check(
        |input| {
            let (mut machine, text) = (roce(), String::from_utf8_lossy(input));
            let mut lines = text.lines();
            for file in ["gids/0", "gid_attrs/types/0", "gid_attrs/ndevs/0"] {
                machine.port("a", file, lines.next().unwrap_or_default());
            }
            for file in ["proc/net/route", "proc/net/ipv6_route"] {
                machine.write(file, lines.next().unwrap_or_default());
            }
            machine.after(MINUTE);
            let found = machine.after(60 * MINUTE);
            assert!(
                ["", "port-gid(a/1) hold", "port-gid(a/1) unknown"].contains(&&*found),
                "{found}"
            );
        },
    );
}

#[tokio::test]
async fn fuzz_malformed_files_of_pcie_bridges_never_request_a_repair() {
    const ROOT: &str = "sys/devices/pci0000:00/0000:00:01.0";
    let files = [
        ("aer_rootport_total_err_fatal", "0"),
        ("aer_dev_fatal", "TOTAL_ERR_FATAL 0"),
        ("max_link_width", "16"),
        ("0000:01:00.0/max_link_width", "16"),
        ("0000:01:00.0/current_link_width", "16"),
        ("0000:01:00.0/current_link_speed", "32.0 GT/s PCIe"),
    ];
    let seed = files.map(|(_, text)| text).join("\n");
    let words = &["Unknown", "2.5 GT/s", "8", "63"];
    Target::document("machine-bridges", words).cases(100).seed(seed.clone().into_bytes()).check(
        |input| {
            let (mut machine, card) =
                (Machine::new(), format!("{ROOT}/0000:01:00.0/0000:02:00.0/0000:03:00.0"));
            machine.write(&format!("{card}/vendor"), "0x15b3");
            machine.port("c", "state", "4: ACTIVE");
            std::fs::create_dir_all(machine.path("sys/bus/pci/devices")).unwrap();
            for link in ["sys/bus/pci/devices/0000:03:00.0", "sys/class/infiniband/c/device"] {
                std::os::unix::fs::symlink(machine.path(&card), machine.path(link)).unwrap();
            }
            for text in [seed.as_str(), &*String::from_utf8_lossy(input)] {
                for ((file, _), line) in files.iter().zip(text.lines()) {
                    machine.write(&format!("{ROOT}/{file}"), line);
                }
                machine.after(MINUTE);
            }
            let found = machine.after(60 * MINUTE);
            assert!(!found.contains("reboot") && !found.contains("replace"), "{found}");
        },
    );
}
