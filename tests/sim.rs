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
    scheduled_day shared_work thousand_nodes warm_spares window_ends
}

fn assert_scenario_passes(name: &str) {
    let file = format!("deploy/scenarios/{}.yaml", name.replace('_', "-"));
    let output = navarch(&["sim", "run", "-o", "json", &file]);
    for assertion in json(&output)["assertions"].as_array().unwrap() {
        assert_eq!(assertion["passed"], true, "{assertion:#}");
    }
    assert!(output.status.success());
    assert_eq!(text(&output.stderr), "");
}

#[test]
fn every_scenario_file_is_listed_and_tested() {
    let files = fs::read_dir("deploy/scenarios").unwrap().map(|entry| entry.unwrap().path());
    let stems = files.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned());
    let stems: BTreeSet<_> = stems.collect();
    let listed = text(&navarch(&["sim", "list", "-o", "name"]).stdout);
    assert_eq!(listed.lines().count(), stems.len());
    assert_eq!(listed.lines().map(str::to_owned).collect::<BTreeSet<_>>(), stems);
    // The scenario `a-month` needs an optimized build, so `.ci/run --long` runs it instead.
    let tested = TESTED_SCENARIOS.iter().chain(&["a-month"]).map(|name| name.replace('_', "-"));
    assert_eq!(tested.collect::<BTreeSet<_>>(), stems);
}

