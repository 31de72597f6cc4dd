use std::collections::BTreeSet;

use navarch_fleet::FleetState;
use navarch_health::Policy;
use navarch_proto::{
    api::{ApplyFleetRequest, ApplyFleetResponse, TokenRole},
    fleet::{ApplyFleetSpec, Bootstrap, FleetSpec, NotifierSpec, ProviderSpec, proposal::Kind},
};
use tonic::Status;

use super::observe_mode;
use crate::call::{Answer, Call};

/// The provider options that the operator role may change. All others require the admin role, so
/// new options are restricted by default.
const OPERATOR_OPTIONS: [&str; 10] = [
    "disk_gb",
    "disk_type",
    "gpus",
    "kind",
    "launches_per_minute",
    "mode",
    "node_selectors",
    "prices",
    "regions",
    "schedule_timeout",
];

/// Replaces the fleet configuration with the one in the request. A dry run only reports the
/// changes.
pub(crate) async fn apply_fleet(
    call: Call,
    request: ApplyFleetRequest,
) -> Result<Answer<ApplyFleetResponse>, Status> {
    let wanted =
        navarch_config::parse_fleet_with(&request.yaml, &request.policy_yaml, &request.files)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
    // A policy that does not compile must never enter the log.
    let policy = Policy::compile(&wanted.policy_yaml, 0)
        .map_err(|error| Status::invalid_argument(format!("health policy: {error}")))?;
    let view = call.api.store.view();
    if view.fleet.level() == 0 {
        let refused = |reason| {
            let message = format!(
                "health policy: {reason} (this restriction applies while the group may have \
                     replicas that run 0.1.0)"
            );
            Status::invalid_argument(message)
        };
        policy.for_first_release().map_err(refused)?;
    }
    let present = view.fleet.spec().map_or_else(FleetSpec::default, |spec| FleetSpec::clone(spec));
    require_admin_for_new_destinations(&call, &present, &wanted)?;
    let left = |block: &str, name: &str| left(&view.fleet, block, name, request.force);
    let mut changes = navarch_config::diff_with_removal_notes(&present, &wanted, left);
    changes.extend(observe_mode::pending_terminations(&view.fleet, &wanted));
    let released_operations =
        observe_mode::released_operations(&view.fleet, &wanted, &mut call.api.gate(&view));
    let drift = navarch_rollout::drift_changes(&view.fleet, &wanted);
    // A retried request is proposed even if nothing would change, because the first attempt may
    // have applied the changes already.
    if request.dry_run || (changes.is_empty() && !call.context.may_be_retry) {
        let message = ApplyFleetResponse { changes, applied: false, released_operations, drift };
        return Ok(Answer { message, index: view.index });
    }
    let author = call.operator_once("ApplyFleet", &request);
    let mut apply =
        ApplyFleetSpec { spec: Some(wanted), force: request.force, ..ApplyFleetSpec::default() };
    if view.fleet.level() >= 1 {
        apply.changes = changes.join("; ");
        apply.compared_revision = view.fleet.spec_revision();
    }
    let committed = call.propose(Kind::ApplyFleetSpec(apply), &author).await?;
    let message = ApplyFleetResponse { changes, applied: true, released_operations, drift };
    Ok(Answer { message, index: committed.index })
}

/// Requires the admin role to add an endpoint, a credential, or anything that runs on machines.
/// Such a change could be used to steal secrets or to take over machines.
fn require_admin_for_new_destinations(
    call: &Call,
    present: &FleetSpec,
    wanted: &FleetSpec,
) -> Result<(), Status> {
    let principal = &call.context.principal;
    if principal.role() == Some(TokenRole::Admin) {
        return Ok(());
    }
    let known = destinations(present);
    let is_new = |(key, destination): &(String, String)| {
        !destination.is_empty() && !known.contains(&(key.clone(), destination.clone()))
    };
    match destinations(wanted).into_iter().find(is_new) {
        None => Ok(()),
        Some((key, _)) => Err(Status::permission_denied(format!(
            "only an admin may change {key}, because it controls endpoints, secrets or what \
             machines run; {} is not an admin",
            principal.name()
        ))),
    }
}

