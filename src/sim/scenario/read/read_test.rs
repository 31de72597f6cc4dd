use crate::parse;

const CONFIG: &str = "\
config:
  providers:
    cloud: {type: fake}
  pools:
    training: {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 1, max_nodes: 4}
";

fn problems(rest: &str) -> Vec<String> {
    let text = format!("name: t\nduration: 5m\n{CONFIG}{rest}");
    match parse(&text, "t.yaml") {
        Ok(_) => Vec::new(),
        Err(error) => error.to_string().lines().map(str::to_owned).collect(),
    }
}

const ASSERTIONS: &str = "assertions:\n  - lost_nodes: 0\n";

/// Invalid scenario fragments, each with the expected error message.
const INVALID_SCENARIOS: &[(&str, &str)] = &[
    ("", "t.yaml:1:1: assertions: no assertion"),
    (
        "timeline:\n  - lod: {pool: training, to: 5}\n    at: 1s\n",
        "unknown key `lod`; did you mean `load`?",
    ),
    (
        "timeline:\n  - {at: 6m, load: {pool: training, to: 5}}\n",
        "t.yaml:9:10: timeline[0].at: this time is after the end of the scenario, whose duration is 5m",
    ),
    (
        "timeline:\n  - {at: 1m, load: {pool: trainig, to: 5}}\n",
        "there is no pool `trainig`; did you mean `training`?",
    ),
    ("timeline:\n  - {at: 1m, load: {pool: training, to: -5}}\n", "`-5` is out of range: 0 to 100"),
    (
        "timeline:\n  - {at: 1m, fail: {pool: training, nodes: -1, how: silent}}\n",
        "`-1` is out of range: 1 to 1000000",
    ),
    ("timeline:\n  - {at: 1m, fail: {pool: training, how: silen}}\n", "did you mean `silent`?"),
    ("timeline:\n  - {at: 1m, fail: {pool: training, how: xid}}\n", "write for example `xid: 79`"),
    (
        "timeline:\n  - {at: 1m, fail: {pool: training, how: silent, xid: 3}}\n",
        "has no effect with `how: silent`",
    ),
    (
        "timeline:\n  - {at: 1m, fail: {pool: training, nodes: 1, percent: 3, how: silent}}\n",
        "keep one of them",
    ),
    ("timeline:\n  - {at: 1m}\n", "exactly one step besides `at`, found 0"),
    ("timeline:\n  - {load: {pool: training, to: 5}}\n", "write for example `at: 30s`"),
    ("timeline:\n  - {at: -1m, load: {pool: training, to: 5}}\n", "timeline[0].at"),
    (
        "timeline:\n  - {at: 1m, drought: {provider: clod}}\n",
        "there is no provider `clod`; did you mean `cloud`?",
    ),
    ("timeline:\n  - {at: 1m, apply: {config: nowhere.yaml}}\n", "cannot read nowhere.yaml"),
    (
        "jobs: [{pool: training, machines: 1}]\nfailures: {trace: nowhere.json}\n",
        "t.yaml:9:19: failures.trace: cannot read nowhere.json",
    ),
    (
        "jobs: [{pool: training, machines: 1}]\nfailures: {trace: a, per_1000_node_days: 1}\n",
        "failures.per_1000_node_days: this key has no effect with `failures.trace`",
    ),
    (
        "jobs: [{pool: training, machines: 1}]\nreservation: {host_repair_time: {median: 2h}}\n",
        "write for example `mean: 189h`",
    ),
    (
        "jobs: [{pool: training, machines: 1}]\nreservation: {host_repair_time: {median: 2h, mean: 1h}}\n",
        "the mean is below the median",
    ),
    ("clouds:\n  clod: {boot_delay: 1m}\n", "did you mean `cloud`?"),
    ("clouds:\n  cloud: {capacity: {h100-8x: -2}}\n", "`-2` is out of range"),
    (
        "assertions:\n  - machines_bought: {min: 4, max: 2}\n",
        "min 4 is above max 2, so the assertion can never pass",
    ),
    ("assertions:\n  - machines_bought: {}\n", "no limit; add `min` or `max`"),
    ("assertions:\n  - {at: 4m, within: 2m, lost_nodes: 0}\n", "extends beyond the end"),
    ("assertions:\n  - {within: 2m, lost_nodes: 0}\n", "requires a start time in `at`"),
    (
        "assertions:\n  - {at: 1m, lost_nodes: 0, replacements: 0}\n",
        "exactly one condition, found 2",
    ),
    ("assertions:\n  - pool: {name: training}\n", "the pool assertion has no condition"),
    ("assertions:\n  - pool: {name: train, size: 1}\n", "there is no pool `train`"),
    ("assertions:\n  - nothing_bought_twice: false\n", "this condition accepts only `true`"),
    ("assertions:\n  - lost_node: 0\n", "did you mean `lost_nodes`?"),
    (
        "assertions:\n  - event: {kind: node-cordonned, count: 0}\n",
        "unknown value `node-cordonned`; did you mean `node-cordoned`?",
    ),
    (
        "assertions:\n  - event: {kind: xyz}\n",
        "unknown value `xyz`; one of session-opened, fleet-spec-applied,",
    ),
];

