//! Determines which provider a listed machine belongs to. Providers that share a cloud account list
//! each other's machines.

use navarch_fleet::FleetState;
use navarch_proto::fleet::ProviderSpec;
use navarch_provider::{Machine, labels};

/// Returns the value of a machine's label, or `None` if the label is missing or empty.
pub(super) fn label<'a>(machine: &'a Machine, key: &str) -> Option<&'a str> {
    machine.labels.get(key).map(String::as_str).filter(|text| !text.is_empty())
}

/// Returns the provider that launched `machine`, if it differs from `provider` and is still
/// configured.
pub(super) fn launched_by_another<'a>(
    fleet: &FleetState,
    provider: &str,
    machine: &'a Machine,
) -> Option<&'a str> {
    label(machine, labels::PROVIDER).filter(|name| is_another(fleet, provider, name))
}

/// Returns whether a machine listed by `provider` matches an instance record of another configured
/// provider.
pub(super) fn is_recorded_elsewhere(fleet: &FleetState, provider: &str, machine: &Machine) -> bool {
    let named = label(machine, labels::INSTANCE);
    let record = named.and_then(|id| fleet.instance(id));
    if record.is_some_and(|record| is_another(fleet, provider, record.provider.as_str())) {
        return true;
    }
    let listing_spec = fleet.provider_spec(provider);
    // Different clouds can use the same machine IDs, so a machine with an instance label is matched
    // by ID only within one cloud.
    let may_list_it = |other: &&ProviderSpec| {
        named.is_none()
            || listing_spec.is_some_and(|spec| spec.r#type == other.r#type && spec.url == other.url)
    };
    let providers = fleet.spec().map_or(&[][..], |spec| &spec.providers).iter();
    let mut others = providers.filter(|other| other.name != provider).filter(may_list_it);
    others.any(|other| {
        fleet.instance_by_ref(&other.name, &machine.id).is_some_and(|one| one.may_have_machine())
    })
}

fn is_another(fleet: &FleetState, provider: &str, name: &str) -> bool {
    name != provider && fleet.provider_spec(name).is_some()
}
