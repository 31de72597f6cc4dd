//! End-to-end tests of `navarch sim`: the built-in scenarios, reports and error messages.

use std::{
    collections::BTreeSet,
    fs,
    process::{Command, Output},
};

use serde_json::Value;

fn navarch(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_navarch")).args(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|error| {
        panic!("{error}\n{}\n{}", text(&output.stdout), text(&output.stderr))
    })
}

fn scenario(duration: &str, assertions: &str) -> String {
    format!(
        "\
name: tiny <script>
duration: {duration}
config:
  providers: {{cloud: {{type: fake}}}}
  pools:
    training: {{provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 2, max_nodes: 4}}
assertions: {assertions}
"
    )
}

/// Defines one test for each built-in scenario, so that the scenarios run in parallel.
macro_rules! built_in_scenarios {
    ($($name:ident)*) => {
        const TESTED_SCENARIOS: &[&str] = &[$(stringify!($name)),*];

        mod built_in_scenario_passes {
            $(#[test] fn $name() { super::assert_scenario_passes(stringify!($name)); })*
        }
    };
}

built_in_scenarios! {
    bad_health_check basic_fleet buggy_jobs capacity_drought cordon_and_drain fault_of_a_rack
    full_reservation gpu_beyond_repair gpu_failure gpu_reset image_too_slow live_smoke
    paused_replacement places_of_a_rack queue_burst refusing_provider scaled_by_mistake
    scheduled_day thousand_nodes warm_spares window_ends
}

fn assert_scenario_passes(name: &str) {
    let file = format!("deploy/scenarios/{}.yaml", name.replace('_', "-"));
    let output = navarch(&["sim", "run", "-o", "json", &file]);
    for assertion in json(&output)["assertions"].as_array().unwrap() {
        assert_eq!(assertion["passed"], true, "{assertion:#}");
    }
    assert!(output.status.success());
}

#[test]
fn every_scenario_file_is_listed_and_tested() {
    let files = fs::read_dir("deploy/scenarios").unwrap().map(|entry| entry.unwrap().path());
    let stems = files.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned());
    let stems: BTreeSet<_> = stems.collect();
    let listed = text(&navarch(&["sim", "list", "-o", "name"]).stdout);
    assert_eq!(listed.lines().count(), stems.len());
    assert_eq!(listed.lines().map(str::to_owned).collect::<BTreeSet<_>>(), stems);
    // `a-month` needs an optimized build, so `.ci/run --long` runs it instead.
    let tested = TESTED_SCENARIOS.iter().chain(&["a-month"]).map(|name| name.replace('_', "-"));
    assert_eq!(tested.collect::<BTreeSet<_>>(), stems);
}

#[test]
fn same_seed_gives_same_event_log_and_other_seed_differs() {
    let hash = |name: &str, seed: &str| {
        let run = json(&navarch(&["sim", "run", name, "--seed", seed, "-o", "json"]));
        run["journal_hash"].as_str().unwrap().to_owned()
    };
    for name in ["gpu-failure", "capacity-drought"] {
        assert_eq!(hash(name, "7"), hash(name, "7"), "{name}");
        assert_ne!(hash(name, "7"), hash(name, "8"), "{name}");
    }
}

#[test]
fn failed_assertion_exits_with_code_1_and_appears_in_reports() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("tiny.yaml");
    let wrong = "[{machines_bought: 3}, {at: 0s, within: 1m, pool: {name: training, size: 2}}]";
    fs::write(&file, scenario("2m", wrong)).unwrap();
    let report = folder.path().join("report");
    let arguments = ["sim", "run", file.to_str().unwrap(), "--report", report.to_str().unwrap()];
    let output = navarch(&arguments);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output.stderr));
    let table = text(&output.stdout);
    assert!(table.contains("FAIL") && table.contains("machines bought: 2 (at 2m)"), "{table}");
    assert!(text(&output.stderr).contains("1 assertion failed"));
    let page = fs::read_to_string(report.join("report.html")).unwrap();
    for expected in ["<svg", "Pool training", "FAIL", "tiny &lt;script&gt;", "pool-created"] {
        assert!(page.contains(expected), "{expected}\n{page}");
    }
    for foreign in ["<script", "src=", "href=", "url("] {
        assert!(
            !page.contains(foreign),
            "the report must be self-contained, but contains {foreign}"
        );
    }
    let run: Value =
        serde_json::from_slice(&fs::read(report.join("report.json")).unwrap()).unwrap();
    assert_eq!((&run["passed"], &run["machines_bought"]), (&Value::Bool(false), &Value::from(2)));
}

