//! Detects configuration changes after which a provider could no longer find its machines. Navarch
//! would consider those machines gone although they keep running.

use navarch_fleet::FleetState;
use navarch_proto::fleet::{FleetSpec, ProviderSpec};
use navarch_provider::configured_aws_regions;
use tonic::Status;

/// A change that would hide a provider's machines from Navarch.
#[derive(Debug, PartialEq, Eq)]
struct HiddenMachines {
    problem: String,
    remedy: &'static str,
}

/// Refuses a configuration that would hide machines. With `force`, returns warnings instead.
pub(crate) fn check(
    fleet: &FleetState,
    wanted: &FleetSpec,
    force: bool,
) -> Result<Vec<String>, Status> {
    let hidden = find(fleet, wanted);
    if force || hidden.is_empty() {
        return Ok(hidden.into_iter().map(|one| one.problem).collect());
    }
    let lines: Vec<_> =
        hidden.iter().map(|one| format!("{}; {}", one.problem, one.remedy)).collect();
    Err(Status::failed_precondition(lines.join(". Also, ")))
}

/// Returns the changes in `wanted` that would hide machines. The state machine itself rejects a
/// change of type, URL or project without `--force`.
fn find(fleet: &FleetState, wanted: &FleetSpec) -> Vec<HiddenMachines> {
    let hidden = wanted.providers.iter().filter_map(|after| {
        let before = fleet.provider_spec(&after.name).filter(|one| one.r#type == after.r#type)?;
        match &*after.r#type {
            "aws" => dropped_region(fleet, before, after),
            "kubernetes" => changed_namespace(fleet, before, after),
            "static" => dropped_host(fleet, before, after),
            _ => None,
        }
    });
    hidden.collect()
}

fn dropped_region(
    fleet: &FleetState,
    before: &ProviderSpec,
    after: &ProviderSpec,
) -> Option<HiddenMachines> {
    let (name, [listed, kept]) = (&after.name, [before, after].map(configured_aws_regions));
    // If no region is configured, the AWS provider uses the region from the replica's environment.
    let is_dropped = |region: &str| {
        !kept.iter().any(|one| one == region)
            && (listed.iter().any(|one| one == region) || listed.is_empty() && !kept.is_empty())
    };
    let machines = || {
        let own = fleet.instances().filter(|one| one.provider.as_str() == name);
        own.filter(|one| !one.is_finished() && !one.region.is_empty())
    };
    let region = &machines().find(|one| is_dropped(&one.region))?.region;
    let count = machines().filter(|one| one.region == *region).count();
    Some(HiddenMachines {
        problem: format!(
            "provider {name} may no longer find or terminate its machines in {region} ({count})"
        ),
        remedy: match kept.is_empty() {
            true => {
                "keep the region in the configuration, or apply with --force if the replicas' \
                 AWS_REGION names that region"
            }
            false => {
                "keep the region until its machines are terminated, or apply with --force to \
                 abandon them"
            }
        },
    })
}

fn changed_namespace(
    fleet: &FleetState,
    before: &ProviderSpec,
    after: &ProviderSpec,
) -> Option<HiddenMachines> {
    let key = ["kubeconfig", "context", "namespace"]
        .into_iter()
        .find(|key| option(before, key) != option(after, key))?;
    let (name, machines) = (&after.name, fleet.machines_at(&after.name));
    (machines > 0).then(|| HiddenMachines {
        problem: format!(
            "with {key} {:?} instead of {:?}, provider {name} may no longer find or terminate its \
             machines ({machines})",
            option(after, key),
            option(before, key)
        ),
        remedy: "add a provider with a different name, or apply with --force if the machines are \
                 in the same cluster and namespace",
    })
}

