//! Which parts of the configuration a caller may change.

use std::collections::BTreeSet;

use navarch_proto::{
    api::TokenRole,
    fleet::{Bootstrap, FleetSpec, NotifierSpec, PoolSpec, ProviderSpec},
};
use tonic::Status;

use crate::call::Call;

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

/// Requires the admin role to add an endpoint, a credential, or anything that runs on machines.
/// Such a change could be used to steal secrets or to take over machines.
pub(crate) fn require_admin_for_new_destinations(
    call: &Call,
    present: &FleetSpec,
    wanted: &FleetSpec,
) -> Result<(), Status> {
    let principal = &call.context.principal;
    if principal.role() == Some(TokenRole::Admin) {
        return Ok(());
    }
    let issuers = |spec: &FleetSpec| spec.settings.clone().unwrap_or_default().issuers;
    if issuers(present) != issuers(wanted) {
        return Err(Status::permission_denied(
            "only an admin may change or remove `identity`; `navarch config get` prints the \
             current `identity` section",
        ));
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
    // SSH keys are compared across the whole fleet, so a non-admin may add a key to a pool if
    // another pool already has that key.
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
        let keys = [
            ("user_data_file", &pool.user_data),
            ("join_script_file", &pool.join_script),
            ("agent_package", &pool.agent_package),
        ];
        keys.map(|(key, value)| (format!("pools.{}.{key}", pool.name), value.clone()))
    });
    let images = spec.pools.iter().flat_map(|pool| {
        let disks = pool.providers.iter().map(|entry| &entry.boot_disk).chain([&pool.boot_disk]);
        let images = disks.flatten().map(|disk| ("image", &disk.image));
        // Changing launch options also requires an admin, because launch templates and networks
        // determine what a machine runs and who can reach it.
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
        .map(|notifier| ("server.scheduler".to_owned(), notifier_destination(notifier)));
    let of_pools = spec.pools.iter().filter_map(|pool| {
        Some((
            format!("pools.{}.scheduler", pool.name),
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
        .chain(spec.pools.iter().filter_map(owner_destination))
        .chain(spec.pools.iter().flat_map(power_destinations))
        .collect()
}

/// Returns how an external pool's machines are replaced, if that uses the leader's credentials.
fn owner_destination(pool: &PoolSpec) -> Option<(String, String)> {
    let external = pool.external.as_ref().filter(|one| !matches!(&*one.replace, "" | "none"))?;
    let sent = (&external.replace, &external.replace_label, &external.replace_webhook);
    Some((format!("pools.{}.external.replace", pool.name), format!("{sent:?}")))
}

/// Returns how an external pool's machines are power-cycled.
fn power_destinations(pool: &PoolSpec) -> Vec<(String, String)> {
    let Some(external) = &pool.external else { return Vec::new() };
    let key = |name: &str| format!("pools.{}.external.{name}", pool.name);
    let bmcs = external.bmcs.iter().map(|one| (key("bmcs"), format!("{one:?}")));
    bmcs.chain([(key("restart"), external.restart.clone())]).collect()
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

/// Returns the notifier settings that only an admin may change, if there are any. These are all
/// except its type and timeout, so that new keys are restricted by default.
fn notifier_destination(notifier: &NotifierSpec) -> String {
    let destination = NotifierSpec { r#type: String::new(), timeout_ms: 0, ..notifier.clone() };
    if destination == NotifierSpec::default() { String::new() } else { format!("{destination:?}") }
}

#[cfg(test)]
mod destination_tests {
    use super::*;

    #[test]
    fn changing_the_notifier_agent_package_ssh_keys_or_image_of_a_pool_requires_admin() {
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
            "join_script_text: reboot",
            "ssh_keys: [mine]",
            "image: mine",
        ] {
            assert!(of(key).difference(&of("")).any(|(_, sent)| !sent.is_empty()), "{key}");
        }
        assert_eq!(of("min_nodes: 1"), of(""));
    }

    #[test]
    fn changing_the_static_hosts_or_machine_images_of_a_provider_requires_admin() {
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