/// Returns the security-sensitive settings of `spec` as pairs of configuration path and value.
fn destinations(spec: &FleetSpec) -> BTreeSet<(String, String)> {
    let providers = spec.providers.iter().flat_map(provider_destinations);
    // SSH keys are not listed per pool, so an operator may add a key that another pool already has.
    let ssh_keys = spec.pools.iter().flat_map(|pool| &pool.ssh_keys);
    let ssh_keys = ssh_keys.map(|key| ("ssh_keys".to_owned(), key.clone()));
    let pools = spec.pools.iter().filter_map(|pool| {
        let prometheus = pool.metrics.as_ref()?.prometheus.as_ref()?;
        let sent = [&prometheus.url, &prometheus.token_env, &prometheus.password_env];
        let key = format!("pools.{}.metrics.prometheus", pool.name);
        Some((key, sent.map(String::as_str).join(" ")))
    });
    let set_ups = spec.pools.iter().filter_map(|pool| {
        let Bootstrap { setup_commands, ssh_user, ssh_private_key_path, .. } =
            pool.bootstrap.as_ref()?;
        let key = format!("pools.{}.setup_commands", pool.name);
        Some((key, format!("{ssh_user} {ssh_private_key_path} {setup_commands:?}")))
    });
    let first_boots = spec.pools.iter().flat_map(|pool| {
        let keys = [("user_data_file", &pool.user_data), ("agent_package", &pool.agent_package)];
        keys.map(|(key, value)| (format!("pools.{}.{key}", pool.name), value.clone()))
    });
    let images = spec.pools.iter().flat_map(|pool| {
        let disks = pool.providers.iter().map(|entry| &entry.boot_disk).chain([&pool.boot_disk]);
        let images = disks.flatten().map(|disk| ("image", &disk.image));
        // Templates and networks decide what a machine runs, and who can reach it.
        let options = pool.providers.iter().flat_map(|entry| &entry.launch_options);
        let options = options.chain(&pool.launch_options).map(|(key, value)| (key.as_str(), value));
        images.chain(options).map(|(key, one)| (format!("pools.{}.{key}", pool.name), one.clone()))
    });
    let settings = spec.settings.as_ref();
    let alerts = settings
        .and_then(|settings| settings.notifications.as_ref())
        .map(|alerts| ("server.notifications".to_owned(), format!("{alerts:?}")));
    let of_server = settings
        .and_then(|settings| settings.notifier.as_ref())
        .map(|notifier| ("server.notifier".to_owned(), notifier_destination(notifier)));
    let of_pools = spec.pools.iter().filter_map(|pool| {
        Some((
            format!("pools.{}.notifier", pool.name),
            notifier_destination(pool.notifier.as_ref()?),
        ))
    });
    providers
        .chain(ssh_keys)
        .chain(pools)
        .chain(set_ups)
        .chain(first_boots)
        .chain(images)
        .chain(alerts)
        .chain(of_server)
        .chain(of_pools)
        .collect()
}

/// Returns the security-sensitive settings of a provider and of its hosts.
fn provider_destinations(provider: &ProviderSpec) -> Vec<(String, String)> {
    let fields = [
        ("url", &provider.url),
        ("token_env", &provider.token_env),
        ("api_key_env", &provider.api_key_env),
        ("ca_file", &provider.ca_file),
    ];
    let options = provider.options.iter().map(|(key, value)| (key.as_str(), value));
    let options = options.filter(|(key, _)| {
        !OPERATOR_OPTIONS.contains(&key.split_once('.').map_or(*key, |(block, _)| block))
    });
    let set = fields.into_iter().chain(options).filter(|(_, value)| !value.is_empty());
    let sent = set.map(|entry| format!("{entry:?}")).collect::<Vec<_>>().concat();
    let key = format!("providers.{}", provider.name);
    let hosts = provider.hosts.iter().map(|host| {
        let controller =
            [&host.bmc_url, &host.bmc_user, &host.bmc_password_env, &host.bmc_fingerprint];
        (
            format!("{key}.hosts"),
            format!("{} {} {controller:?} {sent}", host.address, host.ssh_port),
        )
    });
    hosts.chain([(key.clone(), sent.clone())]).collect()
}

