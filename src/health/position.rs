use std::ops::Range;

use navarch_config::Report;

/// Maps a 1-based line and column in a condition to a byte range in the policy file. If YAML
/// folding or quoting makes the line impossible to find, returns the range of the whole condition.
pub(super) fn in_file(
    report: &Report,
    span: &Range<usize>,
    condition: &str,
    (line, column): (usize, usize),
) -> Range<usize> {
    let whole = span.clone();
    let slice = report.slice(span);
    let mut cursor = 0;
    for (position, content) in condition.split('\n').enumerate() {
        let Some(found) = slice.get(cursor..).and_then(|rest| rest.find(content.trim_end())) else {
            return whole;
        };
        let start = cursor + found;
        if position + 1 == line {
            let offset = content.char_indices().nth(column.saturating_sub(1));
            let end = content.trim_end().len();
            let at = offset.map_or(end, |(at, _)| at).min(end);
            let from = span.start + start + at;
            let width = content.get(at..).and_then(|rest| rest.chars().next());
            return from..from + width.map_or(0, char::len_utf8);
        }
        cursor = start + content.trim_end().len();
    }
    whole
}

/// Returns the 1-based line and column of a character offset in a condition.
pub(super) fn of_character(condition: &str, offset: usize) -> (usize, usize) {
    let mut position = (1, 1);
    for letter in condition.chars().take(offset) {
        position = match letter {
            '\n' => (position.0 + 1, 1),
            _ => (position.0, position.1 + 1),
        };
    }
    position
}