#[test]
fn invalid_scenario_exits_with_code_2_and_shows_position() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("wrong.yaml");
    fs::write(&file, scenario("2m", "[{machines_bougt: 3}]")).unwrap();
    for command in ["validate", "run"] {
        let output = navarch(&["sim", command, file.to_str().unwrap()]);
        let error = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(error.contains("wrong.yaml:7:15: assertions[0].machines_bougt"), "{error}");
        assert!(error.contains("did you mean `machines_bought`?"), "{error}");
    }
    let output = navarch(&["sim", "run", "basic-flet"]);
    assert!(text(&output.stderr).contains("did you mean `basic-fleet`?"));
    fs::write(&file, scenario("2m", "[{machines_bought: 2}]")).unwrap();
    let output = navarch(&["sim", "validate", file.to_str().unwrap()]);
    assert!(output.status.success() && text(&output.stdout).contains("1 assertions in 2m"));
}

#[test]
fn real_time_simulation_rejects_a_24_hour_scenario_unless_its_duration_limit_is_raised() {
    let output = navarch(&["sim", "run", "live-smoke", "scheduled-day", "--live"]);
    let error = text(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{error}");
    assert!(
        error.contains("scheduled-day takes 24h") && error.contains("--longest 24h"),
        "{error}"
    );
}

#[test]
fn accounted_cost_matches_the_simulated_cloud_bill() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("two-days.yaml");
    fs::write(&file, TWO_DAYS).unwrap();
    let run = json(&navarch(&["sim", "run", "-o", "json", file.to_str().unwrap()]));
    let (bill, accounted) =
        (run["dollars_spent"].as_f64().unwrap(), run["dollars_accounted"].as_f64().unwrap());
    assert!(
        (bill - accounted).abs() < 0.01,
        "the cloud billed {bill}, the group accounted {accounted}"
    );
    assert!(
        run["machines_bought"].as_u64().unwrap() > 8,
        "some machines must have been terminated"
    );
}

const TWO_DAYS: &str = "\
name: two days
duration: 48h
config:
  server: {heartbeat_interval: 30m, autoscale_interval: 10m}
  instance_manager: {stale_check_interval: 10m, registration_timeout: 2h, orphan_sweep_interval: 1h}
  providers: {cloud: {type: fake}}
  pools:
    day:
      provider: cloud
      instance_type: h100-8x
      region: eu
      max_nodes: 6
      autoscaling:
        type: scheduled
        schedule:
          - {days: [mon, tue, wed, thu, fri], start: 18, end: 24, min_nodes: 0, max_nodes: 1}
          - {days: [mon, tue, wed, thu, fri], start: 8, end: 18, min_nodes: 5, max_nodes: 6}
        fallback: {type: reactive}
    always: {provider: cloud, instance_type: a100-8x, region: eu, min_nodes: 2, max_nodes: 4}
assertions: [{at: 47h, within: 1h, spending: {min: 1000}}]
";

/// Runs a scenario with two training jobs of 8 machines (64 GPUs) each, and returns the JSON
/// output.
fn training(duration: &str, further: &str, flags: &[&str]) -> Value {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("jobs.yaml");
    fs::write(&file, format!("{JOBS}duration: {duration}\n{further}")).unwrap();
    let output = navarch(&[&["sim", "run", "-o", "json", file.to_str().unwrap()], flags].concat());
    assert!(output.status.success(), "{}", text(&output.stderr));
    json(&output)
}

