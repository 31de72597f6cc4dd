//! The keys for a machine's disk, template, network and placement. They can be set on a provider,
//! on a pool, or on an entry of a pool's `providers` list.

use navarch_proto::fleet::BootDisk;

use crate::{
    key::{
        block::keys,
        field::{Field, Options},
        leaves::Leaves,
        types::{choice, duration, flag, require, required_text, text, text_or_empty, whole},
    },
    syntax::{document::Value, duration::format_millis, section::Section, yaml::Yaml},
};

/// Allowed disk sizes, in gigabytes.
pub(crate) const SIZES: std::ops::RangeInclusive<u32> = 1..=65_536;

/// The allowed range of `max_run_duration`. Google allows flex-start machines to run for seven days
/// ("About Flex-start VMs"). Navarch starts draining a node 65 minutes before its run ends, so a
/// very short run would do no work.
const RUN_DURATION_MS: std::ops::RangeInclusive<u64> = 2 * 3_600_000..=7 * 86_400_000;

#[derive(Default, PartialEq)]
pub(crate) struct LaunchTemplate {
    id: Option<String>,
    name: Option<String>,
    version: Option<String>,
}

#[derive(Default, PartialEq)]
pub(crate) struct NetworkCard {
    kind: Option<String>,
    subnetwork: Option<String>,
    network: Option<String>,
}

keys! {
    /// Valid in a provider, in a pool, and in an item of a pool's `providers`. The more specific
    /// value wins.
    pub(crate) static BOOT_DISK: BootDisk = "machine-options" {
        /// The machine image, or at Lambda also a family. `docker` and `kubernetes` require a
        /// container image with the agent. Default: Lambda's default image; the newest Deep
        /// Learning Base AMI; Ubuntu with NVIDIA's driver at Google.
        image: text() => image;
        /// The size of the boot disk. Default: the image's size; 200 at Google.
        disk_gb: whole(SIZES) => size_gb;
        /// The type of the boot disk. Default: depends on the machine type.
        disk_type: text() => r#type;
    }

    /// The machine options that are stored as strings at every level.
    pub(crate) static LAUNCH: Options = "machine-options" {
        /// AWS: a launch template. What it sets is left out of the request.
        launch_template: text().kind("text or launch-template").parsed(template).option()
            .used_by(&["aws"]);
        /// AWS: an EFA interface on each network card. Default: `false`.
        efa: flag().option().used_by(&["aws"]);
        /// AWS: a placement group.
        placement_group: text().option().used_by(&["aws"]);
        /// Google: the name or path of a template. What it sets is left out of the request.
        instance_template: text().option().used_by(&["gcp"]);
        /// Google: the network cards after the first.
        extra_nics: text().kind("list of network-card").parsed(read_cards)
            .exported(|cards| write_cards(cards)).option().used_by(&["gcp"]);
        /// Google: a placement policy.
        placement_policy: text().option().used_by(&["gcp"]);
        /// Google: network tags.
        tags: name_list().option().used_by(&["gcp"]);
        /// Whether machines get a public address. Default: `true` at Google; the subnet decides at
        /// AWS.
        external_ip: flag().option().used_by(&["gcp", "aws"]);
        /// Google: how long a machine of `market: flex` runs. Default: `168h`.
        max_run_duration: duration().valid(check_run_duration).option().used_by(&["gcp"]);
    }

    /// An AWS launch template.
    pub(crate) static LAUNCH_TEMPLATE: LaunchTemplate = "launch-template" {
        /// Its ID.
        id: text_or_empty().optional() => id;
        /// Its name, instead of `id`.
        name: text_or_empty().optional() => name;
        /// A number, `$Latest` or `$Default`.
        version: text_or_empty().optional() => version;
    }

    /// A further network card at Google.
    pub(crate) static NETWORK_CARD: NetworkCard = "network-card" {
        /// Its subnetwork.
        subnetwork: required_text("rdma-0").valid(check_one_name).optional() => subnetwork;
        /// Its network.
        network: text_or_empty().valid(check_one_name).optional() => network;
        /// Its type.
        type: choice(["gvnic", "mrdma"]).default("gvnic".into()).optional() => kind;
    }
}

/// A list of names, which is stored with commas between them.
pub(crate) fn name_list() -> Field<String> {
    let list = text().kind("list of text").parsed(|section, key| {
        let items = section.texts(key)?;
        if let Some(item) = items.iter().find(|item| item.contains(',')) {
            section.problem(
                key,
                format!("`{item}` contains a comma; write each name as a separate list item"),
            );
        }
        Some(items.join(","))
    });
    list.exported(|items| Yaml::List(items.split(',').map(Yaml::plain).collect()))
}

