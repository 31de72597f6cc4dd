use std::{
    cmp::{Ordering, Reverse},
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::AcqRel, Ordering::Release},
    time::Duration,
};

use futures::{StreamExt as _, future::join_all};
use navarch_host::{Clock, Instant};
use navarch_outbound::Loss;
use tokio::sync::Mutex;

use super::{
    host::{Claim, Host, Told},
    script::Action,
    ssh::Ssh,
};
use crate::{Machine, MachineState, ProviderError};

/// Hosts that are asked at once.
const AT_ONCE: usize = 32;
/// How often a new leader asks a silent host again before orders go to the others, and for how long at most.
const TAKE_OVER_TRIES: usize = 8;
const TAKE_OVER_TIME: Duration = Duration::from_secs(15);
/// Hosts that a message names.
const MOST_NAMED: usize = 3;

/// All hosts that are in service, and what is known of them.
pub(super) struct Rack {
    pub(super) hosts: Vec<Host>,
    pub(super) ssh: Ssh,
    pub(super) clock: Clock,
    pub(super) region: String,
    /// When all were asked last.
    pub(super) looked: Mutex<Option<Instant>>,
    /// The leader session of the last order.
    pub(super) session: tokio::sync::Mutex<u64>,
}

/// A host that an order of this replica is being put on; no other one is put there meanwhile.
pub(super) struct Wanted<'a> {
    pub(super) host: &'a Host,
    flag: &'a AtomicBool,
}

impl Drop for Wanted<'_> {
    fn drop(&mut self) {
        self.flag.store(false, Release);
    }
}

impl Rack {
    /// Has a host do something, and notes what it says of itself afterwards.
    pub(super) async fn tell(&self, host: &Host, action: Action<'_>) -> Result<Told, Loss> {
        let answer = self.ssh.run(&host.spec, &action.script()).await.and_then(|said| {
            Told::read(&said).ok_or_else(|| Loss::Lost("its answer broke off".to_owned()))
        });
        let mut known = host.known();
        match &answer {
            Ok(told) => (known.told, known.silence) = (Some(told.clone()), None),
            Err(Loss::NotSent(why) | Loss::Lost(why)) => known.silence = Some(why.clone()),
        }
        answer
    }

    /// Asks all hosts who has them, unless that is not longer ago than `since`.
    pub(super) async fn look(&self, since: Duration) {
        let mut looked = self.looked.lock().await;
        let now = self.clock.now();
        if looked.is_some_and(|at| now.since(at) < since) {
            return;
        }
        futures::stream::iter(&self.hosts)
            .for_each_concurrent(AT_ONCE, async |host| {
                // Its silence is noted.
                let _ = self.tell(host, Action::Look).await;
            })
            .await;
        *looked = Some(now);
    }

    /// Finds the claims of earlier leaders, once in each session. Returns true if this call did. One lost answer must not hide a
    /// claim, because its order would then get a second host.
    pub(super) async fn take_over(&self, session: u64) -> bool {
        let mut known = self.session.lock().await;
        if *known == session {
            return false;
        }
        self.look(Duration::ZERO).await;
        let until = self.clock.now() + TAKE_OVER_TIME;
        futures::stream::iter(&self.hosts)
            .for_each_concurrent(AT_ONCE, async |host| {
                for _ in 0..TAKE_OVER_TRIES {
                    if host.known().silence.is_none() || self.clock.now() >= until {
                        break;
                    }
                    let _ = self.tell(host, Action::Look).await;
                }
            })
            .await;
        *known = session;
        true
    }

    /// Whether every host has answered.
    ///
    /// # Errors
    ///
    /// It names those that have not.
    pub(super) fn is_whole(&self) -> Result<(), ProviderError> {
        name_silent(&self.silent())
    }

    /// The same for a listing, which may lack hosts that are off: nothing runs there. Whether a machine is gone is asked of it by name.
    ///
    /// # Errors
    ///
    /// It names those that are on, or may be.
    pub(super) async fn is_whole_but_for_those_off(&self) -> Result<(), ProviderError> {
        let silent = self.silent().into_iter().map(async |(host, why)| {
            let off = match &host.controller {
                Some(controller) => controller.is_off().await == Ok(true),
                None => false,
            };
            (!off).then_some((host, why))
        });
        let silent: Vec<_> = join_all(silent).await.into_iter().flatten().collect();
        name_silent(&silent)
    }

