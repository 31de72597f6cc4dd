//! Provider options that apply only to some provider types.

use std::collections::BTreeMap;

use super::{address::check_url, section::Section, values::Zero};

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
}

/// Every type-specific provider option, with its value type.
const SHAPES: [(&str, Shape); 31] = [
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
            Shape::Map | Shape::Prices => {
                for (name, value) in section.text_map(key) {
                    check_entry(section, key, shape, &name, &value);
                    options.insert(format!("{key}.{name}"), value);
                }
                None
            }
        };
        options
            .extend(value.filter(|value| !value.is_empty()).map(|value| (key.to_owned(), value)));
    }
    options
}

fn list(section: &Section<'_>, key: &str, items: &[String]) -> String {
    if let Some(item) = items.iter().find(|item| item.contains(',')) {
        section.problem(key, format!("`{item}`: write each name as a separate list item"));
    }
    items.join(",")
}

fn check_entry(section: &Section<'_>, key: &str, shape: Shape, name: &str, value: &str) {
    let is_price =
        |text: &str| text.parse().is_ok_and(|price: f64| price.is_finite() && price > 0.0);
    if matches!(shape, Shape::Prices) && !is_price(value) {
        section
            .problem(key, format!("`{name}: {value}`: expected US dollars per hour, such as 12.5"));
    }
}

#[cfg(test)]
mod tests {
    use crate::{mistakes_test::refusal, parse};

    #[test]
    fn cloud_specific_options_are_flattened_and_validated() {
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
        ] {
            let text = refusal(&format!("providers: {{a: {{type: aws, region: r, {wrong}}}}}"));
            assert!(text.contains(expected), "{text}");
        }
    }
}