/// Reads a launch template, as a text or as a block, into the form `ID_OR_NAME[:VERSION]`.
fn template(section: &Section<'_>, key: &str) -> Option<String> {
    let text = match section.entry(key)?.node.value {
        Value::Map(_) => {
            let block = LAUNCH_TEMPLATE.open(section, key)?;
            if block.has("id") == block.has("name") {
                section.problem(key, "set either `id` or `name`");
            }
            let LaunchTemplate { id, name, version } = LAUNCH_TEMPLATE.read(&block);
            [id.or(name), version].into_iter().flatten().collect::<Vec<_>>().join(":")
        }
        _ => section.text(key)?,
    };
    if let Some((_, version)) = text.split_once(':')
        && !["$Latest", "$Default"].contains(&version)
        && !version.parse().is_ok_and(|number: u64| number > 0)
    {
        let message = format!(
            "`{version}` is not a version of a launch template; use a number, $Latest or $Default"
        );
        section.problem(key, message);
    }
    Some(text)
}

/// Reads a list of network cards into the form `TYPE SUBNETWORK[ NETWORK],...`, or `none`.
fn read_cards(section: &Section<'_>, key: &str) -> Option<String> {
    section.entry(key)?;
    let card = |card: &Section<'_>| {
        let NetworkCard { kind, subnetwork, network } = NETWORK_CARD.read(card);
        [kind, subnetwork, network].into_iter().flatten().collect::<Vec<_>>().join(" ")
    };
    let cards: Vec<_> = NETWORK_CARD.open_list(section, key).iter().map(card).collect();
    Some(if cards.is_empty() { "none".to_owned() } else { cards.join(",") })
}

fn write_cards(cards: &str) -> Yaml {
    let card = |card: &str| {
        let keys = ["type", "subnetwork", "network"].map(str::to_owned);
        Yaml::Map(keys.into_iter().zip(card.split(' ').map(Yaml::plain)).collect())
    };
    Yaml::List(cards.split(',').filter(|card| *card != "none").map(card).collect())
}

fn check_one_name(name: &str) -> Result<(), String> {
    let is_one = !name.contains(|one: char| one == ',' || one.is_whitespace());
    require(is_one, format!("`{name}`: write one name, without spaces or commas"))
}

fn check_run_duration(ms: &u64) -> Result<(), String> {
    let message = format!(
        "{} is outside the allowed run duration of 2h to 168h; Google allows at most seven days, \
         and a node drains for the last 65 minutes of its run",
        format_millis(*ms)
    );
    require(RUN_DURATION_MS.contains(ms), message)
}

/// Adds the launch options of a pool, or of an entry of its `providers`, to a diff.
pub(crate) fn diff(options: &Options, path: &str, leaves: &mut Leaves) {
    for (key, value) in options {
        let duration = value.parse().ok().filter(|_| key == "max_run_duration");
        leaves.put(&format!("{path}.{key}"), duration.map_or(value.clone(), format_millis));
    }
}

#[cfg(test)]
mod tests {
    use crate::{mistakes_test::refusal, parse};

    #[test]
    fn cloud_provider_options_are_validated_and_stored_as_flat_key_value_pairs() {
        let text = "providers: {a: {type: aws, region: us-east-1, subnets: {us-east-1a: subnet-1}, security_groups: [sg-1, sg-2], \
                    disk_gb: 200, prices: {p5.48xlarge: 55.04}, mode: observe}}";
        let options = parse(text, "f.yaml").unwrap().fleet.providers.remove(0).options;
        for (key, value) in [
            ("subnets.us-east-1a", "subnet-1"),
            ("security_groups", "sg-1,sg-2"),
            ("disk_gb", "200"),
            ("prices.p5.48xlarge", "55.04"),
            ("mode", "observe"),
        ] {
            assert_eq!(options.get(key).map(String::as_str), Some(value), "{key}");
        }
        for (wrong, expected) in [
            ("prices: {p5.48xlarge: cheap}", "US dollars"),
            ("security_groups: ['sg-1,sg-2']", "separate list item"),
            ("credentials: mine", "instance"),
            ("prices: {p5.48xlarge: {sopt: 1}}", "did you mean `spot`"),
            ("proxy: 'proxy.example:3128'", "is not a URL"),
            ("proxy: 'http://me:word@proxy.example'", "remove the user and password"),
        ] {
            let text = refusal(&format!("providers: {{a: {{type: aws, region: r, {wrong}}}}}"));
            assert!(text.contains(expected), "{text}");
        }
    }
}
