//! The `providers` block.

mod instance_types;
pub(crate) mod machine_options;
pub(crate) mod provider_type;
pub(crate) mod static_hosts;

use navarch_proto::fleet::ProviderSpec;

use self::{
    machine_options::{BOOT_DISK, LAUNCH, SIZES, name_list},
    provider_type::{ProviderType, RequiredKey},
    static_hosts::MAX_GPUS,
};
use crate::{
    cost::prices,
    key::{
        block::keys,
        declaration::Key,
        field::Options,
        leaves::Leaves,
        types::{
            choice, duration, option_map, require, text, text_map, text_or_empty, variable, whole,
        },
    },
    syntax::{address::check_url, section::Section},
};

/// Upper bound for `max_calls_per_second` and `max_concurrent_calls`.
const MAX_CALLS: u32 = 10_000;

keys! {
    /// A source of machines. A key that its type does not use gets a warning.
    pub(crate) static PROVIDER: ProviderSpec = "provider"
        .reads(|spec, key| !key.is_option || key.is_used_by(&spec.r#type))
        .summary(summarize).check(check)
    {
        /// `http` implements the provider protocol, and `custom` is a plugin, which may read any
        /// key.
        type: choice(ProviderType::ALL.map(ProviderType::name)).required("fake") => r#type;
        /// Lambda: the environment variable with the API key. Default: `LAMBDA_API_KEY`.
        api_key_env: variable().used_by(&["lambda", "custom"]) => api_key_env;
        /// The environment variable with the bearer token, on every replica.
        token_env: variable().used_by(&["fake", "http", "custom"]) => token_env;
        /// Google: the project. Default: the project of the credentials.
        project: text().used_by(&["gcp", "custom"]) => project;
        /// The default zone of pools.
        zone: text().used_by(&["fake", "http", "gcp", "aws", "docker", "kubernetes", "custom"])
            => zone;
        /// The default region of pools.
        region: text() => region;
        /// GPUs per machine, for instance types that are not abstract.
        gpu_count: whole(0..=MAX_GPUS).diffs_zero()
            .used_by(&["fake", "docker", "kubernetes", "custom"]) => gpu_count;
        /// The API's URL. Required for `http`. Default: the cloud's endpoint.
        url: text().used_by(&["fake", "http", "lambda", "gcp", "aws", "custom"]) => url;
        /// The CAs of `url`, or of the BMCs of static hosts. Default: the system's CAs.
        ca_file: text().used_by(&["fake", "http", "lambda", "gcp", "aws", "static", "custom"])
            => ca_file;
        /// The rate limit and the burst size. Default: 50.
        max_calls_per_second: whole(1..=MAX_CALLS) => max_calls_per_second;
        /// Applies to launches and terminations separately. Default: 32.
        max_concurrent_calls: whole(1..=MAX_CALLS) => max_concurrent_calls;
        /// The regions that pools may use. Default: `region`.
        regions: name_list().option().used_by(&["aws"]) => options;
        image: text().option().described_in(BOOT_DISK.name)
            .used_by(&["lambda", "gcp", "aws", "docker", "kubernetes"]) => options;
        /// AWS: images by region. Default: `image`.
        images: option_map(text_map()).used_by(&["aws"]) => options;
        disk_gb: whole(SIZES).option().described_in(BOOT_DISK.name).used_by(&["gcp", "aws"])
            => options;
        disk_type: text().option().described_in(BOOT_DISK.name).used_by(&["gcp"]) => options;
        /// AWS: subnets by zone. Default: those of the default VPC.
        subnets: option_map(text_map()).used_by(&["aws"]) => options;
        /// AWS: the security groups of machines.
        security_groups: name_list().option().used_by(&["aws"]) => options;
        /// AWS: the IAM role of machines.
        instance_profile: text().option().used_by(&["aws"]) => options;
        /// Lambda: attached to each machine.
        file_systems: name_list().option().used_by(&["lambda"]) => options;
        /// Those of the cloud's own CLI, or those of the replica's instance. Default:
        /// `environment`.
        credentials: choice(["environment", "instance"]).option().used_by(&["gcp", "aws"])
            => options;
        /// Google: a credentials file. Default: the Application Default Credentials.
        credentials_file: text().option().used_by(&["gcp"]) => options;
        /// Used only with `credentials: instance`. Default: the cloud's metadata service.
        metadata_url: text_or_empty().valid(check_url).option().used_by(&["gcp", "aws"]) => options;
        /// Google and Docker: the network. Default: `global/networks/default`; Docker's default
        /// network.
        network: text().option().used_by(&["gcp", "docker"]) => options;
        /// Google: the subnetwork.
        subnetwork: text().option().used_by(&["gcp"]) => options;
        /// Google: the service account of machines.
        service_account: text().option().used_by(&["gcp"]) => options;
        /// US dollars per hour by instance type, on demand or by market. AWS and Google report no
        /// prices.
        prices: option_map(prices_key()).used_by(&["gcp", "aws", "kubernetes"]) => options;
        /// With `observe`, no instance is launched, repaired or terminated. Default: `buy`.
        mode: choice(["buy", "observe"]).option() => options;
        /// AWS: a profile in the files of the AWS CLI.
        profile: text().option().used_by(&["aws"]) => options;
        /// The rate limit of launches. Default: the cloud's documented limit.
        launches_per_minute: whole(1..=60_000).option() => options;
        /// Static: the hosts, which are managed over SSH.
        hosts: static_hosts::key().used_by(&["static"]) => hosts;
        /// Static: other users need passwordless `sudo`. Default: `root`.
        ssh_user: text().option().used_by(&["static"]) => options;
        /// Static: the key, on every replica. Default: the keys of the replica's user.
        ssh_private_key_path: text().option().used_by(&["static"]) => options;
        /// Static: a `known_hosts` file. Default: a host's key is trusted at first contact.
        ssh_known_hosts_path: text().option().used_by(&["static"]) => options;
        /// Static: runs on a host before it is released.
        wipe_command: text().option().used_by(&["static"]) => options;
        /// Docker: the engine on the leader's host. Default: `/var/run/docker.sock`.
        socket: text().option().used_by(&["docker"]) => options;
        /// Whether agents simulate GPUs or use the host's. Default: `fake` for Docker, `nvidia` for
        /// Kubernetes.
        gpus: choice(["fake", "nvidia"]).option().used_by(&["docker", "kubernetes"]) => options;
        /// Kubernetes: a kubeconfig file on every replica. Default: the cluster that the replicas
        /// run in.
        kubeconfig: text().option().used_by(&["kubernetes"]) => options;
        /// Kubernetes: the context in that file. Default: its current context.
        context: text().option().used_by(&["kubernetes"]) => options;
        /// Kubernetes: the namespace of Pods. Default: the context's.
        namespace: text().option().used_by(&["kubernetes"]) => options;
        /// Kubernetes: what is launched. Default: `pod`.
        kind: choice(["pod"]).option().used_by(&["kubernetes"]) => options;
        /// Kubernetes: a selector for each instance type. Default: the node's instance type, except
        /// for abstract types.
        node_selectors: option_map(text_map()).used_by(&["kubernetes"]) => options;
        /// Kubernetes: a Pod that is still unscheduled is deleted, and other providers are tried.
        /// Default: `2m`.
        schedule_timeout: duration().option().used_by(&["kubernetes"]) => options;
        /// The HTTP proxy for `aws`, `gcp`, `lambda` and `http`. Default: none.
        proxy: text_or_empty().valid(check_proxy).option()
            .used_by(&["http", "lambda", "gcp", "aws"]) => options;
        /// AWS and Google: the address for `setup_commands`. Default: `public`.
        ssh_address: choice(["public", "private"]).option().used_by(&["gcp", "aws"]) => options;
        include: LAUNCH.keys() => options;
    }
}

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
        let Some(section) = PROVIDER.open_entry(&block, entry) else { continue };
        let spec = ProviderSpec { name: entry.key.clone(), ..PROVIDER.read(&section) };
        providers.specs.extend(ProviderType::of(&spec).map(|_| spec));
    }
    providers.specs.sort_by(|left, right| left.name.cmp(&right.name));
    providers
}

fn summarize(spec: &ProviderSpec, path: &str, leaves: &mut Leaves) {
    leaves.put_all(path, &spec.options);
    if let Some(command) = spec.options.get("wipe_command") {
        leaves.put_size(&format!("{path}.wipe_command"), command);
    }
}

fn check(section: &Section<'_>, spec: &mut ProviderSpec) {
    let Some(kind) = ProviderType::of(spec) else { return };
    for entry in section.entries().filter(|entry| PROVIDER.ignores(kind.name(), &entry.key)) {
        section.warning(&entry.key, format!("not used by a provider of type `{}`", kind.name()));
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
}

fn prices_key() -> Key<Options> {
    Key::new("map of number or MARKET_PRICES").read(prices::read).write(prices::write)
}

fn check_proxy(url: &str) -> Result<(), String> {
    // A proxy URL must not contain a password, because the configuration is stored in the Raft log.
    let message = "remove the user and password; proxies with a login are not supported";
    require(!url.contains('@'), message)?;
    check_url(url)
}
