/// Returns the candidate that `word` is most likely a misspelling of. A candidate matches if its
/// edit distance is at most a third of the word's length (but at least 2), or if either string
/// contains the other.
pub fn nearest<'a>(word: &str, candidates: &[&'a str]) -> Option<&'a str> {
    let word = word.to_lowercase();
    let allowed = (word.chars().count() / 3).max(2);
    let near = candidates
        .iter()
        .map(|candidate| (distance(&word, candidate), *candidate))
        .filter(|(distance, candidate)| *distance <= allowed && *distance < candidate.len())
        .min();
    let part = || {
        let shares = |candidate: &&&str| {
            word.len() >= 4 && (candidate.contains(word.as_str()) || word.contains(**candidate))
        };
        candidates.iter().find(shares).copied()
    };
    near.map(|(_, candidate)| candidate).or_else(part)
}

/// Returns the Levenshtein distance between the first 64 characters of two words.
fn distance(left: &str, right: &str) -> usize {
    let start = |word: &str| word.chars().take(64).collect::<String>();
    strsim::levenshtein(&start(left), &start(right))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelled_config_key_gets_a_suggestion_only_if_a_similar_key_exists() {
        let keys = ["min_nodes", "max_nodes", "cooldown", "instance_type", "ssh_keys", "region"];
        for (word, expected) in [
            ("max_nods", Some("max_nodes")),
            ("maxnodes", Some("max_nodes")),
            ("Region", Some("region")),
            ("cooldown_period", Some("cooldown")),
            ("instance", Some("instance_type")),
            ("regions", Some("region")),
            ("strategy", None),
            ("x", None),
        ] {
            assert_eq!(nearest(word, &keys), expected, "{word}");
        }
    }
}
