//! Reads YAML files into serde types. The configuration has its own reader, which reports every
//! mistake with its line.

use serde::de::DeserializeOwned;
use serde_saphyr::{Error, Options};

/// Parses a single YAML document. A number or a boolean may be quoted, as templates often write it.
///
/// # Errors
///
/// Fails if the text is not YAML, or does not fit the type.
pub fn from_yaml<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    serde_saphyr::from_str_with_options(text, options())
}

/// Like [`from_yaml`], for any number of documents. Empty documents are left out.
///
/// # Errors
///
/// Same as [`from_yaml`].
pub fn from_yaml_documents<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, Error> {
    serde_saphyr::from_multiple_with_options(text, options())
}

fn options() -> Options {
    serde_saphyr::options! {
        coerce_quoted_scalars: true,
        // Otherwise, the parser limits the number of consecutive comment lines.
        emit_comments: false,
        reject_tagged_field_names: false,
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
        let text = format!("a:\n{}  - b: 1\n", "  # - b: 0\n".repeat(5_000));
        assert_eq!(from_yaml::<Value>(&text).unwrap(), json!({"a": [{"b": 1}]}));
    }
}
