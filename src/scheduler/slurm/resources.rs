//! Slurm's notations for generic resources, features and licenses. Source: sbatch(1).

use crate::{Operator, Requirement, Resources};

pub(super) const GPU: &str = "gres/gpu";
/// The maximum number of features in a job's constraint. A longer constraint matches any node.
const MAX_TERMS: usize = 64;

/// Parses the generic resources (GRES) of a job, such as `gres/gpu:h100:8,gres/shard=2`, or of a
/// node, such as `gpu:h100:8(S:0-1)`. A resource with a type counts under both `gres/gpu` and
/// `gres/gpu:h100`.
pub(super) fn generic(text: &str) -> Resources {
    let mut found = Resources::new();
    let outside = text.split('(').map(|part| part.split_once(')').map_or(part, |(_, rest)| rest));
    for entry in outside.collect::<String>().split(',').map(str::trim) {
        let entry = entry.strip_prefix("gres/").or(entry.strip_prefix("gres:")).unwrap_or(entry);
        let mut parts: Vec<&str> = entry.split([':', '=']).collect();
        let count = parts.last().and_then(|last| count(last)).filter(|_| parts.len() > 1);
        parts.truncate(parts.len() - usize::from(count.is_some()));
        let is_unlimited = parts.contains(&"no_consume");
        parts.retain(|part| *part != "no_consume");
        let Some(name) =
            parts.first().filter(|name| !["", "cpu"].contains(name) && !name.contains('/'))
        else {
            continue;
        };
        let amount = if is_unlimited { u64::MAX } else { count.unwrap_or(1) };
        let typed = parts.get(1).map(|kind| format!("gres/{name}:{kind}"));
        for name in typed.into_iter().chain([format!("gres/{name}")]) {
            let known = found.entry(name).or_default();
            *known = known.saturating_add(amount);
        }
    }
    found.retain(|_, amount| *amount > 0);
    found
}

/// Parses a count, whose suffix is a power of 1,024.
pub(super) fn count(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(|one: char| one.is_ascii_alphabetic());
    let suffixes = ["", "K", "M", "G", "T", "P"].into_iter().zip(0..);
    let (_, power) =
        suffixes.into_iter().find(|(one, _)| one.eq_ignore_ascii_case(&text[digits.len()..]))?;
    Some(digits.parse::<u64>().ok()?.saturating_mul(1 << (10 * power)))
}

/// Parses a constraint such as `h100&ib|a100`, which Slurm evaluates from left to right. A
/// constraint with brackets or counts is assumed to match any node. `IdleCheck` detects a job that
/// then does not start on a launched node.
pub(super) fn constraint(text: &str) -> Vec<Vec<Requirement>> {
    if text.is_empty() || text.contains(['(', '[', '*']) {
        return Vec::new();
    }
    let (mut terms, mut is_alternative) = (Vec::<Vec<Requirement>>::new(), true);
    for (index, part) in text.split_inclusive(['&', ',', '|']).enumerate() {
        if index >= MAX_TERMS {
            return Vec::new();
        }
        let key = part.trim_end_matches(['&', ',', '|']).to_owned();
        let feature = Requirement { key, operator: Operator::Exists, values: Vec::new() };
        match is_alternative {
            true => terms.push(vec![feature]),
            false => terms.iter_mut().for_each(|term| term.push(feature.clone())),
        }
        is_alternative = part.ends_with('|');
    }
    terms
}

/// Parses a license request, such as `solver:2,viewer`. A request that contains `|` yields nothing.
pub(super) fn licenses(text: &str) -> impl Iterator<Item = (&str, u64)> {
    let entries = text.split([',', ';']).filter(move |one| !one.is_empty() && !text.contains('|'));
    entries.map(|entry| {
        let counted =
            entry.rsplit_once([':', '*', '=']).and_then(|(name, text)| Some((name, count(text)?)));
        counted.unwrap_or((entry, 1))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generic_resources_are_parsed_in_both_job_and_node_notation() {
        for (text, expected) in [
            ("gres/gpu:8", &[("gres/gpu", 8)][..]),
            ("cpu=2,gres/gpu=1,license/x=9", &[("gres/gpu", 1)]),
            ("gres:gpu:h100", &[("gres/gpu", 1), ("gres/gpu:h100", 1)]),
            (
                "gpu:1g.10gb:7(S:0,1),gpu:a:1",
                &[("gres/gpu", 8), ("gres/gpu:1g.10gb", 7), ("gres/gpu:a", 1)],
            ),
            ("mps:1K", &[("gres/mps", 1_024)]),
            ("disk:no_consume:4G", &[("gres/disk", u64::MAX)]),
            ("(null)", &[]),
            ("gres/gpu:0", &[]),
        ] {
            let expected = expected.iter().map(|(name, amount)| ((*name).to_owned(), *amount));
            assert_eq!(generic(text), expected.collect(), "{text}");
        }
    }

    #[test]
    fn boolean_operators_in_a_slurm_job_constraint_are_evaluated_from_left_to_right() {
        let terms = |text: &str| {
            let keys =
                |term: &Vec<Requirement>| term.iter().map(|one| &*one.key).collect::<String>();
            constraint(text).iter().map(keys).collect::<Vec<_>>()
        };
        assert_eq!(terms("a&b|c"), ["ab", "c"]);
        assert_eq!(terms("a|b&c"), ["ac", "bc"]);
        assert_eq!(terms("[a*2&b*4]"), [""; 0]);
    }
}
