//! Tests of the lookup of nodes by host name and address.

use navarch_analysis::find_nodes;

use crate::{
    harness::{Fleet, launch_request, launch_result, node_request, register},
    instance::lifecycle::{gone, terminate},
};

fn add(fleet: &mut Fleet, id: &str, host: &str, address: &str) {
    let mut request = node_request(id, &[]);
    let metadata = request.metadata.as_mut().unwrap();
    [metadata.hostname, metadata.internal_ip, metadata.external_ip] =
        [host, address, address].map(str::to_owned);
    fleet.accept(register(request, ""));
}

fn find(fleet: &Fleet, name: &str) -> String {
    let found = find_nodes(&fleet.state, &[name.to_owned()], |nodes| {
        nodes.iter().map(|node| node.id.as_str()).collect::<Vec<_>>().join(" ")
    });
    found.concat()
}

#[test]
fn node_name_is_an_id_or_else_a_host_name_or_an_address() {
    let mut fleet = Fleet::configured();
    add(&mut fleet, "a", "gpu-1.east", "10.0.0.1");
    add(&mut fleet, "b", "gpu-1.west", "fd00::2");
    add(&mut fleet, "c", "GPU-2", "");
    add(&mut fleet, "d", "gpu-2.west", "");
    add(&mut fleet, "e", "a", "");
    for (name, ids) in [
        ("a", "a"),
        ("Gpu-1.East.", "a"),
        ("gpu-1", "a b"),
        ("gpu-1.north", ""),
        ("gpu-2", "c"),
        ("gpu-2.east", "c"),
        ("gpu-2.west", "d"),
        ("gpu-2.east,gpu-1.east", ""),
        ("10.0.0.1", "a"),
        ("FD00:0::02", "b"),
        ("10", ""),
        ("", ""),
    ] {
        assert_eq!(find(&fleet, name), ids, "{name}");
    }
}

#[test]
fn node_name_refers_to_a_terminated_node_only_until_it_is_reused() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_result("i1", "old"));
    add(&mut fleet, "old", "gpu-1", "");
    fleet.accept(terminate("i1"));
    fleet.accept(gone("i1"));
    assert_eq!(find(&fleet, "gpu-1"), "old");
    add(&mut fleet, "new", "gpu-1.east", "");
    assert_eq!(find(&fleet, "gpu-1"), "new");
}
