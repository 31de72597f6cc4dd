use porcupine_rs::Model;

/// The sequential register model for the linearizability search.
#[derive(Clone, Debug)]
pub(super) struct RegisterModel;

/// The state of a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum RegisterState {
    /// The unknown initial value, which the first read determines.
    Anything,
    /// A known value, or `None` if the register does not exist.
    Known(Option<u64>),
}

/// A register operation and the result that the client received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// A read that returned this value.
    Read(Option<u64>),
    /// A write of this value.
    Write(u64),
    /// A compare-and-set. `swapped` is `None` if the client received no response.
    CompareAndSet { expected: u64, value: u64, swapped: Option<bool> },
}

impl Model for RegisterModel {
    type State = RegisterState;
    type Op = Step;
    type Metadata = ();

    fn init() -> RegisterState {
        RegisterState::Anything
    }

    fn step(held: &RegisterState, step: &Step) -> (bool, RegisterState) {
        match (*step, *held) {
            (Step::Read(value), RegisterState::Anything) => (true, RegisterState::Known(value)),
            (Step::Read(value), RegisterState::Known(known)) => (value == known, *held),
            (Step::Write(value), _) => (true, RegisterState::Known(Some(value))),
            (Step::CompareAndSet { value, swapped: Some(true), .. }, RegisterState::Anything) => {
                (true, RegisterState::Known(Some(value)))
            }
            (Step::CompareAndSet { .. }, RegisterState::Anything) => (true, *held),
            (Step::CompareAndSet { expected, value, swapped }, RegisterState::Known(known)) => {
                let finds = known == Some(expected);
                let after = if finds { RegisterState::Known(Some(value)) } else { *held };
                (swapped.is_none_or(|reported| reported == finds), after)
            }
        }
    }
}
