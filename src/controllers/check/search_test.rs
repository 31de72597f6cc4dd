//! Runs active checks from start to finish against simulated nodes.

use navarch_fleet::{Domain, LogTime};
use navarch_host::SharedRng;
use navarch_proto::{
    api::{
        ActiveCheck, CheckRun, CheckRunState, CheckVerdict, Measurement, Sweep, SweepNode,
        SweepState,
    },
    timestamp::from_unix_ms,
};

use super::{
    search::{Candidate, Search},
    standing::Standings,
};

const GB: u64 = 1_000_000_000;

/// The bandwidth of a simulated check run in GB/s, or the run's final state if it measured nothing.
type Outcome = Result<u64, CheckRunState>;

fn sweep(count: usize, nodes: u32) -> Sweep {
    let member = |number| SweepNode { node_id: format!("{number:03}"), ..SweepNode::default() };
    Sweep {
        check: Some(ActiveCheck { nodes, ..ActiveCheck::default() }),
        state: SweepState::Running.into(),
        pass: 1,
        nodes: (0..count).map(member).collect(),
        ..Sweep::default()
    }
}

/// Simulates an active check to its end. Nodes whose IDs differ only in the last digit share a
/// rack. Each round of tests takes a second.
fn play(sweep: Sweep, measure: impl FnMut(&[usize]) -> Outcome) -> (Sweep, u64) {
    let kinds = "a".repeat(sweep.nodes.len());
    play_in_pool(sweep, &kinds, measure)
}

/// Simulates an active check in a pool with one node per letter of `kinds`, where the letter is the
/// machine type. Nodes that are not part of `sweep` count as having passed earlier.
fn play_in_pool(
    mut sweep: Sweep,
    kinds: &str,
    mut measure: impl FnMut(&[usize]) -> Outcome,
) -> (Sweep, u64) {
    let ids: Vec<_> = (0..kinds.len()).map(|number| format!("{number:03}")).collect();
    let nodes = ids.iter().enumerate().map(|(number, id)| Candidate {
        id,
        kind: kinds[number..=number].to_owned(),
        domain: Some(Domain::Switch(&id[..2])),
        awaits_test: false,
        is_void: false,
        obstacle: None,
        is_idle: true,
        has_passed: number >= sweep.nodes.len(),
        measurement: None,
        wrong_runs: Vec::new(),
    });
    let (nodes, mut rounds) = (nodes.collect::<Vec<_>>(), 0);
    let distance = |one: &str, two: &str| if one[..2] == two[..2] { 1 } else { 2 };
    while sweep.state() == SweepState::Running {
        let standings = Standings::of(&sweep);
        let search = Search { sweep: &sweep, nodes: &nodes, distance: &distance, standings };
        let change = search.next(LogTime::from_ms(rounds * 1_000)).expect("no node is busy");
        for result in &change.results {
            sweep.runs[result.number as usize - 1] = result.clone();
        }
        for verdict in &change.verdicts {
            sweep.nodes[verdict.node_id.parse::<usize>().unwrap()] = verdict.clone();
        }
        sweep.pass += u32::from(change.next_pass);
        rounds += u64::from(!change.prepare.is_empty());
        for run in &change.prepare {
            let numbers: Vec<_> = run.node_ids.iter().map(|id| id.parse().unwrap()).collect();
            let distance = distance(&run.node_ids[0], run.node_ids.last().unwrap());
            let outcome = measure(&numbers);
            let rate = |rate| Measurement { bytes_per_second: rate * GB, size_bytes: 0, distance };
            sweep.runs.push(CheckRun {
                number: u32::try_from(sweep.runs.len() + 1).unwrap(),
                pass: sweep.pass,
                state: outcome.err().unwrap_or(CheckRunState::Measured).into(),
                measurement: outcome.ok().map(rate),
                ..run.clone()
            });
        }
        if change.end() != SweepState::Unspecified {
            (sweep.state, sweep.message) = (change.end, change.message);
        }
        assert!(rounds < 100, "the sweep does not end");
    }
    (sweep, rounds)
}

