//! Provider options that apply only to some provider types.

use std::collections::BTreeMap;

use super::{
    Yaml,
    address::check_url,
    export::{Block, text},
    launch_options, prices,
    section::Section,
    values::Zero,
};

/// The value type of a provider option.
#[derive(Clone, Copy)]
enum Shape {
    Text,
    /// One of the listed strings.
    Choice(&'static [&'static str]),
    Url,
    /// A disk size in gigabytes.
    Size,
    /// A number of launches per minute.
    Rate,
    /// A duration, stored in milliseconds.
    Duration,
    /// A list of names that contain no commas.
    List,
    Map,
    /// A map from names to prices in US dollars per hour.
    Prices,
    Flag,
    /// The URL of an HTTP proxy, without credentials.
    Proxy,
    LaunchTemplate,
    NetworkCards,
    /// A run duration within the range that Google Cloud allows for flex-start machines.
    RunDuration,
}

/// Every type-specific provider option, with its value type.
const SHAPES: [(&str, Shape); 42] = [
    ("regions", Shape::List),
    ("image", Shape::Text),
    ("images", Shape::Map),
    ("disk_gb", Shape::Size),
    ("disk_type", Shape::Text),
    ("subnets", Shape::Map),
    ("security_groups", Shape::List),
    ("instance_profile", Shape::Text),
    ("file_systems", Shape::List),
    ("credentials", Shape::Choice(&["environment", "instance"])),
    ("credentials_file", Shape::Text),
    ("metadata_url", Shape::Url),
    ("network", Shape::Text),
    ("subnetwork", Shape::Text),
    ("service_account", Shape::Text),
    ("prices", Shape::Prices),
    ("mode", Shape::Choice(&["buy", "observe"])),
    ("profile", Shape::Text),
    ("launches_per_minute", Shape::Rate),
    ("ssh_user", Shape::Text),
    ("ssh_private_key_path", Shape::Text),
    ("ssh_known_hosts_path", Shape::Text),
    ("wipe_command", Shape::Text),
    ("socket", Shape::Text),
    ("gpus", Shape::Choice(&["fake", "nvidia"])),
    ("kubeconfig", Shape::Text),
    ("context", Shape::Text),
    ("namespace", Shape::Text),
    ("kind", Shape::Choice(&["pod"])),
    ("node_selectors", Shape::Map),
    ("schedule_timeout", Shape::Duration),
    ("proxy", Shape::Proxy),
    ("ssh_address", Shape::Choice(&["public", "private"])),
    ("launch_template", Shape::LaunchTemplate),
    ("efa", Shape::Flag),
    ("placement_group", Shape::Text),
    ("instance_template", Shape::Text),
    ("extra_nics", Shape::NetworkCards),
    ("placement_policy", Shape::Text),
    ("tags", Shape::List),
    ("external_ip", Shape::Flag),
    ("max_run_duration", Shape::RunDuration),
];

/// Allowed disk sizes, in gigabytes.
pub(super) const SIZES: std::ops::RangeInclusive<u32> = 1..=65_536;

const RATES: std::ops::RangeInclusive<u32> = 1..=60_000;

/// Reads the type-specific options among `keys` into the flat form that the fleet state stores.
/// Lists are comma-separated, and map entries use the key `BLOCK.NAME`.
pub(super) fn read(section: &Section<'_>, keys: &[&str]) -> BTreeMap<String, String> {
    let mut options = BTreeMap::new();
    for (key, shape) in SHAPES.into_iter().filter(|(key, _)| keys.contains(key) && section.has(key))
    {
        let value = match shape {
            Shape::Text => section.text(key),
            Shape::Choice(choices) => section.choice(key, choices),
            Shape::Url => section.text(key).inspect(|url| {
                if let Err(message) = check_url(url) {
                    section.problem(key, message);
                }
            }),
            Shape::Size => section.whole(key, SIZES).map(|size| size.to_string()),
            Shape::Rate => section.whole(key, RATES).map(|rate| rate.to_string()),
            Shape::Duration => section.duration_ms(key, Zero::Refused).map(|ms| ms.to_string()),
            Shape::List => section.texts(key).map(|items| list(section, key, &items)),
            Shape::Flag => section.flag(key).map(|flag| flag.to_string()),
            Shape::Proxy => section.text(key).filter(|url| is_proxy(section, key, url)),
            Shape::LaunchTemplate => launch_options::template(section, key),
            Shape::NetworkCards => Some(launch_options::nics(section, key)),
            Shape::RunDuration => launch_options::run_duration(section, key),
            Shape::Map => {
                let entries = section.text_map(key).into_iter();
                options.extend(entries.map(|(name, value)| (format!("{key}.{name}"), value)));
                None
            }
            Shape::Prices => {
                options.extend(prices::read(section));
                None
            }
        };
        options
            .extend(value.filter(|value| !value.is_empty()).map(|value| (key.to_owned(), value)));
    }
    options
}

/// Converts stored provider options back to YAML. This is the inverse of [`read`].
pub(super) fn write(options: &BTreeMap<String, String>) -> Block {
    SHAPES.into_iter().fold(Block::default(), |block, (key, shape)| {
        let entries = options.iter().filter_map(|(name, value)| {
            Some((name.strip_prefix(key)?.strip_prefix('.')?.to_owned(), value.clone()))
        });
        match (shape, options.get(key)) {
            (Shape::Map, _) => block.text_map(key, &entries.collect()),
            (Shape::Prices, _) => block.maybe(key, prices::write(entries)),
            (_, None) => block,
            (Shape::Size | Shape::Rate | Shape::Flag, Some(value)) => block.plain(key, value),
            (Shape::Duration | Shape::RunDuration, Some(ms)) => {
                block.maybe_duration(key, ms.parse().ok())
            }
            (Shape::List, Some(items)) => block.list(key, items.split(',').map(text)),
            (Shape::NetworkCards, Some(cards)) => block.maybe(key, Some(write_cards(cards))),
            (_, Some(value)) => block.text(key, value),
        }
    })
}

fn write_cards(cards: &str) -> Yaml {
    let card = |card: &str| {
        let keys = ["type", "subnetwork", "network"].map(str::to_owned);
        Yaml::Map(keys.into_iter().zip(card.split(' ').map(text)).collect())
    };
    Yaml::List(cards.split(',').filter(|card| *card != "none").map(card).collect())
}

fn list(section: &Section<'_>, key: &str, items: &[String]) -> String {
    if let Some(item) = items.iter().find(|item| item.contains(',')) {
        section.problem(
            key,
            format!("`{item}` contains a comma; write each name as a separate list item"),
        );
    }
    items.join(",")
}

fn is_proxy(section: &Section<'_>, key: &str, url: &str) -> bool {
    // A proxy URL must not contain a password, because the configuration is stored in the Raft log.
    let checked = match url.contains('@') {
        true => Err("remove the user and password; proxies with a login are not supported".into()),
        false => check_url(url),
    };
    checked.map_err(|message| section.problem(key, message)).is_ok()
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
