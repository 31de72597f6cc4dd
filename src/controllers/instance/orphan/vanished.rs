//! Marks instances as failed when their machine has disappeared from its provider.

use std::time::Duration;

use futures::future::join_all;
use navarch_fleet::{FleetState, Instance};
use navarch_proto::fleet::{FailInstance, FailureKind, proposal::Kind};
use navarch_provider::{Machine, MachineState, ProviderError};
use navarch_store::leader::{LeaderSession, Report};

use super::{
    listing_history::Absence,
    orphans::{Orphans, PASS_TIMEOUT},
};
use crate::{breaker::breaker_check::BreakerCheck, instance::launch::launch_response};

/// Maximum number of missing machines looked up by ID after one listing. The rest wait for the next
/// listing.
const MAX_LOOKUPS: u32 = 32;
/// The longest time that the lookups after one listing may wait for the provider's rate limit.
const MAX_PACING: Duration = Duration::from_secs(10);

impl Orphans {
    /// Fails each instance in `absent` whose agent is silent and whose machine a lookup by ID
    /// confirms as gone. Breakers block this unless the loss is certain.
    pub(super) async fn fail_vanished(
        &mut self,
        leader: &LeaderSession,
        name: &str,
        mut absent: Vec<Absence>,
        report: &mut Report,
    ) {
        let fleet = leader.view().fleet;
        let Ok(provider) = self.providers.get(&fleet, name) else { return };
        // Looking up one machine takes up to two provider API calls.
        let pace = provider.call_interval() * 2;
        let count = (1..=MAX_LOOKUPS).rfind(|count| pace * *count <= MAX_PACING).unwrap_or(1);
        // Rotate through the missing machines, so that inconclusive lookups do not starve the rest.
        if let Some(known) = self.known.get_mut(name).filter(|_| absent.len() > count as usize) {
            let first = known.next_lookup % absent.len();
            absent.rotate_left(first);
            absent.truncate(count as usize);
            known.next_lookup = first + absent.len();
        }
        let lookups = absent.iter().map(async |Absence { instance, .. }| {
            let reference = instance.provider_ref.as_ref().map_or("", |one| one.as_str());
            let machine =
                provider.record_retry_after(provider.acquire().await.get(reference).await)?;
            let is_gone = machine.as_ref().is_none_or(|one| one.state == MachineState::Terminated);
            let reason =
                if is_gone { provider.acquire().await.end_reason(reference).await } else { None };
            Ok::<_, ProviderError>((machine, reason))
        });
        let clock = leader.store().clock();
        let Ok(lookups) = clock.timeout(PASS_TIMEOUT + pace * count, join_all(lookups)).await
        else {
            return report
                .fail(format!("timed out checking with {name} whether missing machines are gone"));
        };
        let (mut steps, mut stopped) = (Vec::new(), 0);
        let fleet = leader.view().fleet;
        let breaker_check =
            BreakerCheck::new(&fleet, &self.liveness, &self.missing_instances, leader.now_ms());
        for (Absence { instance, lasting }, lookup) in absent.iter().zip(lookups) {
            let (ended, reason) = match lookup {
                Ok((Some(machine), _)) if machine.state != MachineState::Terminated => continue,
                Ok(found) => found,
                Err(error) => {
                    report.fail(format!("cannot look up the machine of {}: {error}", instance.id));
                    continue;
                }
            };
            let is_certain = ended.is_some() || reason.is_some() || *lasting;
            if self.sends_heartbeats(&fleet, instance, leader.now_ms()) {
                continue;
            }
            if !is_certain && breaker_check.is_stopped(instance) {
                stopped += 1;
            } else if let Some(reason) = reason.filter(|_| is_certain) {
                steps.push(Kind::FailInstance(launch_response::ended(instance, &reason)));
            } else {
                steps.push(gone(instance, is_certain, ended.as_ref()));
            }
        }
        if stopped > 0 {
            report.summary = format!(
                "{stopped} machines are missing from provider {name}, but will not be replaced \
                 while a circuit breaker is open or about to open"
            );
        }
        let _ = leader.apply_steps(steps, report).await;
    }

    fn sends_heartbeats(&self, fleet: &FleetState, instance: &Instance, now_ms: u64) -> bool {
        let Some(node) = fleet.node_of_instance(instance.id.as_str()) else { return false };
        !self.liveness.has_timed_out(fleet, node, now_ms)
    }
}

fn gone(instance: &Instance, is_certain: bool, ended: Option<&Machine>) -> Kind {
    let provider = &instance.provider;
    let machine = instance.provider_ref.as_ref().map_or("", |one| one.as_str());
    let reason = if ended.is_some() {
        format!("provider {provider} reports that machine {machine} was terminated")
    } else {
        format!(
            "provider {provider} no longer has machine {machine}: it was missing from the \
             machine list twice, and a further lookup did not find it"
        )
    };
    let kind = if is_certain { FailureKind::Ended } else { FailureKind::Vanished };
    Kind::FailInstance(FailInstance {
        instance_id: instance.id.as_str().to_owned(),
        kind: kind.into(),
        reason,
        ended_ms: ended
            .and_then(|one| one.terminated_at_ms)
            .filter(|_| is_certain)
            .unwrap_or_default(),
        instance_revision: instance.revision.0,
        lacked_capacity: false,
    })
}
