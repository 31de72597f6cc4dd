use super::*;

const FRESH: Drain = Drain {
    deadline: None,
    cordoned_before: false,
    accepted: false,
    drained: false,
    for_verdict: false,
};
const FOR_VERDICT: Drain = Drain { for_verdict: true, ..FRESH };
const STATES: [SchedulingState; 10] = [
    SchedulingState::Active,
    SchedulingState::Cordoned,
    SchedulingState::Draining(FRESH),
    SchedulingState::Draining(Drain { cordoned_before: true, ..FRESH }),
    SchedulingState::Draining(Drain { accepted: true, ..FRESH }),
    SchedulingState::Draining(Drain { drained: true, ..FRESH }),
    SchedulingState::Terminated,
    SchedulingState::Draining(FOR_VERDICT),
    SchedulingState::Draining(Drain { drained: true, ..FOR_VERDICT }),
    SchedulingState::Draining(Drain { drained: true, cordoned_before: true, ..FOR_VERDICT }),
];

/// Encodes a transition: `.` rejected, `=` unchanged, `A` active, `C` cordoned, `d` draining, `D`
/// drained, `T` terminated.
fn letter(before: SchedulingState, step: SchedulingStep) -> char {
    match before.next(step) {
        Err(_) => '.',
        Ok(after) if after == before => '=',
        Ok(SchedulingState::Active) => 'A',
        Ok(SchedulingState::Cordoned) => 'C',
        Ok(SchedulingState::Draining(drain)) if drain.drained => 'D',
        Ok(SchedulingState::Draining(_)) => 'd',
        Ok(SchedulingState::Terminated) => 'T',
    }
}

#[test]
fn scheduling_state_transitions_match_the_expected_table() {
    // Initial state per column: active, cordoned, draining, draining after a cordon, drain
    // accepted, drained, terminated; then as unhealthy: draining, drained, drained after a cordon.
    let deadline = LogTime::optional(9);
    let drain = |deadline, for_verdict| SchedulingStep::Drain { deadline, for_verdict };
    let table = [
        (SchedulingStep::Cordon, "C=d=dD.dD="),
        (SchedulingStep::Uncordon, ".AAAAA.AAA"),
        (drain(deadline, false), "dddddD.dDD"),
        (drain(deadline, true), "dddddD.dDD"),
        (drain(None, false), "dd====.dDD"),
        (drain(None, true), "dd====.==="),
        (SchedulingStep::AcceptDrain, "..dd=D.dDD"),
        (SchedulingStep::RefuseDrain, "..ACA..A.."),
        (SchedulingStep::CancelDrain, ".......AAC"),
        (SchedulingStep::Restore, "==CCCC.AAC"),
        (SchedulingStep::FinishDrain, "..DDD=.D=="),
        (SchedulingStep::Terminate, "TTTTTT=TTT"),
    ];
    for (step, expected) in table {
        let row: String = STATES.iter().map(|state| letter(*state, step)).collect();
        assert_eq!(row, expected, "{step:?}");
    }
}

#[test]
fn cordoned_node_stays_cordoned_after_the_workload_scheduler_refuses_its_drain() {
    let draining = SchedulingState::Cordoned
        .next(SchedulingStep::Drain { deadline: None, for_verdict: false });
    let refused = draining.and_then(|state| state.next(SchedulingStep::RefuseDrain));
    assert_eq!(refused, Ok(SchedulingState::Cordoned));
}
