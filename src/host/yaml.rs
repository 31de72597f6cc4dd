//! Reads YAML files into serde types. The configuration has its own reader, which reports every
//! mistake with its line.

use std::ops::Range;

use serde::de::DeserializeOwned;
use serde_saphyr::{
    Error, Options,
    granit_parser::{self, Event, Parser, ScalarStyle},
};

/// Parses a single YAML document. A number or a boolean may be quoted, as templates often write it.
///
/// # Errors
///
/// Fails if the text is not YAML, or does not fit the type.
pub fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    serde_saphyr::from_str_with_options(&quote_wide_integers(text), options())
}

/// Like [`from_yaml`], for any number of documents. Empty documents are left out.
///
/// # Errors
///
/// Same as [`from_yaml`].
pub fn from_yaml_documents<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, Error> {
    serde_saphyr::from_multiple_with_options(&quote_wide_integers(text), options())
}

fn options() -> Options {
    serde_saphyr::options! {
        coerce_quoted_scalars: true,
        // Otherwise, the parser limits the number of consecutive comment lines.
        emit_comments: false,
        reject_tagged_field_names: false,
    }
}

/// Turns each integer of more than 64 bits, such as a long ID, into a string. Neither a JSON value
/// nor a flattened field can hold such an integer, so it would make the whole file unreadable.
fn quote_wide_integers(text: &str) -> String {
    let (mut quoted, mut copied) = (String::with_capacity(text.len()), 0);
    for range in plain_scalars(text).filter(|range| is_wide_integer(&text[range.clone()])) {
        quoted.extend([&text[copied..range.start], "'", &text[range.clone()], "'"]);
        copied = range.end;
    }
    quoted + &text[copied..]
}

/// Returns the byte ranges of the scalars without quotes or a tag, up to the first syntax error.
fn plain_scalars(text: &str) -> impl Iterator<Item = Range<usize>> {
    let options = granit_parser::options! { emit_comments: false };
    Parser::new_from_str_with_options(text, options).map_while(Result::ok).filter_map(
        |(event, span)| match event {
            Event::Scalar { value, style: ScalarStyle::Plain { .. }, tag: None, .. } => {
                span.byte_range().filter(|range| text.get(range.clone()) == Some(&value))
            }
            _ => None,
        },
    )
}

fn is_wide_integer(scalar: &str) -> bool {
    scalar.len() > "0xffffffffffffffff".len()
        && match serde_saphyr::from_str::<u128>(scalar) {
            Ok(number) => u64::try_from(number).is_err(),
            Err(_) => serde_saphyr::from_str::<i128>(scalar).is_ok_and(|n| n < i64::MIN.into()),
        }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde::Deserialize;
    use serde_json::{Value, json};

    use super::*;

    #[derive(Deserialize)]
    struct File {
        on: bool,
        count: u32,
        #[serde(flatten)]
        other: BTreeMap<String, Value>,
    }

    #[test]
    fn typed_yaml_field_accepts_a_quoted_number_or_boolean_and_a_tagged_key() {
        let file: File = from_yaml("on: \"true\"\n!x count: '5'\nname: '7'\n").unwrap();
        assert_eq!((file.on, file.count, &file.other["name"]), (true, 5, &json!("7")));
    }

    #[test]
    fn yaml_list_may_start_with_thousands_of_comment_lines() {
        let text = format!("a:\n{}  - b: 18446744073709551616\n", "  # - b: 0\n".repeat(5_000));
        assert_eq!(
            from_yaml::<Value>(&text).unwrap(),
            json!({"a": [{"b": "18446744073709551616"}]})
        );
    }

    #[test]
    fn yaml_integer_above_64_bits_is_read_as_a_string_with_all_its_digits() {
        let text = "\u{feff}# ü\r\non: true\r\ncount: 1\r\nids: [&a 18446744073709551616, *a, \
                    0x1ffffffffffffffff, -9223372036854775809, 18446744073709551615, \
                    -9223372036854775808]\r\nnote: |\r\n  18446744073709551616\r\n";
        let ids = json!([
            "18446744073709551616",
            "18446744073709551616",
            "0x1ffffffffffffffff",
            "-9223372036854775809",
            u64::MAX,
            i64::MIN
        ]);
        assert_eq!(from_yaml::<Value>(text).unwrap()["ids"], ids);
        let files = from_yaml_documents::<File>(&format!("{text}---\n")).unwrap();
        assert_eq!((files.len(), &files[0].other["ids"]), (1, &ids));
        assert_eq!(files[0].other["note"], "18446744073709551616\n");
    }
}
