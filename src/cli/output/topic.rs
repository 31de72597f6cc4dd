/// The released topics of findings and provider checks that text output shows under a clearer
/// label. JSON output keeps the topic, because programs match on it.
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
    fn topic_without_a_label_is_shown_unchanged() {
        assert_eq!(topic_label("purchases"), "launches");
        assert_eq!(topic_label("breaker"), "breaker");
    }
}
