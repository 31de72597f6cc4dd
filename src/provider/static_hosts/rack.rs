use std::{
    cmp::{Ordering, Reverse},
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::AcqRel, Ordering::Release},
    time::Duration,
};

use futures::{StreamExt as _, future::join_all};
use navarch_fleet::some_of;
use navarch_host::{Clock, Instant};
use navarch_outbound::TransportError;
use tokio::sync::Mutex;

use super::{
    host::{Claim, Host, HostReport},
    script::Action,
    ssh::Ssh,
};
use crate::{Machine, MachineState, ProviderError};

/// Maximum number of hosts that are polled concurrently.
const MAX_CONCURRENT_POLLS: usize = 32;
/// How many times a new leader polls an unreachable host before it launches on the other hosts.
const TAKE_OVER_TRIES: usize = 8;
/// How long a new leader polls an unreachable host before it launches on the other hosts.
const TAKE_OVER_TIME: Duration = Duration::from_secs(15);
/// Maximum number of hosts named in an error message.
const MAX_HOSTS_IN_ERROR: usize = 3;

/// All hosts that are in service, with their cached statuses.
pub(super) struct Rack {
    pub(super) hosts: Vec<Host>,
    pub(super) ssh: Ssh,
    pub(super) clock: Clock,
    pub(super) region: String,
    /// When all hosts were last polled.
    pub(super) polled_at: Mutex<Option<Instant>>,
    /// The leader's session ID at the most recent launch, which is used to detect a leader change.
    pub(super) session: tokio::sync::Mutex<u64>,
}

/// A guard that reserves a host while this replica allocates it, so that concurrent launches choose
/// other hosts.
pub(super) struct HostReservation<'a> {
    pub(super) host: &'a Host,
    flag: &'a AtomicBool,
}

impl Drop for HostReservation<'_> {
    fn drop(&mut self) {
        self.flag.store(false, Release);
    }
}

impl Rack {
    /// Runs an action on a host and caches the status that the host reports.
    pub(super) async fn run_action(
        &self,
        host: &Host,
        action: Action<'_>,
    ) -> Result<HostReport, TransportError> {
        let answer = self.ssh.run(&host.spec, &action.script()).await.and_then(|stdout_text| {
            HostReport::read(&stdout_text).ok_or_else(|| {
                TransportError::Lost("the host's status output was truncated".to_owned())
            })
        });
        let mut known = host.known();
        match &answer {
            Ok(report) => (known.report, known.poll_error) = (Some(report.clone()), None),
            Err(TransportError::NotSent(why) | TransportError::Lost(why)) => {
                known.poll_error = Some(why.clone())
            }
        }
        answer
    }

    /// Polls all hosts for their allocation status, unless the last poll is more recent than
    /// `since`.
    pub(super) async fn poll_all(&self, since: Duration) {
        let mut polled_at = self.polled_at.lock().await;
        let now = self.clock.now();
        if polled_at.is_some_and(|at| now.since(at) < since) {
            return;
        }
        futures::stream::iter(&self.hosts)
            .for_each_concurrent(MAX_CONCURRENT_POLLS, async |host| {
                // A failed poll is ignored here, because its error is recorded in the host's cached
                // status.
                let _ = self.run_action(host, Action::Status).await;
            })
            .await;
        *polled_at = Some(now);
    }

    /// Polls the hosts for allocations made by earlier leaders, once per leadership term. Returns
    /// `true` if this call polled the hosts. Failed polls are retried, because a missed allocation
    /// could give one launch a second host.
    pub(super) async fn take_over(&self, session: u64) -> bool {
        let mut known = self.session.lock().await;
        if *known == session {
            return false;
        }
        self.poll_all(Duration::ZERO).await;
        let until = self.clock.now() + TAKE_OVER_TIME;
        futures::stream::iter(&self.hosts)
            .for_each_concurrent(MAX_CONCURRENT_POLLS, async |host| {
                for _ in 0..TAKE_OVER_TRIES {
                    if host.known().poll_error.is_none() || self.clock.now() >= until {
                        break;
                    }
                    let _ = self.run_action(host, Action::Status).await;
                }
            })
            .await;
        *known = session;
        true
    }

    /// Checks that every host responded to its last poll.
    ///
    /// # Errors
    /// Fails with the names of the unreachable hosts.
    pub(super) fn check_all_reachable(&self) -> Result<(), ProviderError> {
        unreachable_error(&self.unreachable_hosts())
    }