/// Only the hosts record which machine they run, so any removed host may have one.
fn dropped_host(
    fleet: &FleetState,
    before: &ProviderSpec,
    after: &ProviderSpec,
) -> Option<HiddenMachines> {
    let dropped = before.hosts.iter().filter(|host| !host.out_of_service).find(|host| {
        after
            .hosts
            .iter()
            .all(|kept| (&kept.address, kept.ssh_port) != (&host.address, host.ssh_port))
    })?;
    let (name, machines) = (&after.name, fleet.machines_at(&after.name));
    (machines > 0).then(|| HiddenMachines {
        problem: format!(
            "without host {}, provider {name} may no longer find or terminate one of its machines \
             ({machines})",
            dropped.address
        ),
        remedy: "apply with --force if the host runs none of them",
    })
}

fn option<'a>(spec: &'a ProviderSpec, key: &str) -> &'a str {
    spec.options.get(key).map_or("", String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operator::instance::held_machines_test::{fleet_with, spec};

    fn provider(kind: &str, region: &str, options: &[(&str, &str)]) -> FleetSpec {
        let mut spec = spec("");
        let options = options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        spec.providers[0] = ProviderSpec {
            name: "cloud".to_owned(),
            r#type: kind.to_owned(),
            region: region.to_owned(),
            options: options.collect(),
            ..ProviderSpec::default()
        };
        spec
    }

    #[test]
    fn changed_type_of_a_provider_with_machines_is_reported_as_needing_force() {
        let fleet = fleet_with(provider("aws", "eu", &[])).view().fleet;
        assert!(fleet.changed_clouds(&provider("aws", "us", &[])).is_empty());
        let message = fleet.changed_clouds(&provider("gcp", "eu", &[])).remove(0);
        assert!(message.contains("--force"), "{message}");
    }

    #[test]
    fn region_cannot_be_removed_from_a_provider_while_it_has_machines() {
        let fleet = fleet_with(provider("aws", "eu", &[("regions", "us,asia")])).view().fleet;
        assert_eq!(find(&fleet, &provider("aws", "us", &[("regions", "eu")])), []);
        let message =
            find(&fleet, &provider("aws", "us", &[("regions", "asia")])).remove(0).problem;
        assert!(message.contains("its machines in eu (2)"), "{message}");
        let fleet = fleet_with(provider("aws", "", &[])).view().fleet;
        let is_refused = |region| !find(&fleet, &provider("aws", region, &[])).is_empty();
        assert_eq!(["", "eu", "us"].map(is_refused), [false, false, true]);
    }

    #[test]
    fn host_in_service_cannot_be_removed_from_a_provider_while_that_has_machines() {
        let with_hosts = |hosts: &str| {
            let hosts = hosts.replace('}', ", instance_type: h100-8x}");
            let yaml = format!("providers: {{cloud: {{type: static, hosts: [{hosts}]}}}}");
            let providers = navarch_config::parse_fleet(&yaml, "").unwrap().providers;
            FleetSpec { providers, ..spec("") }
        };
        let all = "{address: a}, {address: b}, {address: c, out_of_service: true}";
        let fleet = fleet_with(with_hosts(all)).view().fleet;
        assert_eq!(find(&fleet, &with_hosts("{address: b}, {address: a}")), []);
        let message = find(&fleet, &with_hosts("{address: a}")).remove(0).problem;
        assert!(message.starts_with("without host b"), "{message}");
    }

    #[test]
    fn kubernetes_provider_cannot_change_its_cluster_or_namespace_while_it_has_machines() {
        let pods = |options: &[(&str, &str)]| provider("kubernetes", "eu", options);
        let fleet = fleet_with(pods(&[("namespace", "a")])).view().fleet;
        assert_eq!(find(&fleet, &pods(&[("namespace", "a"), ("image", "new")])), []);
        let message = find(&fleet, &pods(&[("namespace", "b")])).remove(0).problem;
        assert!(message.starts_with(r#"with namespace "b" instead of "a""#), "{message}");
        for key in ["context", "kubeconfig"] {
            assert_eq!(find(&fleet, &pods(&[("namespace", "a"), (key, "other")])).len(), 1);
        }
    }
}
