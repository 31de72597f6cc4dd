use std::ops::Range;

use crate::{bytes::NUMBERS, random::Random};

/// The length of an oversized test string, which error messages must not quote in full.
const LONG: usize = 5_000;

/// Replaces a random number or string in `input`. It picks one of those two kinds first, and
/// returns `false` if `input` has no value of that kind.
pub(crate) fn mutate(input: &mut Vec<u8>, words: &[&str], random: &mut Random) -> bool {
    let is_number = random.once_in(2);
    let places = if is_number { numbers(input) } else { strings(input) };
    let Some(place) = random.of(&places).cloned() else { return false };
    let value = match random.below(6) {
        0 => random.of(&places).map(|other| input[other.clone()].to_vec()),
        _ if is_number => random.of(&NUMBERS).map(|number| number.to_string().into_bytes()),
        1 => None,
        2 => Some("\u{20ac}".repeat(LONG).into_bytes()),
        _ => random.of(words).map(|word| word.as_bytes().to_vec()),
    };
    input.splice(place, value.unwrap_or_default());
    true
}

fn numbers(input: &[u8]) -> Vec<Range<usize>> {
    runs(input, |byte| byte.is_ascii_digit())
}

/// Returns the byte ranges of quoted values, of text between XML tags, and of plain text lines.
fn strings(input: &[u8]) -> Vec<Range<usize>> {
    let is_value = |run: &Range<usize>| {
        let (before, after) = (input[..run.start].last(), &input[run.end..]);
        let is_syntax = b":,]}".contains(&input[run.start]);
        matches!(
            (before, after.first()),
            (Some(b'"'), Some(b'"'))
                | (Some(b'>'), Some(b'<'))
                | (None | Some(b'\n'), None | Some(b'\n'))
        ) && !is_syntax
            && !after.starts_with(b"\":")
    };
    runs(input, |byte| !b"\"<>\n".contains(&byte)).into_iter().filter(is_value).collect()
}

fn runs(input: &[u8], belongs: fn(u8) -> bool) -> Vec<Range<usize>> {
    let (mut found, mut start) = (Vec::new(), 0);
    for run in input.split(|byte| !belongs(*byte)) {
        found.extend((!run.is_empty()).then_some(start..start + run.len()));
        start += run.len() + 1;
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzzer_selects_json_and_xml_values_for_mutation_but_not_keys_or_tags() {
        let text = "{\"k\": [\"a\", \"b c\"], \"n\": 17}\n<t><u>d</u></t>\nline";
        let found = [strings, numbers].into_iter().flat_map(|find| find(text.as_bytes()));
        assert_eq!(found.map(|at| &text[at]).collect::<Vec<_>>(), ["a", "b c", "d", "line", "17"]);
    }
}