fn with_verdict(sweep: &Sweep, verdict: CheckVerdict) -> Vec<usize> {
    (0..sweep.nodes.len()).filter(|at| sweep.nodes[*at].verdict() == verdict).collect()
}

#[test]
fn pairwise_bandwidth_test_finds_one_slow_node_among_128_in_three_rounds() {
    for slow in [0, 77, 127] {
        let rate = |nodes: &[usize]| {
            Ok(if nodes.contains(&slow) { 180 } else { 355 + nodes[0] as u64 % 9 })
        };
        let (sweep, rounds) = play(sweep(128, 2), rate);
        assert_eq!((with_verdict(&sweep, CheckVerdict::Faulty), rounds), (vec![slow], 3));
        assert_eq!(sweep.message, "127 passed, 1 faulty, 0 without a verdict");
        assert_eq!(sweep.runs.len(), 64 + 2 + 1);
    }
}

#[test]
fn under_1_percent_of_pool_checks_blame_a_healthy_node_when_2_percent_of_test_runs_are_flaky() {
    const SWEEPS: usize = 1_000;
    let (dice, mut unjust) = (SharedRng::seeded(1), 0);
    for _ in 0..SWEEPS {
        let slow = [(); 4].map(|()| dice.below(128));
        let (sweep, _) =
            play(sweep(128, 2), |nodes| match nodes.iter().any(|one| slow.contains(one)) {
                true => Ok(180),
                false if dice.below(100) < 2 => Err(CheckRunState::Failed),
                false => Ok(350 + dice.below(15) as u64),
            });
        let faulty = with_verdict(&sweep, CheckVerdict::Faulty);
        assert!(slow.iter().all(|one| faulty.contains(one)), "{slow:?} {faulty:?}");
        unjust += usize::from(faulty.iter().any(|one| !slow.contains(one)));
    }
    println!("{unjust} of {SWEEPS} sweeps blamed a good node");
    assert!(unjust < SWEEPS / 100, "{unjust}");
}

#[test]
fn slow_node_is_found_in_pools_of_eight_and_nine_nodes() {
    for (count, slow) in [(8, 3), (9, 4), (9, 0)] {
        let (sweep, _) =
            play(sweep(count, 2), |nodes| Ok(if nodes.contains(&slow) { 1 } else { 4 }));
        assert_eq!(with_verdict(&sweep, CheckVerdict::Faulty), [slow]);
        assert_eq!(with_verdict(&sweep, CheckVerdict::Passed).len(), count - 1);
    }
}

#[test]
fn slow_node_in_a_very_small_pool_is_detected_only_if_a_minimum_bandwidth_is_configured() {
    let rate = |nodes: &[usize]| Ok(if nodes.contains(&5) { 100 } else { 300 });
    assert_eq!(with_verdict(&play(sweep(6, 2), rate).0, CheckVerdict::Faulty), [0; 0]);
    let mut strict = sweep(6, 2);
    strict.check.as_mut().unwrap().min_bytes_per_second = 150 * GB;
    assert_eq!(with_verdict(&play(strict, rate).0, CheckVerdict::Faulty), [5]);
}

#[test]
fn no_node_is_marked_faulty_if_most_check_runs_fail_or_none_returns_a_result() {
    let (broken, _) =
        play(sweep(20, 2), |nodes| if nodes[0] < 2 { Ok(9) } else { Err(CheckRunState::Failed) });
    assert_eq!(broken.state(), SweepState::Stopped);
    assert!(broken.message.starts_with("8 of 10 runs failed"), "{}", broken.message);
    let (silent, rounds) = play(sweep(20, 2), |_| Err(CheckRunState::NoResult));
    assert_eq!((with_verdict(&silent, CheckVerdict::Unknown).len(), rounds), (20, 3));
    assert_eq!(with_verdict(&broken, CheckVerdict::Faulty), [0; 0]);
}

