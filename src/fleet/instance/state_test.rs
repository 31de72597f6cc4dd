use super::*;

/// The starting states: every state, with `Failed` both with and without a machine.
const ROWS: [(InstanceState, Machine); 7] = [
    (InstanceState::Provisioning, Machine::Absent),
    (InstanceState::PendingRegistration, Machine::Present),
    (InstanceState::Running, Machine::Present),
    (InstanceState::Terminating, Machine::Present),
    (InstanceState::Terminated, Machine::Absent),
    (InstanceState::Failed, Machine::Present),
    (InstanceState::Failed, Machine::Absent),
];

/// Encodes a transition: `.` rejected, `=` unchanged, `P` pending, `R` running, `G` terminating,
/// `T` terminated, `F` failed.
fn letter(state: InstanceState, machine: Machine, step: InstanceStep) -> char {
    match next_state(state, machine, step) {
        Err(_) => '.',
        Ok(after) if after == state => '=',
        Ok(InstanceState::Provisioning) => '?',
        Ok(InstanceState::PendingRegistration) => 'P',
        Ok(InstanceState::Running) => 'R',
        Ok(InstanceState::Terminating) => 'G',
        Ok(InstanceState::Terminated) => 'T',
        Ok(InstanceState::Failed) => 'F',
    }
}

#[test]
fn instance_transitions_match_the_expected_table() {
    // Each column is an initial state: provisioning, pending, running, terminating, terminated,
    // failed with a machine, failed without a machine.
    let table = [
        (InstanceStep::Launch, "P===GGG"),
        (InstanceStep::Join, "=R=...."),
        (InstanceStep::Terminate, ".GG==G."),
        (InstanceStep::ConfirmGone, "...T=.."),
        (InstanceStep::Fail(FailureKind::Unspecified), "......."),
        (InstanceStep::Fail(FailureKind::Capacity), "F......"),
        (InstanceStep::Fail(FailureKind::Quota), "F......"),
        (InstanceStep::Fail(FailureKind::Invalid), "F......"),
        (InstanceStep::Fail(FailureKind::LaunchTimeout), "F......"),
        (InstanceStep::Fail(FailureKind::Stale), ".F....."),
        (InstanceStep::Fail(FailureKind::Vanished), ".FF...."),
        (InstanceStep::Fail(FailureKind::Ended), ".FF...."),
        (InstanceStep::Fail(FailureKind::NodeLost), "..F...."),
        (InstanceStep::Fail(FailureKind::NodeUnhealthy), "..F...."),
    ];
    for (step, expected) in table {
        let row: String =
            ROWS.iter().map(|(state, machine)| letter(*state, *machine, step)).collect();
        assert_eq!(row, expected, "{step:?}");
    }
}
