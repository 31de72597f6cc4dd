//! The `hosts` list of a provider of type `static`.

use std::collections::BTreeSet;

use navarch_fleet::{check_domain_name, check_path};
use navarch_proto::fleet::StaticHost;

use super::{address::Address, address::check_url, providers::variable, section::Section};

pub(super) const KEYS: [&str; 13] = [
    "address",
    "ssh_port",
    "instance_type",
    "zone",
    "gpu_count",
    "price_per_hour",
    "bmc_url",
    "bmc_user",
    "bmc_password_env",
    "bmc_fingerprint",
    "out_of_service",
    "topology",
    "nvlink_domain",
];

const SSH_PORT: u32 = 22;
/// Allowed prices, in US dollars per hour.
const PRICES: std::ops::RangeInclusive<f64> = 0.0..=100_000.0;

/// Reads the `hosts` list and reports duplicate hosts.
pub(super) fn read(provider: &Section<'_>, max_gpus: u32) -> Vec<StaticHost> {
    let mut known = BTreeSet::new();
    let mut hosts = Vec::new();
    for section in provider.sections("hosts", &KEYS) {
        let Some(host) = read_one(&section, max_gpus) else { continue };
        if !known.insert((host.address.clone(), host.ssh_port)) {
            section.problem(
                "address",
                format!("`{}` is in the list twice; remove one entry", ssh_address(&host)),
            );
        }
        hosts.push(host);
    }
    hosts
}

fn read_one(section: &Section<'_>, max_gpus: u32) -> Option<StaticHost> {
    let address = section.required_text("address", "10.0.0.7")?;
    let ssh_port = section.whole("ssh_port", 1..=65_535).unwrap_or(SSH_PORT);
    let bracketed = if address.contains(':') { format!("[{address}]") } else { address.clone() };
    let is_host = Address::parse(&format!("{bracketed}:{ssh_port}"))
        .is_ok_and(|parsed| parsed.is_reachable() && !address.starts_with('-'));
    if !is_host {
        section.problem("address", format!("`{address}` is not a host name or IP address"));
    }
    let instance_type = section.required_text("instance_type", "h100-8x").unwrap_or_default();
    let host = StaticHost {
        address,
        ssh_port,
        instance_type,
        zone: section.text("zone").unwrap_or_default(),
        gpu_count: section.whole("gpu_count", 0..=max_gpus).unwrap_or_default(),
        price_per_hour: section.number("price_per_hour", PRICES).unwrap_or_default(),
        bmc_url: section.text("bmc_url").unwrap_or_default(),
        bmc_user: section.text("bmc_user").unwrap_or_default(),
        bmc_password_env: variable(section, "bmc_password_env"),
        bmc_fingerprint: fingerprint(section),
        out_of_service: section.flag("out_of_service").unwrap_or_default(),
        topology: checked(section, "topology", check_path),
        nvlink_domain: checked(section, "nvlink_domain", check_domain_name),
    };
    if !host.bmc_url.is_empty()
        && let Err(message) = check_url(&host.bmc_url)
    {
        section.problem("bmc_url", message);
    }
    if section.has("bmc_fingerprint") && !host.bmc_url.starts_with("https://") {
        section.problem("bmc_fingerprint", "requires a `bmc_url` that starts with https://");
    }
    for (key, needed) in [("bmc_user", "bmc_url"), ("bmc_password_env", "bmc_user")] {
        if section.has(key) && !section.has(needed) {
            section.problem(key, format!("requires `{needed}` to be set as well"));
        }
    }
    Some(host)
}

fn checked(
    section: &Section<'_>,
    key: &'static str,
    check: fn(&str) -> Result<(), String>,
) -> String {
    let Some(text) = section.text(key) else { return String::new() };
    if let Err(message) = check(&text) {
        section.problem(key, message);
    }
    text
}

/// Reads a SHA-256 fingerprint, with or without colons, into lowercase hexadecimal digits.
fn fingerprint(section: &Section<'_>) -> String {
    let Some(text) = section.text("bmc_fingerprint") else { return String::new() };
    let digits = text.to_ascii_lowercase();
    let digits = digits.trim_start_matches("sha256").trim_start_matches(" fingerprint=");
    let digits = digits.replace(':', "");
    if digits.len() != 64 || !digits.chars().all(|one| one.is_ascii_hexdigit()) {
        let message = format!(
            "`{text}` is not a SHA-256 fingerprint; use the output of `openssl x509 -noout \
             -fingerprint -sha256`"
        );
        section.problem("bmc_fingerprint", message);
    }
    digits
}

fn ssh_address(host: &StaticHost) -> String {
    format!("{}:{}", host.address, host.ssh_port)
}

/// Returns one key and value per host, for use in a diff.
pub(super) fn diff_entries(hosts: &[StaticHost]) -> Vec<(String, String)> {
    let one = |host: &StaticHost| {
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
        (format!("hosts.{}", ssh_address(host)), value)
    };
    hosts.iter().map(one).collect()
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