    /// Hosts that did not answer, and why.
    fn silent(&self) -> Vec<(&Host, String)> {
        let silent =
            self.hosts.iter().filter_map(|host| Some((host, host.known().silence.clone()?)));
        silent.collect()
    }

    /// Every machine, as its host told last, by id. Where an order has two hosts, that of the later leader counts, who could not see the
    /// other one. That is a machine of its own, which nobody asked for.
    pub(super) fn machines(&self) -> BTreeMap<String, (&Host, Machine)> {
        let mut claims = Vec::new();
        for host in &self.hosts {
            let Some(told) = host.known().told.clone() else { continue };
            let state = match told.leaving {
                true => MachineState::Terminating,
                false => MachineState::Running,
            };
            claims.extend(told.claim.map(|claim| (host, claim, state)));
            let ended = told.ended.into_iter();
            claims.extend(ended.map(|claim| (host, claim, MachineState::Terminated)));
        }
        claims.retain(|(_, claim, _)| !claim.order.is_empty());
        claims.sort_by_key(|(host, claim, state)| {
            let latest = Reverse((claim.session, claim.claimed_at_ms));
            (*state == MachineState::Terminated, latest, host.name())
        });
        let mut machines = BTreeMap::new();
        for (host, claim, state) in claims {
            let mut machine = host.machine(claim, state, &self.region);
            if machines.contains_key(&machine.id) {
                if state == MachineState::Terminated {
                    continue;
                }
                machine.id = format!("{}@{}", machine.id, host.name());
                machine.idempotency_key.clone_from(&machine.id);
            }
            machines.insert(machine.id.clone(), (host, machine));
        }
        machines
    }

    /// The machine of that id, as its host told last.
    pub(super) fn find(&self, id: &str) -> Option<(&Host, Machine)> {
        self.machines().remove(id)
    }

    /// The same, as its host tells now.
    ///
    /// # Errors
    ///
    /// A host that may have it does not answer.
    pub(super) async fn locate(
        &self,
        id: &str,
        since: Duration,
    ) -> Result<Option<(&Host, Machine)>, ProviderError> {
        if let Some((host, _)) = self.find(id) {
            if let Err(Loss::NotSent(why) | Loss::Lost(why)) = self.tell(host, Action::Look).await {
                let message = format!("{}, which has {id}, does not answer: {why}", host.name());
                return Err(ProviderError::Unanswered(message));
            }
            if let Some(found) = self.find(id) {
                return Ok(Some(found));
            }
        }
        self.look(since).await;
        match self.find(id) {
            Some(found) => Ok(Some(found)),
            None => self.is_whole().map(|()| None),
        }
    }

    /// A free host for `order`, the cheapest first. Of equal ones two leaders choose the same, so that they claim one host and not two.
    pub(super) fn choose<'a>(&self, fitting: &[&'a Host], order: &str) -> Option<Wanted<'a>> {
        let mut free: Vec<_> = fitting.iter().copied().filter(|host| host.is_free()).collect();
        let rank =
            |host: &Host| *blake3::hash(format!("{order} {}", host.name()).as_bytes()).as_bytes();
        let by_price = |left: &Host, right: &Host| -> Ordering {
            left.spec.price_per_hour.total_cmp(&right.spec.price_per_hour)
        };
        free.sort_by(|left, right| {
            by_price(left, right).then_with(|| rank(left).cmp(&rank(right)))
        });
        let taken = free.into_iter().find(|host| !host.is_wanted.swap(true, AcqRel));
        taken.map(|host| Wanted { host, flag: &host.is_wanted })
    }
}

fn name_silent(silent: &[(&Host, String)]) -> Result<(), ProviderError> {
    if silent.is_empty() {
        return Ok(());
    }
    let named =
        silent.iter().take(MOST_NAMED).map(|(host, why)| format!("{} ({why})", host.name()));
    let more = match silent.len().saturating_sub(MOST_NAMED) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    Err(ProviderError::Unanswered(format!(
        "who has these hosts is not known, because they do not answer: {}{more}; mend them, or set out_of_service: true for them",
        named.collect::<Vec<_>>().join(", ")
    )))
}

/// What a host keeps of a claim.
pub(super) fn document(claim: &Claim) -> String {
    // Texts, numbers and a map of texts always serialise.
    serde_json::to_string(claim).unwrap_or_default()
}
