//! Names, lists and percentages as people type or paste them.

use crate::printable::is_invisible;

/// Returns a name without the spaces, line ends and invisible characters around it.
pub fn name(text: &str) -> &str {
    text.trim_matches(|one: char| one.is_whitespace() || is_invisible(one))
}

/// Returns a text as it looks: each run of spaces and line ends is one plain space, and characters
/// without width are dropped.
pub fn visible(text: &str) -> String {
    let text = text.replace(|one: char| is_invisible(one) && !one.is_whitespace(), "");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns a word of a fixed vocabulary as Navarch spells it: `Reset_GPU` is `reset-gpu`.
pub fn keyword(text: &str) -> String {
    visible(text).to_lowercase().replace(['_', ' '], "-")
}

/// Splits a percentage such as `99.9 %` into its number, and whether it has the percent sign.
pub fn percentage(text: &str) -> (&str, bool) {
    let text = name(text);
    text.strip_suffix('%').map_or((text, false), |number| (name(number), true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_values_read_like_clean_ones() {
        assert_eq!(name("\u{feff}gpu 1\u{a0}\r\n"), "gpu 1");
        assert_eq!(visible("\u{feff}a\r\nb\u{a0}\u{2003}c\u{200b}d\r"), "a b cd");
        assert_eq!(keyword(" Reset_GPU\r"), "reset-gpu");
        assert_eq!(["5", "9.5\u{202f}%\r"].map(percentage), [("5", false), ("9.5", true)]);
    }
}
