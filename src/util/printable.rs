use std::{borrow::Cow, fmt::Write as _};

/// Returns whether a character could manipulate a display: controls, line separators, and the
/// formatting characters of Unicode's bidirectional algorithm (UAX #9, section 2).
pub fn is_unprintable(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}')
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns whether a character looks like a plain space or like nothing. Spreadsheets, mail and web
/// pages add such characters.
pub fn is_invisible(character: char) -> bool {
    (character.is_whitespace() && !character.is_ascii())
        || matches!(character, '\u{ad}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{feff}')
        || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}')
}

/// Replaces unprintable characters with spaces, for a destination that shows the text to people.
pub fn one_line(text: &str) -> String {
    text.replace(is_unprintable, " ")
}

/// Writes each unprintable character, except for line feeds and tabs, as an escape such as
/// `\u009b`. JSON, and YAML in double quotes, keep their meaning.
pub fn escape_unprintable(text: &str) -> Cow<'_, str> {
    let needs_escape = |one: char| is_unprintable(one) && !matches!(one, '\n' | '\t');
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if needs_escape(character) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str = "a\u{1b}[2J\r\n\u{7f}\u{9b}\u{202e}\u{200f}\té";

    #[test]
    fn unprintable_characters_become_spaces_or_escapes() {
        assert_eq!(one_line(HOSTILE), "a [2J       é");
        assert_eq!(
            escape_unprintable(HOSTILE),
            "a\\u001b[2J\\u000d\n\\u007f\\u009b\\u202e\\u200f\té"
        );
    }
}