fn lost(run: &Value, cause: &str) -> f64 {
    run["jobs"]["gpu_hours_lost"][cause].as_f64().unwrap()
}

const JOBS: &str = "\
name: jobs
config:
  providers: {cloud: {type: fake}}
  pools:
    training:
      {provider: cloud, instance_type: h100-8x, region: eu, min_nodes: 16, max_nodes: 18,
       health: {repair: [reset-gpu, reboot, repair-host, replace], replace_per_hour_percent: 100}}
clouds: {cloud: {boot_delay: 5m}}
reservation: {machines: 18, host_repair_time: 1h}
jobs: [{pool: training, count: 2, machines: 8, checkpoint_interval: 30m, restart_time: 6m}]
assertions: [{gpu_hours_lost: {total: {min: 1}}}]
";

fn failures(rate: u32) -> String {
    let kinds = "a: {how: xid, xid: 48}, b: {how: silent, mended_by: repair-host}, c: {how: xid, mended_by: repair-host}";
    format!("failures: {{per_1000_node_days: {rate}, kinds: {{{kinds}}}}}\n")
}

#[test]
fn strategy_comparison_injects_identical_failures_and_spare_nodes_reduce_waiting_time() {
    let compared = training("240h", &format!("{}spares: 2", failures(50)), &["--compare"]);
    let [by_hand, replacement, repair, spares] = &compared["runs"].as_array().unwrap()[..] else {
        panic!("{compared}")
    };
    let count = by_hand["jobs"]["failures"].as_f64().unwrap();
    assert!(count >= 5.0, "{compared:#}");
    let waiting = |run| lost(run, "total") - lost(run, "restart") - lost(run, "checkpoint");
    // With manual repair, each failure stops 64 GPUs for an hour. Each restart takes a tenth of an
    // hour.
    assert!((waiting(by_hand) / count - 64.0).abs() < 0.2, "{compared:#}");
    for run in [by_hand, replacement, repair, spares] {
        assert_eq!(run["jobs"]["failures"], by_hand["jobs"]["failures"]);
        assert!((lost(run, "restart") / count - 6.4).abs() < 0.01, "{compared:#}");
    }
    assert!(lost(replacement, "boot") > 0.0 && lost(repair, "purchase_or_repair") > 0.0);
    assert!(waiting(spares) * 5.0 < waiting(repair).min(waiting(replacement)), "{compared:#}");
    let delay_ms = spares["jobs"]["longest_spare_delay_ms"].as_u64().unwrap();
    assert!((60_000..=95_000).contains(&delay_ms), "a heartbeat time-out and 5 s: {delay_ms}");
}

#[test]
fn fast_forwarding_idle_simulation_time_changes_lost_gpu_hours_by_under_2_percent() {
    let play = |skips| training("8h", &format!("{}skip_idle_time: {skips}", failures(1_000)), &[]);
    let (quick, exact) = (play(true), play(false));
    assert!(
        (lost(&quick, "total") / lost(&exact, "total") - 1.0).abs() < 0.02,
        "{}\n{}",
        quick["jobs"],
        exact["jobs"]
    );
}

#[test]
fn accounted_cost_of_a_month_matches_cloud_bill_to_the_cent() {
    let scaling = "timeline: [{at: 100h, scale: {pool: training, nodes: 18}}, {at: 333h, scale: {pool: training, nodes: 16}}]";
    let run = training("720h", &format!("{}{scaling}", failures(20)), &[]);
    let [bill, accounted] =
        ["dollars_spent", "dollars_accounted"].map(|key| run[key].as_f64().unwrap());
    assert!(
        bill > 100_000.0 && (bill - accounted).abs() < 0.01,
        "the cloud billed {bill}, the group accounted {accounted}"
    );
}