    /// Checks that every host either responded to its last poll or is powered off. Listings may
    /// omit powered-off hosts, because a machine is looked up by ID before it is treated as gone.
    ///
    /// # Errors
    /// Fails with the names of the unreachable hosts that may be powered on.
    pub(super) async fn check_running_hosts_reachable(&self) -> Result<(), ProviderError> {
        let silent = self.unreachable_hosts().into_iter().map(async |(host, why)| {
            let Some(controller) = &host.controller else { return Some((host, why)) };
            match controller.is_off().await {
                Ok(is_off) => (!is_off).then_some((host, why)),
                Err(error) => Some((host, format!("{why}; its BMC: {error}"))),
            }
        });
        let silent: Vec<_> = join_all(silent).await.into_iter().flatten().collect();
        unreachable_error(&silent)
    }

    /// Returns the unreachable hosts with their errors.
    fn unreachable_hosts(&self) -> Vec<(&Host, String)> {
        let silent =
            self.hosts.iter().filter_map(|host| Some((host, host.known().poll_error.clone()?)));
        silent.collect()
    }

    /// Returns all machines by ID, based on the cached host statuses. If two leaders allocated
    /// different hosts to one launch, the later leader's host gets the ID. The other host is listed
    /// as a separate, orphaned machine.
    pub(super) fn machines(&self) -> BTreeMap<String, (&Host, Machine)> {
        let mut claims = Vec::new();
        for host in &self.hosts {
            let Some(report) = host.known().report.clone() else { continue };
            let state = match report.leaving {
                true => MachineState::Terminating,
                false => MachineState::Running,
            };
            claims.extend(report.claim.map(|claim| (host, claim, state)));
            let ended = report.ended.into_iter();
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

    /// Returns the machine with this ID, based on the cached host statuses.
    pub(super) fn find(&self, id: &str) -> Option<(&Host, Machine)> {
        self.machines().remove(id)
    }

    /// Returns the machine with this ID, after polling its host.
    ///
    /// # Errors
    /// Fails if a host that may have the machine is unreachable.
    pub(super) async fn locate(
        &self,
        id: &str,
        since: Duration,
    ) -> Result<Option<(&Host, Machine)>, ProviderError> {
        if let Some((host, _)) = self.find(id) {
            if let Err(TransportError::NotSent(why) | TransportError::Lost(why)) =
                self.run_action(host, Action::Status).await
            {
                let message = format!(
                    "host {}, which is in use as machine {id}, does not respond: {why}",
                    host.name()
                );
                return Err(ProviderError::Unanswered(message));
            }
            if let Some(found) = self.find(id) {
                return Ok(Some(found));
            }
        }
        self.poll_all(since).await;
        match self.find(id) {
            Some(found) => Ok(Some(found)),
            None => self.check_all_reachable().map(|()| None),
        }
    }

    /// Reserves the cheapest free host for a launch. Ties are broken by a hash of `order`, so that
    /// two leaders choose the same host for the same launch.
    pub(super) fn choose<'a>(
        &self,
        fitting: &[&'a Host],
        order: &str,
    ) -> Option<HostReservation<'a>> {
        let mut free: Vec<_> = fitting.iter().copied().filter(|host| host.is_free()).collect();
        let rank =
            |host: &Host| *blake3::hash(format!("{order} {}", host.name()).as_bytes()).as_bytes();
        let by_price = |left: &Host, right: &Host| -> Ordering {
            left.spec.price_per_hour.total_cmp(&right.spec.price_per_hour)
        };
        free.sort_by(|left, right| {
            by_price(left, right).then_with(|| rank(left).cmp(&rank(right)))
        });
        let taken = free.into_iter().find(|host| !host.is_reserved.swap(true, AcqRel));
        taken.map(|host| HostReservation { host, flag: &host.is_reserved })
    }
}

fn unreachable_error(silent: &[(&Host, String)]) -> Result<(), ProviderError> {
    if silent.is_empty() {
        return Ok(());
    }
    let hosts = silent.iter().map(|(host, why)| format!("{} ({why})", host.name()));
    Err(ProviderError::Unanswered(format!(
        "cannot determine whether these hosts are in use, because they do not respond: {}; \
         repair them, or set out_of_service: true for them",
        some_of(hosts, MAX_HOSTS_IN_ERROR)
    )))
}

/// Serializes the content of the file that marks a host as allocated.
pub(super) fn document(claim: &Claim) -> String {
    // Serializing strings, numbers and a string map cannot fail.
    serde_json::to_string(claim).unwrap_or_default()
}
