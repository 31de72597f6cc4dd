use std::borrow::Cow;

use crate::printable::{is_invisible, is_unprintable};

const ELLIPSIS: char = '\u{2026}';
/// How many characters of a value a message quotes.
const EXCERPT_CHARS: usize = 60;
/// The length above which a word of a message is taken for a long value. IDs, host names and most
/// paths and URLs are shorter.
const MAX_WORD_BYTES: usize = 400;

/// Returns at most `limit` bytes from the start of `text`, without splitting a character.
pub fn truncated(text: &str, limit: usize) -> &str {
    &text[..text.floor_char_boundary(limit)]
}

/// Like [`truncated`], in place.
pub fn truncate(text: &mut String, limit: usize) {
    text.truncate(truncated(text, limit).len());
}

/// Like [`truncated`], but a text that was cut ends with an ellipsis, which counts toward `limit`.
pub fn shortened(text: &str, limit: usize) -> Cow<'_, str> {
    if text.len() <= limit {
        return Cow::Borrowed(text);
    }
    Cow::Owned(format!("{}{ELLIPSIS}", truncated(text, limit.saturating_sub(ELLIPSIS.len_utf8()))))
}

/// Returns the start of a value for a message, and names the characters that cannot be seen.
pub fn excerpt(value: &str) -> String {
    let mut characters = value.chars();
    let show = |one: char| match is_invisible(one) || is_unprintable(one) {
        true => format!("<invisible U+{:04X}>", u32::from(one)),
        false => one.to_string(),
    };
    let start: String = characters.by_ref().take(EXCERPT_CHARS).map(show).collect();
    if characters.next().is_some() { format!("{start}{ELLIPSIS}") } else { start }
}

/// Shortens a finished message that may quote long values. Of a long word, only the start remains.
/// If the message still exceeds `limit` bytes, its middle is left out, because a remedy comes last.
pub fn abridged(message: &str, limit: usize) -> String {
    let word = |word: &str| {
        if word.len() <= MAX_WORD_BYTES {
            return word.to_owned();
        }
        let value =
            word.trim_end_matches(|one: char| one.is_whitespace() || "`'\":;,)".contains(one));
        format!("{}{}", shortened(value, EXCERPT_CHARS), &word[value.len()..])
    };
    let text: String = message.split_inclusive(char::is_whitespace).map(word).collect();
    if text.len() <= limit {
        return text;
    }
    let end = &text[text.ceil_char_boundary(text.len() - limit / 4)..];
    format!("{}{end}", shortened(&text, limit - end.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_cut_between_characters() {
        assert_eq!([0, 2, 3, 9].map(|limit| truncated("aä", limit)), ["", "a", "aä", "aä"]);
        assert_eq!([6, 7].map(|limit| shortened("aäääx", limit)), ["aä…", "aä…"]);
        assert_eq!(shortened("aä", 3), "aä");
    }

    #[test]
    fn excerpt_names_invisible_characters_and_has_only_the_start() {
        assert_eq!(excerpt("a\u{a0}b\r"), "a<invisible U+00A0>b<invisible U+000D>");
        assert_eq!(excerpt(&"é".repeat(61)), "é".repeat(60) + "…");
    }

    #[test]
    fn abridged_message_keeps_the_start_of_a_long_value_and_the_remedy() {
        for value in ["x".repeat(100_000), "é ".repeat(50_000), "`".repeat(100_000)] {
            let short = abridged(&format!("no job `{value}`: use an ID"), 1_000);
            assert!(short.len() <= 1_000 && short.contains('…'), "{short}");
            assert!(short.starts_with("no job `") && short.ends_with("`: use an ID"), "{short}");
        }
        assert_eq!(abridged("two\n  lines ", 1_000), "two\n  lines ");
    }
}
