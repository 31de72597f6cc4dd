use navarch_proto::fleet::Budget;

use super::{leaves::Leaves, section::Section};

pub(super) const KEYS: [&str; 3] = ["dollars_a_month", "at", "then"];
/// Default alert thresholds of a cost budget, in percent.
const DEFAULT_THRESHOLDS: [u32; 2] = [80, 100];
const MAX_DOLLARS: f64 = 1e12;

/// Reads a pool's cost budget from its `budget` block.
pub(super) fn read(pool: &Section<'_>) -> Option<Budget> {
    let block = pool.section("budget", &KEYS)?;
    if !block.has("dollars_a_month") {
        block.missing("dollars_a_month", "50000");
    }
    let dollars = block.number("dollars_a_month", 1.0..=MAX_DOLLARS);
    let thresholds = block.texts("at").unwrap_or_default();
    let mut at_percent = Vec::new();
    for threshold in &thresholds {
        match threshold.trim_end_matches('%').trim().parse::<u32>() {
            Ok(percent @ 1..=1_000) => at_percent.push(percent),
            _ => block.problem("at", format!("`{threshold}` is not a percentage from 1 to 1000")),
        }
    }
    at_percent.sort_unstable();
    at_percent.dedup();
    let then = block.choice("then", &["tell", "hold"]);
    Some(Budget {
        dollars_a_month: dollars?,
        at_percent: if at_percent.is_empty() { DEFAULT_THRESHOLDS.to_vec() } else { at_percent },
        hold: then.is_some_and(|then| then == "hold"),
    })
}

pub(super) fn add_leaves(leaves: &mut Leaves, path: &str, budget: &Budget) {
    let thresholds: Vec<_> = budget.at_percent.iter().map(ToString::to_string).collect();
    leaves.put(format!("{path}.dollars_a_month"), budget.dollars_a_month);
    leaves.put(format!("{path}.at"), thresholds.join(", "));
    leaves.put(format!("{path}.then"), if budget.hold { "hold" } else { "tell" });
}
