use std::{collections::BTreeMap, sync::atomic::AtomicBool};

use navarch_host::{Mutex, MutexGuard};
use navarch_proto::fleet::StaticHost;
use serde::{Deserialize, Serialize};

use crate::redfish::ManagementController;
use crate::{Machine, MachineLocation, MachineState, catalogue::abstract_type};

/// The content of a host's claim file, which marks the host as allocated to one instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    /// The instance ID of the launch request.
    #[serde(default)]
    pub(super) order: String,
    #[serde(default)]
    pub(super) claimed_at_ms: u64,
    /// The session ID of the leader that allocated the host.
    #[serde(default)]
    pub(super) session: u64,
    #[serde(default)]
    pub(super) labels: BTreeMap<String, String>,
}

/// The allocation status that a host reports over SSH.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HostReport {
    /// The host's current allocation. If an operator wrote the claim file by hand, `order` is
    /// empty.
    pub(super) claim: Option<Claim>,
    /// Whether the host is being released for reuse, after its instance was terminated.
    pub(super) leaving: bool,
    /// The error that prevents the host from being released for reuse, if any.
    pub(super) failed: Option<String>,
    pub(super) ended: Vec<Claim>,
}

impl HostReport {
    /// Parses the host script's output, or returns `None` if it is incomplete. Lines without the
    /// `navarch` prefix are ignored.
    pub(super) fn read(answer: &str) -> Option<Self> {
        let mut report = Self::default();
        for line in answer.lines().filter_map(|line| line.strip_prefix("navarch ")) {
            let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
            match word {
                "claim" => report.claim = Some(serde_json::from_str(rest).unwrap_or_default()),
                "leaving" => report.leaving = true,
                "failed" => report.failed = Some(rest.to_owned()),
                "ended" => report.ended.extend(serde_json::from_str::<Claim>(rest)),
                "end" => {
                    // If a host is released while it prints its status, the output can list the
                    // same launch as both running on the host and terminated.
                    let ended = report.ended.iter().map(|one| &one.order);
                    let has_ended = ended
                        .into_iter()
                        .any(|one| report.claim.as_ref().is_some_and(|it| it.order == *one));
                    if has_ended {
                        report.claim = None;
                    }
                    return Some(report);
                }
                _ => {}
            }
        }
        None
    }
}

/// The cached result of polling a host.
#[derive(Default)]
pub(super) struct HostStatus {
    /// The host's last status report.
    pub(super) report: Option<HostReport>,
    /// The error from the latest poll, if it failed.
    pub(super) poll_error: Option<String>,
}

/// An existing host from the provider's configuration.
pub(super) struct Host {
    pub(super) spec: StaticHost,
    pub(super) controller: Option<ManagementController>,
    pub(super) known: Mutex<HostStatus>,
    /// Set while this replica is allocating the host to a launch.
    pub(super) is_reserved: AtomicBool,
}

impl Host {
    /// Returns the host's `address:port`, for use in messages.
    pub(super) fn name(&self) -> String {
        format!("{}:{}", self.spec.address, self.spec.ssh_port)
    }

    pub(super) fn known(&self) -> MutexGuard<'_, HostStatus> {
        self.known.lock()
    }

    pub(super) fn is_free(&self) -> bool {
        let known = self.known();
        known.poll_error.is_none()
            && known.report.as_ref().is_some_and(|report| report.claim.is_none())
    }

    pub(super) fn gpu_count(&self) -> u32 {
        let default = abstract_type(&self.spec.instance_type).map_or(0, |known| known.gpu_count);
        if self.spec.gpu_count == 0 { default } else { self.spec.gpu_count }
    }

    pub(super) fn gpu_type(&self) -> String {
        abstract_type(&self.spec.instance_type).map_or("", |known| known.gpu_type).to_owned()
    }

    /// Returns the host's configured network location, for the machine with this ID.
    pub(super) fn location(&self, machine: &str) -> MachineLocation {
        MachineLocation::new(machine, self.spec.topology.split('/'), &self.spec.nvlink_domain)
    }

    /// Returns the machine that represents a current or past allocation of this host.
    pub(super) fn machine(&self, claim: Claim, state: MachineState, region: &str) -> Machine {
        Machine {
            id: claim.order.clone(),
            name: claim.order.clone(),
            idempotency_key: claim.order,
            instance_type: self.spec.instance_type.clone(),
            region: region.to_owned(),
            zone: self.spec.zone.clone(),
            state,
            ip: Some(self.spec.address.clone()),
            ssh_port: u16::try_from(self.spec.ssh_port).ok(),
            gpu_count: self.gpu_count(),
            gpu_type: self.gpu_type(),
            price_per_hour: self.spec.price_per_hour,
            labels: claim.labels,
            created_at_ms: Some(claim.claimed_at_ms),
            terminated_at_ms: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Truncated status output could make an allocated host appear free.
    #[test]
    fn static_host_status_output_is_parsed_if_complete_and_rejected_if_truncated() {
        let claim = r#"navarch claim {"order":"i-1","labels":{"a":"b"}}"#;
        assert_eq!(HostReport::read(claim), None);
        let whole = HostReport::read(&format!("Welcome!\n{claim}\nnavarch leaving\nnavarch end\n"))
            .unwrap();
        assert_eq!(whole.claim.map(|claim| claim.labels["a"].clone()).as_deref(), Some("b"));
        assert!(whole.leaving && whole.failed.is_none());
        let by_hand = HostReport::read("navarch claim -\nnavarch end").unwrap();
        assert_eq!(by_hand.claim, Some(Claim::default()));
        let ended =
            HostReport::read(&format!("{claim}\nnavarch ended {{\"order\":\"i-1\"}}\nnavarch end"));
        assert_eq!(ended.unwrap().claim, None);
    }
}
