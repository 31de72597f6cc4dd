//! Fuzz tests that mutate logs and snapshots from the property test's generator.

use std::io;

use bytes::Bytes;
use navarch_analysis::reliability;
use navarch_fleet::{Applied, ApplyFault, FleetState, HIGHEST_LEVEL};
use navarch_fuzz::Target;
use navarch_proto::fleet::{SetLevel, proposal::Kind};
use proptest::{prelude::*, strategy::ValueTree as _, test_runner::TestRunner};
use prost::Message;

use super::properties::{check_joins, is_accepted, records};
use crate::{
    generator::steps::{Step, step},
    harness::{Fleet, apply_spec, open_session, spec},
};

/// A log's entries, starting at index 1.
#[derive(Clone, PartialEq, Message)]
struct Log {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    entries: Vec<Bytes>,
}

/// Generates logs of random entries that follow a fixed setup. Every other log is at the highest
/// feature level, and the rest take the earlier levels in turn.
fn logs(count: u32, steps: usize) -> Vec<(Log, FleetState)> {
    let mut runner = TestRunner::deterministic();
    let history = prop::collection::vec(step(), steps);
    let log = |number: u32| {
        let history: Vec<Step> = history.new_tree(&mut runner).unwrap().current();
        let (mut fleet, mut log) = (Fleet::empty(), Log::default());
        let level =
            if number.is_multiple_of(2) { HIGHEST_LEVEL } else { number / 2 % HIGHEST_LEVEL };
        let raises = (1..=level).map(|level| Kind::SetLevel(SetLevel { level }));
        for kind in [open_session(), apply_spec(spec())].into_iter().chain(raises) {
            let envelope = fleet.envelope(kind);
            log.entries.push(envelope.encode_to_vec().into());
            fleet.apply_envelope(&envelope);
        }
        for step in &history {
            let envelope = step.envelope(&mut fleet);
            log.entries.push(envelope.encode_to_vec().into());
            fleet.apply_envelope(&envelope);
        }
        (log, fleet.state)
    };
    (0..count).map(log).collect()
}

/// Replays a log and returns each outcome. Asserts that rejected and faulty entries change no
/// record.
fn replay(log: &Log) -> (FleetState, Vec<Result<Applied, ApplyFault>>) {
    let mut state = FleetState::default();
    let mut outcomes = Vec::new();
    for (index, entry) in (1..).zip(&log.entries) {
        let before = state.clone();
        let outcome = state.apply(index, entry);
        match &outcome {
            Ok(applied) if is_accepted(applied) => {}
            Ok(_) => assert_eq!(records(&state), records(&before), "{outcome:?}"),
            Err(_) => assert_eq!(state.hash(), before.hash(), "{outcome:?}"),
        }
        outcomes.push(outcome);
    }
    (state, outcomes)
}

fn restored(bytes: &[u8]) -> FleetState {
    FleetState::read_snapshot(&mut &*bytes).expect("a written snapshot must be readable")
}

fn written(state: &FleetState) -> Vec<u8> {
    let mut bytes = Vec::new();
    state.write_snapshot(&mut bytes).unwrap();
    bytes
}

#[test]
fn fuzz_mutated_log_replays_deterministically_without_panic() {
    let target = Target::message("fleet-log").cases(250);
    let seeds = logs(24, 30).into_iter().map(|(log, _)| log.encode_to_vec());
    seeds.fold(target, Target::seed).check(|input| {
        let Ok(log) = Log::decode(input) else { return };
        let ((state, outcomes), (again, others)) = (replay(&log), replay(&log));
        assert_eq!(outcomes, others);
        assert_eq!(state.hash(), again.hash());
        let fleet = Fleet { state, index: 0, now_ms: 0 };
        fleet.check_indexes();
        check_joins(&fleet.state);
        let restored = restored(&written(&fleet.state));
        assert_eq!(restored.hash(), fleet.state.hash());
        Fleet { state: restored, index: 0, now_ms: 0 }.check_indexes();
    });
}

#[test]
fn fuzz_mutated_snapshot_is_rejected_or_restores_consistently() {
    // Wrapping the snapshot's items in a message lets the fuzzer mutate each item separately.
    let items = |state: &FleetState| {
        let (bytes, mut log) = (written(state), Log::default());
        let mut rest = Bytes::from(bytes);
        while let Ok(length) = prost::decode_length_delimiter(&mut rest) {
            log.entries.push(rest.split_to(length));
        }
        log.encode_to_vec()
    };
    let snapshot = |log: &Log| -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for item in &log.entries {
            prost::encode_length_delimiter(item.len(), &mut bytes)?;
            bytes.extend_from_slice(item);
        }
        Ok(bytes)
    };
    let target = Target::message("fleet-snapshot").cases(600);
    let seeds = logs(24, 60).into_iter().map(|(_, state)| items(&state));
    seeds.fold(target, Target::seed).check(|input| {
        let _ = FleetState::read_snapshot(&mut &*input);
        let Ok(log) = Log::decode(input) else { return };
        let Ok(state) = FleetState::read_snapshot(&mut snapshot(&log).unwrap().as_slice()) else {
            return;
        };
        // The ledger of incidents is stored, not derived, so a mutation may unbalance it.
        assert_eq!(state.inconsistent_tables(), Vec::<&str>::new());
        let _ = reliability(&state, &Default::default(), Default::default());
        assert_eq!(restored(&written(&state)).hash(), state.hash());
    });
}
