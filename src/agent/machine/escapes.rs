//! Removes terminal escape sequences from a program's output. Source: ECMA-48 and ECMA-35.

const ESCAPE: char = '\u{1b}';
const BELL: char = '\u{7}';
/// The single-character forms of `ESC [` and `ESC \`.
const CONTROL_SEQUENCE: char = '\u{9b}';
const STRING_END: char = '\u{9c}';

/// Returns `text` without its escape sequences. An unfinished sequence ends with its line.
pub(super) fn strip(text: &str) -> String {
    let (mut plain, mut rest) = (String::new(), text);
    while let Some(at) = rest.find([ESCAPE, CONTROL_SEQUENCE]) {
        plain.push_str(&rest[..at]);
        rest = after_sequence(&rest[at..]);
    }
    plain + rest
}

fn after_sequence(text: &str) -> &str {
    let body = text.trim_prefix(ESCAPE);
    if let Some(parameters) = body.strip_prefix(['[', CONTROL_SEQUENCE]) {
        after_final(parameters, '?')
    } else if let Some(string) = body.strip_prefix([']', 'P', 'X', '^', '_']) {
        // The string terminator `ESC \` is left in place here, and is later removed as a separate
        // escape sequence.
        let end = string.trim_start_matches(|one| ![BELL, STRING_END, ESCAPE, '\n'].contains(&one));
        end.trim_prefix([BELL, STRING_END])
    } else {
        after_final(body, '/')
    }
}

/// Returns the text after an escape sequence, by skipping all characters in the range from space to
/// `last` and then the sequence's final character.
fn after_final(text: &str, last: char) -> &str {
    let end = text.trim_start_matches(|one| (' '..=last).contains(&one));
    end.strip_prefix(|one: char| one.is_ascii_graphic()).unwrap_or(end)
}

#[cfg(test)]
mod tests {
    use super::strip;

    #[test]
    fn ansi_escape_sequences_are_stripped_completely_from_text() {
        for (text, expected) in [
            ("\x1b[1;31mFAIL\x1b[0m [31m é", "FAIL [31m é"),
            ("\x1b[?25l\x1b[38:5:9ma\x1b(B\x1b[m\x1b7b", "ab"),
            ("\u{9b}31ma", "a"),
            ("\x1b]0;a|title\x07a", "a"),
            ("\x1b]8;;http://host\x1b\\link\x1b]8;;\x1b\\", "link"),
            ("a\x1b]unfinished\nb\x1b[3\nc\x1b\x1bé\x1b", "a\nb\ncé"),
        ] {
            assert_eq!(strip(text), expected, "{text:?}");
        }
    }
}
