use std::time::Duration;

use serde_json::Value;

use super::options::CloudOptions;
use crate::{Machine, MachineState, timestamp::millis};

/// How long a terminated machine stays in listings. It can be fetched by ID indefinitely.
const LISTING_RETENTION: Duration = Duration::from_secs(3_600);

/// The record of one simulated machine. Its state at any time is derived from its launch and
/// termination times.
#[derive(Debug)]
pub(super) struct MachineRecord {
    /// The machine's description in the running state.
    pub(super) machine: Machine,
    /// The body of the machine's launch request.
    pub(super) body: Value,
    pub(super) created_ms: u64,
    pub(super) ended_ms: Option<u64>,
    /// Whether the machine disappeared without a trace instead of terminating normally.
    pub(super) vanished: bool,
}

impl MachineRecord {
    /// Returns the machine as the API shows it at `at_ms`, or `None` before its launch and after it
    /// vanished.
    pub(super) fn seen(&self, options: &CloudOptions, at_ms: u64) -> Option<Machine> {
        let hidden = self.vanished && self.ended_ms.is_some_and(|ended| at_ms >= ended);
        (at_ms >= self.created_ms && !hidden).then(|| self.shown(options, at_ms))
    }

    /// Returns the machine's state at `at_ms`. A vanished machine is returned as terminated.
    pub(super) fn shown(&self, options: &CloudOptions, at_ms: u64) -> Machine {
        let mut machine = self.machine.clone();
        machine.state = match self.ended_ms {
            Some(ended) if at_ms >= ended => {
                let gone_ms = self.gone_from_ms(options, ended);
                if at_ms >= gone_ms {
                    machine.terminated_at_ms = Some(gone_ms);
                    MachineState::Terminated
                } else {
                    MachineState::Terminating
                }
            }
            _ if at_ms >= self.running_from_ms(options) => MachineState::Running,
            _ => MachineState::Provisioning,
        };
        if machine.state == MachineState::Provisioning {
            machine.ip = None;
        }
        machine
    }

    pub(super) fn running_from_ms(&self, options: &CloudOptions) -> u64 {
        self.created_ms.saturating_add(millis(options.boot_delay))
    }

    fn gone_from_ms(&self, options: &CloudOptions, ended_ms: u64) -> u64 {
        if self.vanished {
            ended_ms
        } else {
            ended_ms.saturating_add(millis(options.shutdown_delay))
        }
    }

    /// Returns whether the machine terminated too long ago to appear in listings.
    pub(super) fn long_gone(&self, options: &CloudOptions, at_ms: u64) -> bool {
        self.ended_ms.is_some_and(|ended| {
            at_ms > self.gone_from_ms(options, ended).saturating_add(millis(LISTING_RETENTION))
        })
    }

    pub(super) fn carries(&self, labels: &[(String, String)]) -> bool {
        labels.iter().all(|(name, value)| self.machine.labels.get(name) == Some(value))
    }
}
