use navarch_fleet::Mode;

use crate::{diff, export, mistakes_test::refusal, parse, parse_fleet};

fn file(keys: &str) -> String {
    format!("server: {{scheduler: {{type: kubernetes}}}}\npools: {{racks: {{{keys}}}}}")
}

#[test]
fn external_pool_needs_no_provider_and_defaults_to_observe_with_all_repairs() {
    let config = parse("pools: {racks: {external: {}}}", "f").unwrap();
    let pool = &config.fleet.pools[0];
    assert_eq!((Mode::of(pool), pool.auto_replace, pool.max_nodes), (Mode::Observe, true, 0));
    assert_eq!(config.warnings, Vec::<String>::new());
}

#[test]
fn each_key_of_an_external_pool_is_exported_and_appears_in_a_diff() {
    let plain = parse_fleet(&file("external: {}"), "f").unwrap();
    assert_eq!(parse_fleet(&export(&plain).write(), "f").unwrap(), plain);
    for keys in [
        "external: {node_selector: {nvidia.com/gpu.present: 'true'}}",
        "external: {price_per_hour: 12.5}",
        "external: {restart: command}",
        "external: {restart: redfish, bmcs: [{node: a, bmc_url: 'https://b', bmc_user: c}]}",
        "external: {}, mode: cordon",
        "external: {}, spares: 2",
        "external: {}, budget: {dollars_a_month: 10}",
        "external: {}, health: {repair: [reboot], preflight: check-gpus}",
        "external: {}, scheduler: {drain_deadline: 2h}",
    ] {
        let spec = parse_fleet(&file(keys), "f").unwrap();
        assert_eq!(parse_fleet(&export(&spec).write(), "f").unwrap(), spec, "{keys}");
        assert!(!diff(&plain, &spec).is_empty(), "{keys}");
    }
}

#[test]
fn mistakes_in_an_external_pool_name_their_remedy() {
    for (keys, expected) in [
        ("external: ~", "write `external: {}`"),
        ("external: {}, provider: c", "keep one of them"),
        ("external: {}, max_nodes: 4", "max_nodes: does not apply to an external pool"),
        ("external: {}, image: x", "image: does not apply to an external pool"),
        ("external: {}, labels: {a: b}", "use `external.node_selector`"),
        ("external: {}, spares_from: b", "set `spares` in this pool"),
        ("external: {}, budget: {dollars_a_month: 9, then: hold}", "remove `then`"),
        ("external: {restart: redfish}", "bmcs"),
        ("external: {bmcs: [{node: a, bmc_url: 'https://b'}]}", "needs `restart: redfish`"),
        (
            "external: {restart: redfish, bmcs: [{node: a, bmc_url: 'https://b'}, {node: c, bmc_url: 'https://b/'}]}",
            "`c` has the `bmc_url` of another node",
        ),
        ("external: {}, mode: repiar", "repair"),
        ("external: {partition: gpu}", "needs a scheduler with `type: slurm`"),
        ("external: {partition: gpu, node_selector: {a: b}}", "keep one of them"),
        ("external: {node_selector: {a: 'b,c'}}", "`b,c` can never match"),
    ] {
        let error = refusal(&file(keys));
        assert!(error.contains(expected), "{keys}: {error}");
    }
}

#[test]
fn status_taint_is_the_default_and_turning_it_off_is_exported() {
    for (keys, expected) in [("", true), (", kubernetes: {status_taint: false}", false)] {
        let text = file(&format!("external: {{}}, scheduler: {{type: kubernetes{keys}}}"));
        let fleet = parse_fleet(&text, "f").unwrap();
        let cluster = fleet.pools[0].notifier.as_ref().and_then(|one| one.kubernetes.as_ref());
        assert_eq!(cluster.unwrap().uses_status_taint, expected);
        assert_eq!(parse_fleet(&export(&fleet).write(), "f").unwrap(), fleet);
    }
}
