//! Records what a provider lists of the machines whose agents are silent.

use std::collections::HashMap;

use navarch_config::ProviderType;
use navarch_fleet::{
    FleetState, Instance, InstanceState, LogTime, Presence, limits::MAX_REFRESHED,
};
use navarch_proto::fleet::{
    Listing, RecordListings, listing::State, proposal::Kind, record_listings::Entry,
};
use navarch_provider::Machine;

use super::orphans::Orphans;

impl Orphans {
    /// Returns the proposals that bring the records in line with a complete listing.
    pub(super) fn listings(
        &self,
        fleet: &FleetState,
        name: &str,
        machines: &[Machine],
        now: LogTime,
    ) -> Vec<Kind> {
        let provider = self.providers.get(fleet, name).ok().filter(|_| fleet.records_machines());
        let Some(provider) = provider else { return Vec::new() };
        let listed = std::cell::LazyCell::new(|| {
            machines
                .iter()
                .map(|one| (one.id.as_str(), one.state.is_live()))
                .collect::<HashMap<_, _>>()
        });
        let listing = |instance: &Instance| {
            let node = fleet.node_of_instance(instance.id.as_str())?;
            let is_overdue = self.liveness.has_timed_out(fleet, node, now.as_ms())
                || (instance.listing.is_some() && self.liveness.is_overdue(fleet, node, now));
            let machine = instance.provider_ref.as_ref()?.as_str();
            let state = match fleet.presence(node, is_overdue) {
                Presence::Up => return None,
                _ if listed.get(machine) != Some(&true) => State::Missing,
                _ if provider.is_stopped(machine) => State::Stopped,
                _ => State::Running,
            };
            let is_free = state == State::Stopped && is_free_when_stopped(fleet, instance);
            Some(Listing { state: state.into(), is_free, at_ms: now.as_ms() })
        };
        let running = fleet.instances_in_state(InstanceState::Running);
        let changes = running.filter(|one| one.provider.as_str() == name).filter_map(|instance| {
            let listing = listing(instance);
            let key = |one: Listing| (one.state, fleet.restored_ms() <= one.at_ms);
            let is_news = listing.map(key) != instance.listing.map(key);
            is_news.then(|| Entry { instance_id: instance.id.to_string(), listing })
        });
        let changes: Vec<_> = changes.collect();
        let record = |entries: &[Entry]| RecordListings { instances: entries.to_vec() };
        changes.chunks(MAX_REFRESHED).map(record).map(Kind::RecordListings).collect()
    }
}

/// AWS and Google bill a stopped machine's disks, but not the machine, unless it is reserved. Sources:
/// "Amazon EC2 instance state changes", and "Compute Engine instance lifecycle".
fn is_free_when_stopped(fleet: &FleetState, instance: &Instance) -> bool {
    let kind = fleet.provider_spec(instance.provider.as_str()).and_then(ProviderType::of);
    matches!(kind, Some(ProviderType::Aws | ProviderType::Gcp))
        && matches!(instance.billed_as().1, "" | "spot")
}
