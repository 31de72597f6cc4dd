use super::*;
use crate::members;

fn lines(export: &Export) -> Vec<&str> {
    export.text.lines().skip_while(|line| line.starts_with('#')).collect()
}

#[test]
fn slurm_tree_export_has_one_root_unique_switch_names_and_a_switch_for_unlocated_nodes() {
    let nodes = members(&["a s1/l", "b s2/l", "c s2/m", "d s2", "e -", "n10 top", "n9 top"]);
    let expected = [
        "SwitchName=root Switches=s1,s2,top,unknown",
        "SwitchName=unknown Nodes=e",
        "SwitchName=s1 Switches=s1.l",
        "SwitchName=s1.l Nodes=a",
        "SwitchName=s2 Switches=m,s2-nodes,s2.l",
        "SwitchName=s2-nodes Nodes=d",
        "SwitchName=s2.l Nodes=b",
        "SwitchName=m Nodes=c",
        "SwitchName=top Nodes=n9,n10",
    ];
    assert_eq!(lines(&slurm_tree(&nodes, NodeNames::NodeId).unwrap()), expected);
}

#[test]
fn reserved_long_and_colliding_switch_names_become_valid_and_unique() {
    let long = ["x", "y"].map(|end| format!("{end} {}{end}", "w".repeat(79)));
    let fixed =
        ["a root", "b unknown", "c s/l", "d t/l", "e s.l", "f -", "g n-12345678901234567890"];
    let nodes = members(&[&fixed[..], &[&long[0], &long[1]]].concat());
    let export = slurm_tree(&nodes, NodeNames::NodeId).unwrap();
    let name = |line: &&str| line.split(['=', ' ']).nth(1).unwrap().to_owned();
    let names: BTreeSet<_> = lines(&export).iter().map(name).collect();
    assert_eq!((names.len(), lines(&export).len()), (12, 12), "{}", export.text);
    assert!(
        names.iter().all(|name| name.len() <= 64 && !name.ends_with("1234567890")),
        "{names:?}"
    );
    assert!(lines(&export).contains(&"SwitchName=s.l Nodes=e"), "{}", export.text);
}

#[test]
fn slurm_block_export_groups_nodes_by_nvlink_domain_or_else_by_leaf_switch() {
    let nodes = members(&["a s/2 x", "b s/3 x", "c s/3 x", "d s/1 own", "e s/1", "f -"]);
    let export = slurm_block(&nodes, NodeNames::NodeId, &[]).unwrap();
    let expected = [
        "BlockName=1 Nodes=d,e",
        "BlockName=x Nodes=a,b,c",
        "# Smaller than the first block size: BlockName=unknown Nodes=f",
        "BlockSizes=2",
    ];
    assert_eq!((lines(&export), export.omitted.concat()), (expected.to_vec(), "f".to_owned()));
    let export = slurm_block(&nodes, NodeNames::NodeId, &[1, 4]).unwrap();
    assert_eq!(lines(&export)[2..], ["BlockName=unknown Nodes=f", "BlockSizes=1,4"]);
}

#[test]
fn newline_in_an_nvlink_domain_name_cannot_inject_a_line_into_topology_conf() {
    let nodes = members(&["a - x\nInclude=y", "b - x\nInclude=y"]);
    let export = slurm_block(&nodes, NodeNames::NodeId, &[]).unwrap();
    assert!(lines(&export)[0].starts_with("BlockName=xIncludey-"), "{}", export.text);
}

#[test]
fn slurm_block_export_rejects_invalid_block_sizes() {
    let nodes = members(&["a l", "b l"]);
    for (sizes, problem) in [
        (&[0][..], "0 is not"),
        (&[2, 6], "6 cannot follow 2"),
        (&[2, 5], "5 cannot follow 2"),
        (&[2, 2], "2 cannot follow 2"),
        (&[1, 1 << 16], "too large"),
        (&[3], "at most 2"),
    ] {
        let error = slurm_block(&nodes, NodeNames::NodeId, sizes).unwrap_err();
        assert!(error.contains(problem), "{error}");
    }
}

#[test]
fn slurm_export_strips_dns_domains_and_rejects_invalid_or_duplicate_host_names() {
    let export = |hosts: &[&str]| {
        let node = |(host_name, id)| Member { id, host_name, ..Member::default() };
        let nodes: Vec<_> = hosts.iter().copied().zip(["i-1", "i-2"]).map(node).collect();
        slurm_tree(&nodes, NodeNames::HostName).map_or_else(|error| error, |export| export.text)
    };
    for (hosts, expected) in [
        (&["a.example", "b"][..], "SwitchName=unknown Nodes=a,b\n"),
        (&["a.example", "a"], "\"i-1\" and \"i-2\" have the same host name \"a\""),
        (&["a[1-9]"], "node \"i-1\" has the host name \"a[1-9]\""),
        (&[""], "--names node-id"),
        (&[], "no nodes"),
    ] {
        assert!(export(hosts).contains(expected), "{}", export(hosts));
    }
}
