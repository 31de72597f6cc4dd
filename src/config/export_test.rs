use std::fs;

use navarch_proto::fleet::{FleetSpec, autoscaling::Strategy};

use crate::{
    every_key_test::EVERYTHING, export, load_text, parse, parse_fleet, read_source, with_pools,
};

const BASE: &str = "providers: {c: {type: fake}}\n";
const POOL: &str = "{provider: c, instance_type: t, max_nodes: 2}";

fn fleet(text: &str) -> FleetSpec {
    let mut fleet = parse(text, "fleet.yaml").unwrap_or_else(|error| panic!("{error}")).fleet;
    // The keys of a single replica are not exported.
    fleet.settings.iter_mut().for_each(|settings| settings.attachment = None);
    fleet
}

fn assert_reads_back(spec: &FleetSpec) {
    let text = export(spec).write();
    assert_eq!(&parse_fleet(&text, "").unwrap_or_else(|error| panic!("{error}\n{text}")), spec);
}

#[test]
fn exported_configuration_reads_back_unchanged() {
    let zeros = "server: {enabled_health_checks: []}\ninstance_manager: {retain_terminated: 0s}";
    for text in [EVERYTHING, include_str!("../../deploy/examples/reference.yaml"), zeros] {
        assert_reads_back(&fleet(text));
    }
}

#[test]
fn stored_false_survives_an_export_and_an_omitted_key_shows_its_default_in_the_diff() {
    let pool =
        POOL.replace('}', ", health: {unhealthy_after: 3}, autoscaling: {type: predictive}}");
    let file = fleet(&format!("{BASE}pools: {{a: {pool}}}"));
    let mut stored = file.clone();
    stored.pools[0].auto_replace = false;
    let strategy = &mut stored.pools[0].autoscaling.as_mut().unwrap().strategy;
    let Some(Strategy::Predictive(predictive)) = strategy else { panic!("{strategy:?}") };
    predictive.scale_down = false;
    assert_reads_back(&stored);
    let changes = ["autoscaling.scale_down", "health.auto_replace"];
    assert_eq!(
        crate::diff(&stored, &file),
        changes.map(|key| format!("pools.a.{key}: false -> true"))
    );
}

#[test]
fn exported_strings_with_yaml_special_syntax_read_back_unchanged() {
    let mut spec = fleet(&format!("{BASE}pools: {{a: {POOL}}}"));
    for text in ["no", "null", "1.10", "~", "<<", "a: b #c", "", " x", "é\u{2028}", "*a", "\"'"] {
        spec.pools[0].labels.insert(format!("k{}", text.len()), text.to_owned());
        assert_reads_back(&spec);
    }
    for text in [
        "#a\n\n  b\n",
        " a\n",
        "a\n\n",
        "a\r\nb\r\n",
        "a\n\tb\n",
        "a\n  \nb\n",
        "\u{feff}a\n",
        "---\na",
    ] {
        (spec.policy_yaml, spec.pools[0].user_data) = (text.to_owned(), text.to_owned());
        assert_reads_back(&spec);
    }
}

#[test]
fn applying_the_config_of_one_pool_leaves_other_pools_and_server_settings_unchanged() {
    let base = fleet(&format!("{BASE}pools: {{a: {POOL}, b: {POOL}}}"));
    let text = format!(
        "server: {{heartbeat_interval: 1s}}\npools: {{a: {0}, b: {0}}}",
        POOL.replace('2', "5")
    );
    let apply = |name: &str| with_pools(base.clone(), &text, &[].into(), &[name.to_owned()]);
    assert_eq!(crate::diff(&base, &apply("a").unwrap().0), ["pools.a.max_nodes: 2 -> 5"]);
    assert!(apply("z").unwrap_err().to_string().contains("no pool `z`"));
}

#[test]
fn config_directory_is_merged_recursively_and_a_pool_defined_twice_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    let error = || read_source(folder.path()).unwrap_err().to_string();
    assert!(error().contains("no *.yaml"));
    fs::create_dir(folder.path().join("pools")).unwrap();
    write("base.yaml", &format!("\u{feff}{BASE}server: {{health_policy: ./policy.yaml}}"));
    write("policy.yaml", "rules: []");
    write(".editor.yaml", "other: 1");
    write("pools/a.YML", &format!("pools: {{a: {POOL}}}"));
    let (text, path) = read_source(folder.path()).unwrap();
    let spec = load_text(&text, &path).unwrap().0.fleet;
    assert_eq!((spec.pools.len(), spec.policy_yaml.as_str()), (1, "rules: []"));
    write("z.yaml", "pools:\n  ab:\n    user_data: \"a\\nb\"\n");
    let wrong = load_text(&read_source(folder.path()).unwrap().0, &path).unwrap_err().to_string();
    assert!(wrong.contains("z.yaml:3:5: pools.ab.user_data: must be `agent`"), "{wrong}");
    write("z.yaml", "pools: {}\n---\nserver: {}");
    assert!(error().contains("several documents"), "{}", error());
    write("z.yaml", &format!("pools: {{a: {POOL}}}"));
    assert!(error().contains("z.yaml:1") && error().contains("pools/a.YML"), "{}", error());
}
