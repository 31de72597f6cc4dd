use std::{fs, path::Path};

use super::{Digest, Outcome, html, markdown};
use crate::{
    record::{
        AvailabilityRecord, BugRecord, FailedSeed, FaultRecord, Injection, InvariantRecord,
        LoadPoint, RunRecord, SeedsRecord, Verdict,
    },
    report::Spread,
};

fn invariant(name: &str, verdict: Verdict) -> InvariantRecord {
    let evidence = format!("evidence of {name}");
    InvariantRecord { invariant: name.to_owned(), verdict, checked: 3, evidence }
}

fn run(run: &str, invariants: Vec<InvariantRecord>) -> RunRecord {
    RunRecord { run: run.to_owned(), name: "n".to_owned(), invariants, ..RunRecord::default() }
}

fn both(runs: Vec<RunRecord>) -> [String; 2] {
    let digest = Digest::of(runs);
    [html(&digest), markdown(&digest)]
}

fn kill(system: &str, max_ms: f64) -> AvailabilityRecord {
    AvailabilityRecord {
        system: system.to_owned(),
        fault: "kill".to_owned(),
        load: "idle".to_owned(),
        detect: None,
        elect: None,
        first_write: Spread { count: 1, p50_ms: 612.0, p99_ms: max_ms, max_ms },
        first_act: None,
        recovery: None,
        lowest_percent: None,
        failed_calls: 0,
        acknowledged_calls: 1,
    }
}

#[test]
fn report_lists_violated_invariants_first() {
    let records = vec![
        run(
            "scenario",
            vec![invariant("aaa-held", Verdict::Held), invariant("ccc", Verdict::Held)],
        ),
        run(
            "scenario",
            vec![invariant("bbb-open", Verdict::Unknown), invariant("ccc", Verdict::Violated)],
        ),
    ];
    for text in both(records) {
        let at = |what: &str| text.find(what).unwrap_or_else(|| panic!("no {what} in {text}"));
        assert!(at("evidence of ccc") < at("evidence of bbb-open"), "{text}");
        assert!(at("evidence of bbb-open") < at("evidence of aaa-held"), "{text}");
        assert!(at("An invariant was violated") < at("evidence of ccc"), "{text}");
    }
}

#[test]
fn chaos_report_lists_the_kinds_of_test_run_that_have_no_results() {
    let records = vec![run("rest", vec![invariant("no-election", Verdict::Held)])];
    for text in both(records) {
        for missing in [
            "no simulation results in this directory",
            "no scenario results in this directory",
            "no power loss results in this directory",
            "no results for planted bugs",
            "no partition put the leader in a minority",
            "measured throughput over time",
            "No faults are recorded in this directory",
        ] {
            assert!(text.contains(missing), "no {missing:?} in {text}");
        }
        assert!(!text.contains("no idle run"), "{text}");
    }
}

#[test]
fn text_from_test_results_is_escaped_in_html_and_markdown_reports() {
    let evil = "<script>x</script> | **b**";
    let mut record = run(evil, vec![invariant(evil, Verdict::Held)]);
    record.command = evil.to_owned();
    record.build = evil.to_owned();
    record.program = evil.to_owned();
    record.faults.push(FaultRecord {
        fault: evil.to_owned(),
        targets: vec![evil.to_owned()],
        from_ms: 0,
        until_ms: None,
        injection: Injection::Skipped,
        why: evil.to_owned(),
    });
    record.load.push(LoadPoint { length_ms: 100, acknowledged: 1, ..LoadPoint::default() });
    record.availability.push(AvailabilityRecord { load: evil.to_owned(), ..kill(evil, 1.0) });
    let why = vec![evil.to_owned()];
    let failed = vec![FailedSeed { seed: 1, why, replay: evil.to_owned() }];
    record.seeds = Some(SeedsRecord { first: 1, run: 1, failed, ..SeedsRecord::default() });
    let [page, short] = both(vec![record]);
    assert!(!page.contains("<script") && page.contains("&lt;script&gt;"), "{page}");
    // Commands appear in Markdown code spans, where only `|` needs escaping because it ends a table
    // cell.
    let outside = |line: &str| line.split('`').step_by(2).collect::<String>();
    for line in short.lines() {
        assert!(!outside(line).contains("<script"), "{line}");
        assert!(!line.replace("\\|", "").contains("x</script> |"), "{line}");
    }
}

#[test]
fn html_report_loads_no_external_resources() {
    let [page, _] = both(vec![run("scenario", Vec::new())]);
    for outward in ["http://", "https://", "src=", "@import", "url(", "<link", "<script"] {
        assert!(!page.contains(outward), "{outward}");
    }
}

#[test]
fn chaos_report_shows_the_downtime_of_both_systems() {
    let availability = vec![kill("navarch", 1_600.0), kill("etcd", 1_970.0)];
    let invariants = vec![invariant("writes-are-answered", Verdict::Held)];
    for text in both(vec![RunRecord { availability, ..run("availability", invariants) }]) {
        assert!(text.contains("All checked invariants held") && text.contains("1.60 s"), "{text}");
        assert!(text.contains("etcd") && text.contains("1.97 s"), "{text}");
    }
}

#[test]
fn chaos_report_does_not_pass_if_nothing_was_checked_or_a_simulation_seed_failed() {
    assert_eq!(Digest::of(vec![run("scenario", Vec::new())]).outcome(), Outcome::Nothing);
    let failed = vec![FailedSeed { seed: 7, why: Vec::new(), replay: "sim --seed 7".to_owned() }];
    let seeds = SeedsRecord { first: 1, run: 10, failed, ..SeedsRecord::default() };
    let record = RunRecord { seeds: Some(seeds), ..run("sim", Vec::new()) };
    assert_eq!(Digest::of(vec![record.clone()]).outcome(), Outcome::Violated);
    for text in both(vec![record]) {
        assert!(text.contains("sim --seed 7"), "{text}");
    }
}

#[test]
fn chaos_report_shows_the_newest_result_for_each_deliberately_injected_bug() {
    let hunt = |found_by: &[&str], gap: &str| {
        let bug = BugRecord {
            bug: "drop-fence".to_owned(),
            found_by: found_by.iter().map(|&name| name.to_owned()).collect(),
            evidence: "session 2 acted".to_owned(),
            gap: gap.to_owned(),
            took_ms: 3_000,
        };
        RunRecord { bugs: vec![bug], ..run("mutants", Vec::new()) }
    };
    let missed = hunt(&[], "not covered");
    for text in both(vec![missed.clone()]) {
        assert!(text.contains("drop-fence") && text.contains("a known gap: not covered"));
    }
    for text in both(vec![missed, hunt(&["one-session-acts"], "")]) {
        assert!(text.contains("session 2 acted") && !text.contains("a known gap"), "{text}");
    }
}

#[test]
fn chaos_report_in_the_repository_matches_the_run_records_in_the_repository() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let records = RunRecord::load_all(&here.join("records")).unwrap();
    let report = fs::read_to_string(here.join("RESULTS.md")).unwrap();
    assert!(
        report == markdown(&Digest::of(records)),
        "RESULTS.md is out of date; run `navarch-chaos report chaos/records --markdown \
         chaos/RESULTS.md`"
    );
}
