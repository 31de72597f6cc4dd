//! Reads and writes a provider's `prices`, which are stored as its options.

use std::collections::BTreeMap;

use navarch_fleet::price_key;

use super::{Yaml, document::Value, pools::MARKETS, section::Section};

/// Reads `prices`. The value for a type is its on-demand price, or a block with a price by market.
pub(super) fn read(provider: &Section<'_>) -> BTreeMap<String, String> {
    let Some(types) = provider.free_section("prices") else { return BTreeMap::new() };
    let mut prices = BTreeMap::new();
    let mut add = |section: &Section<'_>, name: &str, key: String| {
        let text = section.text(name).unwrap_or_default();
        if !text.parse().is_ok_and(|price: f64| price.is_finite() && price > 0.0) {
            section.problem(name, format!("`{text}`: expected US dollars per hour, such as 12.5"));
        }
        prices.insert(key, text);
    };
    for entry in types.entries() {
        let name = entry.key.as_str();
        if !matches!(entry.node.value, Value::Map(_)) {
            add(&types, name, price_key(name, ""));
        } else if let Some(markets) = types.section(name, &MARKETS) {
            for market in markets.entries() {
                add(&markets, &market.key, price_key(name, &market.key));
            }
        }
    }
    prices
}

/// Converts stored prices back to YAML, as the inverse of [`read`]. The keys must not have the
/// prefix `prices.`.
pub(super) fn write(prices: impl Iterator<Item = (String, String)>) -> Option<Yaml> {
    let mut types = None;
    for (key, price) in prices {
        let split = key.rsplit_once(':').filter(|(_, market)| MARKETS.contains(market));
        let (name, market) = split.unwrap_or((&key, "on-demand"));
        types.get_or_insert(Yaml::Null).map_mut(name).set(market, Yaml::Scalar(price));
    }
    types
}

#[cfg(test)]
mod tests {
    use crate::{market_of, parse, price};

    #[test]
    fn spot_on_demand_and_reserved_instances_do_not_share_a_configured_price() {
        let text = "providers: {a: {type: aws, prices: {p5: {on-demand: 55, spot: 20}, g5: 1}}}";
        let spec = parse(text, "f.yaml").unwrap().fleet.providers.remove(0);
        for (name, market, expected) in [
            ("p5", "", Some(55.0)),
            ("p5", "spot", Some(20.0)),
            ("p5", market_of("", "cr-1"), None),
            ("g5", "", Some(1.0)),
            ("g5", "spot", None),
        ] {
            assert_eq!(price(&spec, name, market), expected, "{name} {market}");
        }
    }
}
