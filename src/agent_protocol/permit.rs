//! The leader's permit for a program that can end jobs: a GPU reset, a reboot or a rollout's program.
//! It is part of the response to each poll, and the agent polls just before it starts the program.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    STOP_REASON,
    idle_wait::{IdleWait, Processes},
};

/// The name of the command parameter that holds the permit.
pub const PARAMETER: &str = "permit";
/// How long after the start of its poll a permit is valid, on the agent's monotonic clock.
pub const VALID_FOR: Duration = Duration::from_secs(5);
const IF_IDLE: &str = "if-idle";
const ENDS_WORK: &str = "ends-work";
/// A wait that does not end by itself: ten years. The parameter is a number.
const UNLIMITED_SECONDS: u64 = 3_650 * 86_400;

/// A command's parameters.
pub type Parameters = BTreeMap<String, String>;

/// What the leader permits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Permit {
    /// The program may start if the GPUs are idle.
    IfIdle {
        /// Whether the program may also start if the processes cannot be listed.
        may_be_blind: bool,
    },
    /// The program may start, whatever uses the GPUs.
    EndsWork,
}

impl Permit {
    /// Reads the permit of a polled command. It has none if it is stopped, or if its agent reports no
    /// processes.
    pub fn of(parameters: &Parameters) -> Option<Self> {
        match parameters.get(PARAMETER)?.as_str() {
            ENDS_WORK => Some(Self::EndsWork),
            _ => Some(Self::IfIdle {
                may_be_blind: parameters.get("drained").is_some_and(|one| one == "true"),
            }),
        }
    }

    /// Writes the permit for agents that read it.
    pub fn write(self, parameters: &mut Parameters) {
        let value = if self == Self::EndsWork { ENDS_WORK } else { IF_IDLE };
        parameters.insert(PARAMETER.to_owned(), value.to_owned());
    }

    /// Writes the permit in the parameters that all agents know. Those that wait for processes then do
    /// so without a deadline, and return the command if `ends_wait` is set.
    pub fn write_as_wait(self, ends_wait: bool, parameters: &mut Parameters) {
        let mut set =
            |name: &str, value: &str| parameters.insert(name.to_owned(), value.to_owned());
        let seconds = if self == Self::EndsWork { 0 } else { UNLIMITED_SECONDS };
        set("idle_seconds", &seconds.to_string());
        if self == (Self::IfIdle { may_be_blind: true }) {
            set("drained", "true");
        }
        if ends_wait {
            set(STOP_REASON, "the leader decides again, because the command has waited");
        }
    }

    /// Decides after one look at the GPUs. `age` is the time since the permit's poll began.
    pub fn check(self, age: Duration, processes: Processes) -> Check {
        let is_drained = self == Self::IfIdle { may_be_blind: true };
        let wait = IdleWait { is_drained, is_overdue: self == Self::EndsWork };
        match (wait.end(processes), processes) {
            _ if age > VALID_FOR => Check::Expired,
            (Some(why), _) => Check::Run(why),
            (None, Processes::Listed(1)) => Check::Return("a process uses the GPUs".to_owned()),
            (None, Processes::Listed(count)) => {
                Check::Return(format!("{count} processes use the GPUs"))
            }
            (None, _) => {
                Check::Return("the processes that use the GPUs cannot be listed".to_owned())
            }
        }
    }
}

/// What an agent does with a permit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Check {
    /// It starts the program, for this reason.
    Run(&'static str),
    /// It returns the command, for this reason.
    Return(String),
    /// It polls again.
    Expired,
}

#[cfg(test)]
mod tests {
    use super::*;

    const IDLE: Permit = Permit::IfIdle { may_be_blind: false };
    const BLIND: Permit = Permit::IfIdle { may_be_blind: true };

    #[test]
    fn only_a_recent_permit_to_end_work_starts_a_program_beside_a_process() {
        let runs = |permit: Permit, seconds, processes| {
            matches!(permit.check(Duration::from_secs(seconds), processes), Check::Run(_))
        };
        assert!(runs(Permit::EndsWork, 5, Processes::Listed(2)));
        assert!(runs(IDLE, 0, Processes::Listed(0)) && runs(BLIND, 0, Processes::Unknown));
        assert!(!runs(BLIND, 0, Processes::Listed(1)) && !runs(IDLE, 0, Processes::Unknown));
        assert_eq!(
            Permit::EndsWork.check(Duration::from_secs(6), Processes::Listed(0)),
            Check::Expired
        );
    }

    #[test]
    fn permit_is_read_as_it_was_written_and_agents_without_one_get_a_deadline_only_to_end_work() {
        for permit in [IDLE, BLIND, Permit::EndsWork] {
            let mut parameters = Parameters::from([("idle_seconds".to_owned(), "35".to_owned())]);
            permit.write_as_wait(false, &mut parameters);
            assert_eq!(Permit::of(&parameters), None);
            let seconds: u64 = parameters["idle_seconds"].parse().unwrap();
            assert_eq!(seconds, if permit == Permit::EndsWork { 0 } else { UNLIMITED_SECONDS });
            permit.write(&mut parameters);
            assert_eq!(Permit::of(&parameters), Some(permit));
        }
    }
}
