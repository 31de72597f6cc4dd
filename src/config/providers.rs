use navarch_proto::fleet::ProviderSpec;

use super::{
    address::check_url,
    cloud_options,
    notifier::is_variable_name,
    provider_type::{ProviderType, RequiredKey},
    section::Section,
    static_hosts,
};

pub(super) const KEYS: [&str; 54] = [
    "type",
    "api_key_env",
    "token_env",
    "project",
    "zone",
    "region",
    "gpu_count",
    "url",
    "ca_file",
    "max_calls_per_second",
    "max_concurrent_calls",
    "regions",
    "image",
    "images",
    "disk_gb",
    "disk_type",
    "subnets",
    "security_groups",
    "instance_profile",
    "file_systems",
    "credentials",
    "credentials_file",
    "metadata_url",
    "network",
    "subnetwork",
    "service_account",
    "prices",
    "mode",
    "profile",
    "launches_per_minute",
    "hosts",
    "ssh_user",
    "ssh_private_key_path",
    "ssh_known_hosts_path",
    "wipe_command",
    "socket",
    "gpus",
    "kubeconfig",
    "context",
    "namespace",
    "kind",
    "node_selectors",
    "schedule_timeout",
    "proxy",
    "ssh_address",
    "launch_template",
    "efa",
    "placement_group",
    "instance_template",
    "extra_nics",
    "placement_policy",
    "tags",
    "external_ip",
    "max_run_duration",
];

/// Keys that apply to every provider type.
const COMMON: [&str; 5] =
    ["type", "max_calls_per_second", "max_concurrent_calls", "launches_per_minute", "mode"];

/// Maximum number of GPUs per machine.
const MAX_GPUS: u32 = 64;
/// Upper bound for `max_calls_per_second` and `max_concurrent_calls`.
const MAX_CALLS: u32 = 10_000;
/// Maximum length of a provider or pool name, in bytes.
const MAX_NAME: usize = 128;

/// The parsed `providers` block.
pub(crate) struct Providers {
    /// Provider specs, sorted by name.
    pub(crate) specs: Vec<ProviderSpec>,
    /// Names of all entries, including invalid ones, so that a pool that refers to an invalid
    /// provider does not cause a second error.
    pub(crate) names: Vec<String>,
}

/// Reads the `providers` block.
pub(crate) fn read(file: &Section<'_>) -> Providers {
    let mut providers = Providers { specs: Vec::new(), names: Vec::new() };
    let Some(block) = file.free_section("providers") else {
        return providers;
    };
    for entry in block.entries() {
        providers.names.push(entry.key.clone());
        if let Err(message) = check_name(&entry.key) {
            block.report.problem(&block.key(&entry.key), entry.key_span.clone(), message);
        }
        let section = Section::open(
            block.report,
            block.key(&entry.key),
            entry.key_span.clone(),
            &entry.node,
            &KEYS,
        );
        providers.specs.extend(section.and_then(|section| read_one(&section, &entry.key)));
    }
    providers.specs.sort_by(|left, right| left.name.cmp(&right.name));
    providers
}

fn read_one(section: &Section<'_>, name: &str) -> Option<ProviderSpec> {
    let types = ProviderType::ALL.map(ProviderType::name);
    if !section.has("type") {
        section.missing("type", ProviderType::Fake.name());
    }
    let kind = section.choice("type", &types).and_then(|name| ProviderType::from_name(&name));
    let reads = kind.map(|kind| kind.properties().keys).unwrap_or_default();
    let options = cloud_options::read(section, &[reads, &COMMON].concat());
    let spec = ProviderSpec {
        name: name.to_owned(),
        r#type: kind.map(ProviderType::name).unwrap_or_default().to_owned(),
        api_key_env: variable(section, "api_key_env"),
        token_env: variable(section, "token_env"),
        project: section.text("project").unwrap_or_default(),
        zone: section.text("zone").unwrap_or_default(),
        region: section.text("region").unwrap_or_default(),
        gpu_count: section.whole("gpu_count", 0..=MAX_GPUS).unwrap_or_default(),
        url: section.text("url").unwrap_or_default(),
        ca_file: section.text("ca_file").unwrap_or_default(),
        max_calls_per_second: section.whole("max_calls_per_second", 1..=MAX_CALLS).unwrap_or(0),
        max_concurrent_calls: section.whole("max_concurrent_calls", 1..=MAX_CALLS).unwrap_or(0),
        retiring: false,
        options,
        hosts: static_hosts::read(section, MAX_GPUS),
    };
    let kind = kind?;
    for entry in section.entries().filter(|entry| KEYS.contains(&entry.key.as_str())) {
        let key = entry.key.as_str();
        if !COMMON.contains(&key) && !reads.contains(&key) {
            section
                .warning(&entry.key, format!("not used by a provider of type `{}`", kind.name()));
        }
    }
    if !spec.url.is_empty()
        && let Err(message) = check_url(&spec.url)
    {
        section.problem("url", message);
    }
    match kind.properties().required {
        Some(RequiredKey::Url) if spec.url.is_empty() => {
            section.missing("url", "http://127.0.0.1:50101");
        }
        Some(RequiredKey::Hosts) if spec.hosts.is_empty() => {
            section.missing("hosts", "[{address: 10.0.0.7, instance_type: h100-8x}]");
        }
        Some(RequiredKey::Image) if !section.has("image") => {
            section.missing("image", "navarch:dev");
        }
        _ => {}
    }
    // `ca_file` requires an HTTPS `url`, except for a static provider, which uses the file for its
    // hosts' BMC URLs.
    if !spec.ca_file.is_empty() && kind != ProviderType::Static && !spec.url.starts_with("https://")
    {
        section.problem("ca_file", "needs a `url` that starts with `https://`");
    }
    Some(spec)
}

/// Reads the name of an environment variable. An invalid value is not echoed in the error, because
/// it may be the secret itself.
pub(crate) fn variable(section: &Section<'_>, key: &str) -> String {
    let name = section.text(key).unwrap_or_default();
    if !name.is_empty() && !is_variable_name(&name) {
        let message = "expected the name of an environment variable (letters, digits and `_`), \
                       not the secret itself";
        section.problem(key, message);
    }
    name
}

/// Validates a provider or pool name, which becomes part of labels, metrics and machine names.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    if name.is_empty() {
        return Err("the name is empty".to_owned());
    }
    if name.len() > MAX_NAME {
        let length = name.len();
        return Err(format!("the name has {length} bytes, and at most {MAX_NAME} are allowed"));
    }
    if name.chars().any(|letter| letter.is_control() || letter.is_whitespace()) {
        return Err("a name must not contain whitespace or control characters".to_owned());
    }
    Ok(())
}
