//! The `hosts` list of a provider of type `static`.

use std::collections::BTreeSet;

use navarch_fleet::{check_domain_name, check_path};
use navarch_proto::fleet::StaticHost;

use crate::{
    key::{
        block::keys,
        declaration::Key,
        leaves::Leaves,
        types::{flag, number, required_text, text, text_or_empty, variable, whole},
    },
    syntax::{
        address::{Address, check_url},
        section::Section,
    },
};

/// Maximum number of GPUs per machine.
pub(crate) const MAX_GPUS: u32 = 64;

/// Allowed prices, in US dollars per hour.
const PRICES: std::ops::RangeInclusive<f64> = 0.0..=100_000.0;

keys! {
    /// A machine of a `static` provider.
    pub(crate) static HOST: StaticHost = "host".check(check).summary(summarize) {
        /// Its host name or IP address.
        address: required_text("10.0.0.7").summarized() => address;
        /// Its SSH port.
        ssh_port: whole(1..=65_535).default(22).summarized() => ssh_port;
        /// The type that pools request.
        instance_type: required_text("h100-8x").summarized() => instance_type;
        /// Its zone.
        zone: text().summarized() => zone;
        /// Its number of GPUs.
        gpu_count: whole(0..=MAX_GPUS).summarized() => gpu_count;
        /// Its cost in US dollars. Default: unknown.
        price_per_hour: number(PRICES).summarized() => price_per_hour;
        /// The Redfish URL of its management controller.
        bmc_url: text().valid(check_url).summarized() => bmc_url;
        /// The user at that controller.
        bmc_user: text().summarized() => bmc_user;
        /// The environment variable with that user's password.
        bmc_password_env: variable().summarized() => bmc_password_env;
        /// The SHA-256 fingerprint of the controller's self-signed certificate.
        bmc_fingerprint: text().parsed(fingerprint).summarized() => bmc_fingerprint;
        /// Such a host is never contacted or used. Default: `false`.
        out_of_service: flag().summarized() => out_of_service;
        /// Its switches, such as `spine-1/leaf-4`. Default: unknown.
        topology: text_or_empty().valid(check_path).summarized() => topology;
        /// Its NVLink domain. Default: unknown.
        nvlink_domain: text_or_empty().valid(check_domain_name).summarized() => nvlink_domain;
    }
}

/// Returns a provider's `hosts` key. Diffs identify a host by its address.
pub(crate) fn key() -> Key<Vec<StaticHost>> {
    HOST.list().read(read).diff(|hosts, path, leaves| {
        for host in hosts {
            HOST.diff(host, &format!("{path}.{}", ssh_address(host)), leaves);
        }
    })
}

/// Reads the `hosts` list and reports duplicate hosts.
fn read(provider: &Section<'_>, key: &str, hosts: &mut Vec<StaticHost>) {
    let mut known = BTreeSet::new();
    for section in HOST.open_list(provider, key) {
        if section.required_text("address", "10.0.0.7").is_none() {
            continue;
        }
        let host = HOST.read(&section);
        if !known.insert((host.address.clone(), host.ssh_port)) {
            section.problem(
                "address",
                format!("`{}` is in the list twice; remove one entry", ssh_address(&host)),
            );
        }
        hosts.push(host);
    }
}

fn check(section: &Section<'_>, host: &mut StaticHost) {
    let StaticHost { address, ssh_port, .. } = &*host;
    let bracketed = if address.contains(':') { format!("[{address}]") } else { address.clone() };
    let is_host = Address::parse(&format!("{bracketed}:{ssh_port}"))
        .is_ok_and(|parsed| parsed.is_reachable() && !address.starts_with('-'));
    if !is_host {
        section.problem("address", format!("`{address}` is not a host name or IP address"));
    }
    check_bmc(section, &host.bmc_url);
}

/// Checks the keys of a management controller.
pub(crate) fn check_bmc(section: &Section<'_>, url: &str) {
    if section.has("bmc_fingerprint") && !url.starts_with("https://") {
        section.problem("bmc_fingerprint", "requires a `bmc_url` that starts with https://");
    }
    for (key, needed) in [("bmc_user", "bmc_url"), ("bmc_password_env", "bmc_user")] {
        if section.has(key) && !section.has(needed) {
            section.problem(key, format!("requires `{needed}` to be set as well"));
        }
    }
}

/// Reads a SHA-256 fingerprint, with or without colons, into lowercase hexadecimal digits.
pub(crate) fn fingerprint(section: &Section<'_>, key: &str) -> Option<String> {
    let text = section.text(key)?;
    let digits = text.to_ascii_lowercase();
    let digits = digits.trim_start_matches("sha256").trim_start_matches(" fingerprint=");
    let digits = digits.replace(':', "");
    if digits.len() != 64 || !digits.chars().all(|one| one.is_ascii_hexdigit()) {
        let message = format!(
            "`{text}` is not a SHA-256 fingerprint; use the output of `openssl x509 -noout \
             -fingerprint -sha256`"
        );
        section.problem(key, message);
    }
    Some(digits)
}

