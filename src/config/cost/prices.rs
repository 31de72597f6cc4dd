//! Reads and writes a provider's `prices`, which are stored as its options.

use navarch_fleet::price_key;

use crate::{
    key::field::Options,
    syntax::{document::Value, section::Section, yaml::Yaml},
};

pub(crate) const MARKETS: [&str; 6] =
    ["on-demand", "spot", "reserved", "reservation-bound", "capacity-block", "flex"];

/// Reads `prices`. The value for a type is its on-demand price, or a block with a price by market.
pub(crate) fn read(provider: &Section<'_>, key: &str, prices: &mut Options) {
    let Some(types) = provider.free_section(key) else { return };
    let mut add = |section: &Section<'_>, name: &str, key: String| {
        let text = section.text(name).unwrap_or_default();
        if !text.parse().is_ok_and(|price: f64| price.is_finite() && price > 0.0) {
            section.problem(name, format!("`{text}`: expected US dollars per hour, such as 12.5"));
        }
        prices.insert(key.trim_prefix("prices.").to_owned(), text);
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
}

/// Converts stored prices back to YAML, as the inverse of [`read`].
pub(crate) fn write(prices: &Options) -> Option<Yaml> {
    let mut types = None;
    for (key, price) in prices {
        let split = key.rsplit_once(':').filter(|(_, market)| MARKETS.contains(market));
        let (name, market) = split.unwrap_or((key, "on-demand"));
        types.get_or_insert(Yaml::Null).map_mut(name).set(market, Yaml::Scalar(price.clone()));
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