#[test]
fn two_nodes_that_fail_a_pairwise_check_get_no_verdict_if_no_third_node_is_available() {
    let (sweep, _) = play(sweep(2, 2), |_| Err(CheckRunState::Failed));
    assert_eq!(with_verdict(&sweep, CheckVerdict::Unknown), [0, 1]);
    assert!(sweep.nodes[0].reason.starts_with("failed 1 of the 3 runs"), "{:?}", sweep.nodes[0]);
}

#[test]
fn bandwidth_check_is_inconclusive_for_nodes_that_can_only_be_retested_across_a_slow_uplink() {
    // The last rack has only two nodes, and the test between them is slow by chance. They can be
    // retested only with nodes in other racks.
    let rate = |nodes: &[usize]| Ok(if nodes.iter().any(|one| *one >= 20) { 150 } else { 300 });
    let (sweep, _) = play(sweep(22, 2), rate);
    assert_eq!(with_verdict(&sweep, CheckVerdict::Unknown), [20, 21]);
}

#[test]
fn single_node_check_marks_a_node_faulty_only_after_three_consecutive_failures() {
    let mut runs_of_two = 0;
    let (sweep, _) = play(sweep(5, 1), |nodes| {
        runs_of_two += usize::from(nodes == [2]);
        let fails = nodes == [1] || (nodes == [2] && runs_of_two < 3);
        Err(if fails { CheckRunState::Failed } else { CheckRunState::Passed })
    });
    assert_eq!(with_verdict(&sweep, CheckVerdict::Faulty), [1]);
}

#[test]
fn burn_in_test_pairs_each_node_with_a_different_node_in_every_iteration() {
    let burn_in = Sweep { until: Some(from_unix_ms(9_000)), ..sweep(10, 2) };
    let (sweep, _) = play(burn_in, |_| Ok(300));
    let mut pairs: Vec<_> = sweep.runs.iter().map(|run| run.node_ids.clone()).collect();
    pairs.iter_mut().for_each(|pair| pair.sort());
    pairs.sort();
    pairs.dedup();
    assert_eq!((sweep.pass, pairs.len()), (9, 45));
}

#[test]
fn node_tested_alone_is_marked_faulty_only_if_the_same_check_passes_on_other_nodes() {
    for per_run in [1, 2] {
        let play = |kinds, is_broken: bool| {
            let mut strict = sweep(1, per_run);
            strict.check.as_mut().unwrap().min_bytes_per_second = 150 * GB;
            let rate =
                |nodes: &[usize]| Ok(if is_broken || nodes.contains(&0) { 100 } else { 300 });
            play_in_pool(strict, kinds, rate).0.nodes.remove(0)
        };
        assert_eq!(play("aaaaa", false).verdict(), CheckVerdict::Faulty);
        let spared = play("aaaaa", true);
        assert_eq!(spared.verdict(), CheckVerdict::Unknown);
        assert!(spared.reason.contains("run without the node also failed"), "{spared:?}");
        for without_peers in ["a", "baaaa"] {
            assert_eq!(play(without_peers, false).verdict(), CheckVerdict::Unknown);
        }
    }
}

#[test]
fn node_bandwidth_is_compared_only_with_nodes_of_the_same_machine_type() {
    let kinds = format!("{}bbb", "a".repeat(16));
    for per_run in [1, 2] {
        let rate = |nodes: &[usize]| {
            Ok(if nodes.iter().any(|one| *one >= 16 || *one == 3) { 100 } else { 300 })
        };
        let (sweep, _) = play_in_pool(sweep(19, per_run), &kinds, rate);
        assert_eq!(sweep.message, "18 passed, 1 faulty, 0 without a verdict");
        assert_eq!(with_verdict(&sweep, CheckVerdict::Faulty), [3]);
    }
}

#[test]
fn node_is_not_marked_faulty_for_failing_with_partners_of_another_machine_type() {
    let rate =
        |nodes: &[usize]| if nodes.contains(&0) { Err(CheckRunState::Failed) } else { Ok(300) };
    let node = play_in_pool(sweep(1, 2), "aaabbb", rate).0.nodes.remove(0);
    assert_eq!(node.verdict(), CheckVerdict::Unknown);
    assert_eq!(node.reason, "failed 3 runs, but was paired with a different kind of machine");
}