fn ssh_address(host: &StaticHost) -> String {
    format!("{}:{}", host.address, host.ssh_port)
}

fn summarize(host: &StaticHost, path: &str, leaves: &mut Leaves) {
    let mut value = host.instance_type.clone();
    let gpus = if host.gpu_count == 0 { String::new() } else { host.gpu_count.to_string() };
    let price =
        if host.price_per_hour > 0.0 { host.price_per_hour.to_string() } else { String::new() };
    for (name, text) in [
        ("zone", host.zone.as_str()),
        ("gpu_count", &gpus),
        ("topology", &host.topology),
        ("nvlink_domain", &host.nvlink_domain),
        ("price_per_hour", &price),
        ("bmc_url", &host.bmc_url),
        ("bmc_user", &host.bmc_user),
        ("bmc_password_env", &host.bmc_password_env),
        ("bmc_fingerprint", &host.bmc_fingerprint),
        ("out_of_service", if host.out_of_service { "true" } else { "" }),
    ] {
        if !text.is_empty() {
            value.push_str(&format!(", {name} {text}"));
        }
    }
    leaves.put(path, value);
}

#[cfg(test)]
mod tests {
    use crate::{diff, mistakes_test::refusal, parse};

    fn rack(hosts: &str) -> String {
        format!("providers: {{rack: {{type: static, hosts: [{hosts}]}}}}")
    }

    #[test]
    fn all_static_host_keys_are_parsed() {
        let text = rack(
            "{address: 10.0.0.7, instance_type: h100-8x}, {address: 'fd00::7', ssh_port: 2222, instance_type: h100-8x, zone: a, \
             gpu_count: 8, price_per_hour: 12.5, bmc_url: 'https://10.1.0.7', bmc_user: navarch, bmc_password_env: BMC, out_of_service: true, \
             topology: spine-1/leaf-4, nvlink_domain: rack-7}",
        );
        let provider = parse(&text, "f.yaml").unwrap().fleet.providers.remove(0);
        let [plain, full] = &provider.hosts[..] else { panic!("{provider:?}") };
        assert_eq!((plain.address.as_str(), plain.ssh_port), ("10.0.0.7", 22));
        assert_eq!((full.ssh_port, full.gpu_count, full.out_of_service), (2222, 8, true));
        assert_eq!((full.zone.as_str(), full.price_per_hour), ("a", 12.5));
        assert_eq!((&*full.topology, &*full.nvlink_domain), ("spine-1/leaf-4", "rack-7"));
        assert_eq!((full.bmc_user.as_str(), full.bmc_password_env.as_str()), ("navarch", "BMC"));
    }

    #[test]
    fn invalid_static_hosts_are_rejected() {
        for (hosts, expected) in [
            ("{instance_type: h100-8x}", "address"),
            ("{address: a}", "instance_type"),
            ("{address: 'root@a', instance_type: t}", "not a host name or IP address"),
            ("{address: '-oProxyCommand=x', instance_type: t}", "not a host name or IP address"),
            ("{address: a, instance_type: t}, {address: a, instance_type: t}", "twice"),
            ("{address: a, instance_type: t, bmc_user: u}", "bmc_url"),
            ("{address: a, instance_type: t, topology: 'spine//leaf'}", "invalid path"),
            ("{address: a, instance_type: t, nvlink_domain: 'rack 7'}", "not a valid name"),
            (
                "{address: a, instance_type: t, bmc_url: 'https://b', bmc_password_env: 'p w'}",
                "not the secret",
            ),
            ("{address: a, instance_type: t, bcm_url: 'https://b'}", "did you mean `bmc_url`"),
        ] {
            let text = refusal(&rack(hosts));
            assert!(text.contains(expected), "{expected}: {text}");
        }
        assert!(refusal("providers: {rack: {type: static}}").contains("hosts"));
        assert!(refusal("providers: {trial: {type: docker}}").contains("image"));
    }

    #[test]
    fn config_diff_reports_changed_settings_of_a_static_host() {
        let fleet = |more: &str| {
            let text = rack(&format!("{{address: a, instance_type: t{more}}}"));
            parse(&text, "f.yaml").unwrap().fleet
        };
        assert_eq!(
            diff(&fleet(""), &fleet(", out_of_service: true")),
            ["providers.rack.hosts.a:22: t -> t, out_of_service true"]
        );
        assert_eq!(
            diff(&fleet(""), &fleet(", topology: s/l, nvlink_domain: r")),
            ["providers.rack.hosts.a:22: t -> t, topology s/l, nvlink_domain r"]
        );
    }
}
