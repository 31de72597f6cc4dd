/// Maps the `topic` values of `navarch explain` and `navarch provider check` to the clearer labels
/// that text output shows. JSON output keeps the original topics, because scripts match on them.
const LABELS: [(&str, &str); 8] = [
    ("buy machines", "launch machines"),
    ("is replaced by", "replaced by"),
    ("ordered", "requested"),
    ("place", "location"),
    ("purchases", "launches"),
    ("set by hand", "manual target"),
    ("takes the place of", "replaces"),
    ("unanswered", "overdue"),
];

/// Returns the label that text output shows for `topic`.
pub(crate) fn topic_label(topic: &str) -> &str {
    LABELS.iter().find(|(released, _)| *released == topic).map_or(topic, |(_, label)| label)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explain_output_relabels_purchases_as_launches_and_keeps_unmapped_labels() {
        assert_eq!(topic_label("purchases"), "launches");
        assert_eq!(topic_label("breaker"), "breaker");
    }
}
