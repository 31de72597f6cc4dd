use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError, atomic::AtomicBool},
};

use navarch_proto::fleet::StaticHost;
use serde::{Deserialize, Serialize};

use super::power::ManagementController;
use crate::{Machine, MachineState, catalogue::abstract_type};

/// Who has a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Claim {
    /// The order's id.
    #[serde(default)]
    pub(super) order: String,
    #[serde(default)]
    pub(super) claimed_at_ms: u64,
    /// That of the leader who claimed it.
    #[serde(default)]
    pub(super) session: u64,
    #[serde(default)]
    pub(super) labels: BTreeMap<String, String>,
}

/// What a host says of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Told {
    /// One that somebody wrote by hand has no order.
    pub(super) claim: Option<Claim>,
    /// It is being given back.
    pub(super) leaving: bool,
    /// Why that does not go on.
    pub(super) failed: Option<String>,
    pub(super) ended: Vec<Claim>,
}

impl Told {
    /// Reads an answer; none: it is not whole. Whatever else the host's shell said is passed over.
    pub(super) fn read(answer: &str) -> Option<Self> {
        let mut told = Self::default();
        for line in answer.lines().filter_map(|line| line.strip_prefix("navarch ")) {
            let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
            match word {
                "claim" => told.claim = Some(serde_json::from_str(rest).unwrap_or_default()),
                "leaving" => told.leaving = true,
                "failed" => told.failed = Some(rest.to_owned()),
                "ended" => told.ended.extend(serde_json::from_str::<Claim>(rest)),
                "end" => {
                    // It may end while it is told of.
                    let ended = told.ended.iter().map(|one| &one.order);
                    let has_ended = ended
                        .into_iter()
                        .any(|one| told.claim.as_ref().is_some_and(|it| it.order == *one));
                    if has_ended {
                        told.claim = None;
                    }
                    return Some(told);
                }
                _ => {}
            }
        }
        None
    }
}

/// What is known of a host.
#[derive(Default)]
pub(super) struct Known {
    /// What it said last.
    pub(super) told: Option<Told>,
    /// Why it did not answer since.
    pub(super) silence: Option<String>,
}

/// A machine of one's own.
pub(super) struct Host {
    pub(super) spec: StaticHost,
    pub(super) controller: Option<ManagementController>,
    pub(super) known: Mutex<Known>,
    /// An order of this replica is being put there.
    pub(super) is_wanted: AtomicBool,
}

impl Host {
    /// Where it is, for people.
    pub(super) fn name(&self) -> String {
        format!("{}:{}", self.spec.address, self.spec.ssh_port)
    }

    pub(super) fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_free(&self) -> bool {
        let known = self.known();
        known.silence.is_none() && known.told.as_ref().is_some_and(|told| told.claim.is_none())
    }

    pub(super) fn gpu_count(&self) -> u32 {
        let usual = abstract_type(&self.spec.instance_type).map_or(0, |known| known.gpu_count);
        if self.spec.gpu_count == 0 { usual } else { self.spec.gpu_count }
    }

    pub(super) fn gpu_type(&self) -> String {
        abstract_type(&self.spec.instance_type).map_or("", |known| known.gpu_type).to_owned()
    }

    /// The machine that an order has or had here.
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

    /// Without it half an answer could make a claimed host free.
    #[test]
    fn only_a_whole_answer_counts() {
        let claim = r#"navarch claim {"order":"i-1","labels":{"a":"b"}}"#;
        assert_eq!(Told::read(claim), None);
        let whole =
            Told::read(&format!("Welcome!\n{claim}\nnavarch leaving\nnavarch end\n")).unwrap();
        assert_eq!(whole.claim.map(|claim| claim.labels["a"].clone()).as_deref(), Some("b"));
        assert!(whole.leaving && whole.failed.is_none());
        let by_hand = Told::read("navarch claim -\nnavarch end").unwrap();
        assert_eq!(by_hand.claim, Some(Claim::default()));
        let ended =
            Told::read(&format!("{claim}\nnavarch ended {{\"order\":\"i-1\"}}\nnavarch end"));
        assert_eq!(ended.unwrap().claim, None);
    }
}
