//! A pool's cost budget.

use navarch_proto::fleet::Budget;
use navarch_util::typed;

use crate::{
    key::{
        block::keys,
        field::Field,
        types::{number, switch},
    },
    syntax::{section::Section, yaml::Yaml},
};

/// Default alert thresholds of a cost budget, in percent.
const DEFAULT_THRESHOLDS: [u32; 2] = [80, 100];
const MAX_DOLLARS: f64 = 1e12;

keys! {
    /// A pool's cost budget.
    pub(crate) static BUDGET: Budget = "budget" {
        /// US dollars per calendar month, UTC.
        dollars_a_month: number(1.0..=MAX_DOLLARS).required("50000").keeps_zero()
            => dollars_a_month;
        /// The shares at which operators are notified. Default: `[80%, 100%]`.
        at: Field::new("list of text", read_thresholds, |all| digits(all).join(", "))
            .exported(|all| Yaml::List(digits(all).into_iter().map(Yaml::Scalar).collect()))
            => at_percent;
        /// With `hold`, a pool that has spent its cost budget launches only replacements. Default:
        /// only notify.
        then: switch("tell", "hold").diffs_zero() => hold;
    }
}

fn digits(thresholds: &[u32]) -> Vec<String> {
    thresholds.iter().map(u32::to_string).collect()
}

fn read_thresholds(block: &Section<'_>, key: &str) -> Option<Vec<u32>> {
    let thresholds = block.texts(key).unwrap_or_default();
    let mut at_percent = Vec::new();
    for threshold in &thresholds {
        match typed::percentage(threshold).0.parse::<u32>() {
            Ok(percent @ 1..=1_000) => at_percent.push(percent),
            _ => block.problem(key, format!("`{threshold}` is not a percentage from 1 to 1000")),
        }
    }
    at_percent.sort_unstable();
    at_percent.dedup();
    Some(if at_percent.is_empty() { DEFAULT_THRESHOLDS.to_vec() } else { at_percent })
}
