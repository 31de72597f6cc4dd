//! Resource quantities, such as `500m`, `1.5Gi` and `1e3`. Source: "Quantity", common definitions in
//! the Kubernetes API reference.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

use crate::{Resources, waiting::CPU};

/// Deserializes a resource list. Amounts of 0 and invalid amounts are left out.
pub(super) fn resources<'de, D: Deserializer<'de>>(from: D) -> Result<Resources, D::Error> {
    let texts = BTreeMap::<String, String>::deserialize(from)?;
    let entry = |(name, text): (String, String)| {
        let amount = parse(&text, if name == CPU { 3 } else { 0 })?;
        (amount > 0).then_some((name, amount))
    };
    Ok(texts.into_iter().filter_map(entry).collect())
}

/// Returns a quantity times 10 to the power of `scale`, rounded up as the scheduler does.
fn parse(text: &str, scale: i32) -> Option<u64> {
    let text = text.trim_prefix('+');
    let end = text.find(|one: char| !one.is_ascii_digit() && one != '.').unwrap_or(text.len());
    let (number, suffix) = text.split_at(end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let binary =
        ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"].iter().zip(1..).find(|(one, _)| **one == suffix);
    let decimal = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"].iter().zip(-3..);
    let (factor, exponent) = match (binary, decimal.into_iter().find(|(one, _)| **one == suffix)) {
        (Some((_, power)), _) => (1_024_u128.pow(power), 0),
        (_, Some((_, power))) => (1, 3 * power),
        _ => (1, suffix.strip_prefix(['e', 'E'])?.parse::<i32>().ok()?),
    };
    let exponent = exponent.saturating_add(scale).saturating_sub(fraction.len().try_into().ok()?);
    let (value, power) =
        (digits.saturating_mul(factor), 10_u128.saturating_pow(exponent.unsigned_abs()));
    let value = if exponent < 0 { value.div_ceil(power) } else { value.saturating_mul(power) };
    Some(value.try_into().unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_quantities_in_decimal_binary_or_exponent_notation_are_parsed_and_rounded_up() {
        for (text, scale, expected) in [
            ("500m", 3, Some(500)),
            ("1.5", 3, Some(1_500)),
            ("100u", 3, Some(1)),
            ("1.5Gi", 0, Some(3 << 29)),
            ("1k", 0, Some(1_000)),
            ("129e6", 0, Some(129_000_000)),
            ("2E", 0, Some(2_000_000_000_000_000_000)),
            ("1200m", 0, Some(2)),
            ("9e99", 0, Some(u64::MAX)),
            ("-1", 0, None),
            ("1GB", 0, None),
            ("", 0, None),
        ] {
            assert_eq!(parse(text, scale), expected, "{text}");
        }
    }
}