#[test]
fn invalid_scenarios_are_reported_with_position_and_hint() {
    for &(rest, expected) in INVALID_SCENARIOS {
        let rest = if rest.contains("assertions") || rest.is_empty() {
            rest.to_owned()
        } else {
            format!("{rest}{ASSERTIONS}")
        };
        let found = problems(&rest);
        assert!(found.iter().any(|one| one.contains(expected)), "{rest}\n{found:#?}");
        assert!(found.iter().all(|one| one.starts_with("t.yaml:")), "{found:#?}");
    }
    assert_eq!(problems(ASSERTIONS), [""; 0]);
}

#[test]
fn inline_config_is_validated_and_real_providers_are_rejected() {
    let text = "name: t\nduration: 1m\nconfig:\n  pools:\n    a: {min_node: 1}\nassertions: [{lost_nodes: 0}]\n";
    let error = parse(text, "t.yaml").unwrap_err().to_string();
    assert!(
        error.contains(
            "t.yaml:5:9: config.pools.a.min_node: unknown key `min_node`; did you mean `min_nodes`?"
        ),
        "{error}"
    );
    let error = parse("nme: t\n", "t.yaml").unwrap_err().to_string();
    for expected in
        ["did you mean `name`?", "duration: 10m", "config: fleet.yaml", "name: basic-fleet"]
    {
        assert!(error.contains(expected), "{expected}\n{error}");
    }
}

#[test]
fn scenario_steps_can_reference_pools_that_a_later_apply_step_creates() {
    let rest = "\
timeline:
  - at: 1m
    apply:
      force: true
      config:
        providers: {other: {type: fake}}
        pools:
          later: {provider: other, instance_type: a100-1x, region: eu, min_nodes: 1, max_nodes: 2}
  - {at: 2m, load: {pool: later, to: 9}}
assertions:
  - instances: {provider: other, count: {min: 1}}
";
    assert_eq!(problems(rest), [""; 0]);
}

#[test]
fn simulating_a_production_config_uses_fake_providers_and_removes_external_endpoints() {
    let path = navarch_testing::workspace_path("deploy/examples/reference.yaml");
    let text = format!("name: t\nduration: 1m\nconfig: {}\n{ASSERTIONS}", path.display());
    let yaml = parse(&text, "t.yaml").unwrap().config.yaml.write();
    let fleet = navarch_config::parse_fleet(&yaml, "").unwrap();
    assert!(fleet.pools.len() == 2 && fleet.providers.iter().all(|one| one.r#type == "fake"));
    assert!(!yaml.contains(".example") && !yaml.contains("SLACK_URL"), "{yaml}");
}

#[test]
fn simulated_cloud_uses_the_prices_configured_for_the_real_provider() {
    for (real, simulated) in [("p5.48xlarge", "h100-8x"), ("new.large", "new.large")] {
        let provider = format!("{{type: aws, region: us-east-1, prices: {{{real}: 55}}}}");
        let pool = format!("{{provider: c, instance_type: {real}, image: ami-1, max_nodes: 1}}");
        let config = format!("config: {{providers: {{c: {provider}}}, pools: {{p: {pool}}}}}");
        let scenario = parse(&format!("name: t\nduration: 1m\n{config}\n{ASSERTIONS}"), "t.yaml");
        let types = scenario.unwrap().clouds["c"].options(0).types;
        assert_eq!(types.iter().find(|one| one.name == simulated).unwrap().price_per_hour, 55.0);
    }
}