/// Returns all settings of a notifier except its type and timeout, so that new keys are restricted
/// by default. Empty if there are no such settings.
fn notifier_destination(notifier: &NotifierSpec) -> String {
    let destination = NotifierSpec { r#type: String::new(), timeout_ms: 0, ..notifier.clone() };
    if destination == NotifierSpec::default() { String::new() } else { format!("{destination:?}") }
}

/// Describes what happens to the machines of a removed pool or provider, as a suffix for its line
/// in the diff.
fn left(fleet: &FleetState, block: &str, name: &str, force: bool) -> String {
    let (machines, verb) = match block {
        "pools" => (fleet.pool_counts(name).occupancy(), "draining"),
        _ => (fleet.machines_at(name), "after terminating"),
    };
    let noun = if machines == 1 { "machine" } else { "machines" };
    match (machines, force) {
        (0, _) => String::new(),
        (_, true) => format!(", {verb} {machines} {noun}"),
        (_, false) => format!(", {verb} {machines} {noun} (needs --force)"),
    }
}

#[cfg(test)]
mod destination_tests {
    use super::*;

    #[test]
    fn notifier_package_and_ssh_key_changes_require_admin() {
        let of = |key: &str| {
            let text = format!(
                "providers: {{c: {{type: fake}}}}\npools: {{a: {{provider: c, instance_type: t, max_nodes: 1, {key}}}}}"
            );
            destinations(&navarch_config::parse(&text, "fleet.yaml").unwrap().fleet)
        };
        for key in [
            "notifier: {type: slurm, slurm: {url: 'http://slurm.example', token_env: T}}",
            "notifier: {type: kubernetes}",
            "agent_package: 'https://packages.example/a.deb'",
            "ssh_keys: [mine]",
            "image: mine",
        ] {
            assert!(of(key).difference(&of("")).any(|(_, sent)| !sent.is_empty()), "{key}");
        }
        assert_eq!(of("min_nodes: 1"), of(""));
    }

    #[test]
    fn provider_host_and_image_changes_require_admin() {
        let of = |provider: &str| {
            let text = format!("providers: {{c: {{{provider}}}}}");
            destinations(&navarch_config::parse(&text, "fleet.yaml").unwrap().fleet)
        };
        let hosts =
            "type: static, ssh_known_hosts_path: /k, hosts: [{address: a, instance_type: t}]";
        let cloud = "type: aws, region: us-east-1";
        for (provider, old, new, needs_admin) in [
            (hosts, "static", "static, wipe_command: id", true),
            (hosts, "ssh_known_hosts_path: /k,", "", true),
            (hosts, "address: a", "address: b", true),
            (hosts, "t}", "t, bmc_url: 'https://b', bmc_user: u, bmc_password_env: KEY}", true),
            (hosts, "t}", "t, out_of_service: true}", false),
            (cloud, "aws", "aws, images: {us-east-1: ami-1}", true),
            (cloud, "aws", "aws, instance_profile: root", true),
            (cloud, "aws", "aws, disk_gb: 500, prices: {p5.48xlarge: 55}", false),
        ] {
            let (before, after) = (of(provider), of(&provider.replace(old, new)));
            let is_new = after.difference(&before).any(|(_, sent)| !sent.is_empty());
            assert_eq!(is_new, needs_admin, "{old} to {new}");
        }
    }
}