#[test]
fn simulation_event_log_is_identical_for_the_same_seed_and_differs_for_another_seed() {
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
fn failed_scenario_assertion_causes_exit_code_1_and_appears_in_the_html_and_json_reports() {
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
fn invalid_scenario_file_exits_with_code_2_and_shows_where_the_error_is() {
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
jobs: [{pool: training, count: 2, machines: 8, checkpoint_interval: 30m, restart_time: 6m, hang_timeout: 0s}]
assertions: [{gpu_hours_lost: {total: {min: 1}}}]
";

fn failures(rate: u32) -> String {
    let kinds = "a: {how: xid, xid: 48}, b: {how: silent, mended_by: repair-host}, c: {how: xid, mended_by: repair-host}";
    format!("failures: {{per_1000_node_days: {rate}, kinds: {{{kinds}}}}}\n")
}

#[test]
fn compared_repair_strategies_get_identical_failures_and_spare_nodes_reduce_job_downtime() {
    let compared = training("240h", &format!("{}spares: 2", failures(50)), &["--compare"]);
    let [by_hand, replacement, repair, spares] = &compared["runs"].as_array().unwrap()[..] else {
        panic!("{compared}")
    };
    let count = by_hand["jobs"]["failures"].as_f64().unwrap();
    assert!(count >= 5.0, "{compared:#}");
    let waiting = |run| lost(run, "total") - lost(run, "restart") - lost(run, "checkpoint");
    // With manual repair, each failure idles the job's 64 GPUs for an hour (64 GPU hours). Each job
    // restart takes 6 minutes (6.4 GPU hours).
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

/// Runs a scenario with one `event`, and returns the JSON output.
fn after_event(workload: &str, hang_timeout: &str, event: &str) -> Value {
    let jobs = JOBS
        .replace("hang_timeout: 0s", &format!("hang_timeout: {hang_timeout}"))
        .replace("max_nodes: 18,", &format!("max_nodes: 18, {workload}"));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("hang.yaml");
    fs::write(&file, format!("{jobs}duration: 4h\ntimeline: [{{at: 61m, {event}}}]\n")).unwrap();
    json(&navarch(&["sim", "run", "-o", "json", file.to_str().unwrap()]))
}

fn seconds_of_hanging(run: &Value) -> f64 {
    lost(run, "drain") / 64.0 * 3_600.0
}

#[test]
fn simulated_job_stops_hanging_when_its_lost_machine_is_restarted_or_gone() {
    for (how, expected) in [("silent", 900.0..1_000.0), ("vanish", 0.0..300.0)] {
        let run = after_event("", "2h", &format!("fail: {{pool: training, nodes: 1, how: {how}}}"));
        assert!(expected.contains(&seconds_of_hanging(&run)), "{how}: {}", run["jobs"]);
    }
}

#[test]
fn drain_that_evicts_a_job_after_an_hour_raises_no_alert() {
    let run = after_event("", "10m", "drain: {pool: training, nodes: 1, deadline: 1h}");
    let kinds: Vec<_> = run["journal"].as_array().unwrap().iter().map(|one| &one["kind"]).collect();
    let has = |kind: &str| kinds.iter().any(|one| *one == kind);
    assert!(has("job-evicted") && !has("alert-firing"), "{kinds:?}");
}

#[test]
fn simulated_job_hangs_until_its_deadline_or_its_own_timeout() {
    for (workload, hang_timeout, xid, expected) in [
        ("", "2h", 79, 30.0),
        ("workload: {fatal_deadline: off},", "2h", 79, 3_600.0),
        ("", "2h", 48, 30.0),
        ("", "2h", 74, 3_600.0),
        ("workload: {drain_deadline: 20m},", "2h", 74, 1_200.0),
        ("", "10m", 74, 600.0),
    ] {
        let event = format!("fail: {{pool: training, nodes: 1, how: xid, xid: {xid}}}");
        let seconds = seconds_of_hanging(&after_event(workload, hang_timeout, &event));
        // The drain begins within seconds of the fault, and the scheduler is polled every four.
        assert!((expected..expected + 10.0).contains(&seconds), "{workload} {xid}: {seconds}");
    }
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

/// The faults of four machines, each with its start and end in days. The first machine's two faults
/// overlap, and the last fault has no duration.
const FAULTS: [(&str, f64, f64, &str); 6] = [
    ("a", 0.25, 0.75, "Link Down"),
    ("a", 0.5, 1.25, "GPU Lost"),
    ("b", 2.0, 2.01, "GPU DBE(Double Bit ECC) > Threshold"),
    ("c", 2.5, 3.0, "A fan rattles"),
    ("d", 3.5, 3.51, "Kernel Panic"),
    ("b", 4.0, 4.0, "GPU xid Error"),
];

/// Runs `navarch sim` on a scenario that has [`FAULTS`] in a file beside it.
fn replay(scenario: &str, verb: &str, flags: &[&str]) -> Output {
    let events = FAULTS.iter().flat_map(|(node, start, end, desc)| {
        [("fault_start", start), ("fault_end", end)].map(|(edge, days)| {
            serde_json::json!({
                "node_id": node, "event_time": days, "event_type": edge,
                "fault_type": { "Level": "Test", "Class": "Test", "Desc": desc },
            })
        })
    });
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("replay.yaml");
    fs::write(folder.path().join("fault_trace.json"), Value::from_iter(events).to_string())
        .unwrap();
    fs::write(&file, scenario).unwrap();
    navarch(&[&["sim", verb, file.to_str().unwrap()], flags].concat())
}

/// Returns a scenario in which one job of 128 GPUs has `spares` more hosts than it needs.
fn traced(spares: u32) -> String {
    let hosts = format!("machines: {}}}\nspares: {spares}", 16 + spares);
    let jobs = JOBS
        .replace("machines: 18, host_repair_time: 1h}", &hosts)
        .replace("count: 2, machines: 8", "machines: 16")
        .replace("replace_per_hour_percent: 100", "host_repair_timeout: 72h");
    format!("{jobs}duration: 100h\nfailures: {{trace: fault_trace.json, time_to_find: 2h}}\n")
}

#[test]
fn fault_trace_replay_gives_every_repair_strategy_the_same_failures_and_detection_time() {
    let output = replay(&traced(1), "run", &["--compare", "-o", "json"]);
    let summary = "6 (GPU 3, check 1, unreachable 1, invisible 1); outages: 5";
    assert!(text(&output.stderr).contains(summary), "{}", text(&output.stderr));
    let compared = json(&output);
    let [by_hand, replacement, repair, spares] = &compared["runs"].as_array().unwrap()[..] else {
        panic!("{compared}")
    };
    let hours = |run, cause| lost(run, cause) / 128.0;
    for run in [by_hand, replacement, repair, spares] {
        assert_eq!(run["jobs"]["failures"], 5, "{compared:#}");
        assert!((2.0..2.1).contains(&hours(run, "detection")), "{compared:#}");
        assert!((hours(run, "restart") - 0.5).abs() < 0.01, "{compared:#}");
    }
    let waiting = |run| ["decision", "purchase_or_repair", "boot"].map(|cause| hours(run, cause));
    let waiting = |run| waiting(run).iter().sum::<f64>();
    // Manual repair takes an hour for each of four outages. The trace's fifth outage ends
    // immediately and needs no repair.
    assert!((waiting(by_hand) - 4.0).abs() < 0.1, "{compared:#}");
    assert!(waiting(replacement).max(waiting(repair)) < 1.5, "{compared:#}");
    assert!(waiting(spares) < 0.05, "{compared:#}");
    let delay_ms = spares["jobs"]["longest_spare_delay_ms"].as_u64().unwrap();
    assert!((1..180_000).contains(&delay_ms), "{compared:#}");
}

#[test]
fn simulated_jobs_without_a_spare_host_wait_for_hardware_under_every_repair_strategy() {
    let compared = json(&replay(&traced(0), "run", &["--compare", "-o", "json"]));
    let runs = compared["runs"].as_array().unwrap();
    assert_eq!(runs.len(), 3, "{compared:#}");
    for run in runs {
        // The job waits about 36 hours: two outages in the trace need new hardware, which takes 24
        // and 12 hours.
        let hours = lost(run, "purchase_or_repair") / 128.0;
        assert!((35.9..37.5).contains(&hours), "{compared:#}");
    }
}

#[test]
fn sweep_spares_flag_prints_the_spare_count_with_the_lowest_total_gpu_hour_cost() {
    let output = replay(&traced(1), "run", &["--sweep-spares", "3,0,1"]);
    let table = text(&output.stdout);
    assert!(table.ends_with("cheapest number of spares: 1\n"), "{table}{}", text(&output.stderr));
    // Each spare node costs just under 800 GPU hours: 8 GPUs for 100 hours, minus the boot time.
    let paid = table.lines().skip(2).take(3).map(|row| row.split_whitespace().nth(2).unwrap());
    assert_eq!(paid.collect::<Vec<_>>(), ["0", "799", "2398"], "{table}");
    let output = navarch(&["sim", "run", "basic-fleet", "--sweep-spares"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("needs `jobs` and `failures`"));
}

#[test]
fn documented_fault_trace_scenario_is_valid_but_is_rejected_if_its_pool_is_too_small() {
    let page = include_str!("../docs/gpu-hours.md");
    let documented = page.split("```yaml\n").nth(1).unwrap().split("```").next().unwrap();
    let output = replay(documented, "validate", &[]);
    assert!(text(&output.stdout).contains("faults in the trace: 6"), "{}", text(&output.stderr));
    let small = traced(0).replace("min_nodes: 16", "min_nodes: 3").replace("nes: 16", "nes: 3");
    let output = replay(&small, "validate", &[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(text(&output.stderr).contains("faults of 4 machines; raise `min_nodes`"));
}

#[test]
fn fault_trace_file_larger_than_16_mib_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("replay.yaml");
    fs::write(&file, traced(0)).unwrap();
    let trace = fs::File::create(folder.path().join("fault_trace.json")).unwrap();
    trace.set_len((16 << 20) + 1).unwrap();
    let error = text(&navarch(&["sim", "validate", file.to_str().unwrap()]).stderr);
    assert!(error.contains("fault_trace.json: the file is larger than 16 MiB"), "{error}");
}

fn run_text(scenario: &str) -> Output {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("scenario.yaml");
    fs::write(&file, scenario).unwrap();
    navarch(&["sim", "run", file.to_str().unwrap()])
}

#[test]
fn silent_nodes_do_not_count_as_healthy_while_a_breaker_keeps_them_from_being_lost() {
    let assertions = "[{at: 20m, pool: {name: training, size: 4, healthy: 0}}, {lost_nodes: 0}]";
    let four = scenario("20m", assertions).replace("min_nodes: 2", "min_nodes: 4");
    let output = run_text(&(four + "timeline: [{at: 10m, fail: {pool: training, how: silent}}]\n"));
    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    assert_eq!(text(&output.stderr), "");
}

#[test]
fn step_that_matches_no_node_gives_a_warning() {
    let timeline = "timeline:
  - {at: 0s, fail: {pool: training, how: silent}}
  - {at: 8m, uncordon: {pool: training}}
  - {at: 9m, cordon: {pool: training, nodes: 1}}
";
    let output = run_text(&(scenario("10m", "[{lost_nodes: 0}]") + timeline));
    let warnings = text(&output.stderr);
    assert!(output.status.success(), "{warnings}");
    assert_eq!(warnings.lines().count(), 2, "{warnings}");
    for (line, at) in warnings.lines().zip(["at 0s (", "at 8m ("]) {
        assert!(line.contains(at) && line.contains("did nothing, because no node"), "{line}");
    }
}
