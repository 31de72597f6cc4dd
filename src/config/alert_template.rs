use serde_json::{Value, json};

/// What is sent where the configuration has no template.
const USUAL: &str = r#"{"key": "{{key}}", "status": "{{status}}", "subject": "{{subject}}", "text": "{{text}}", "since": "{{since}}", "cluster": "{{cluster}}"}"#;

/// JSON with places: each text in it is filled in by itself, so that whatever a message says stays text.
#[derive(Clone, Debug)]
pub struct AlertTemplate(Value);

const PLACES: [&str; 8] =
    ["key", "status", "action", "subject", "text", "text_escaped", "since", "cluster"];

impl AlertTemplate {
    /// Reads it; empty: the usual one.
    ///
    /// # Errors
    ///
    /// What is wrong with it, for people.
    pub fn read(text: &str) -> Result<Self, String> {
        let text = if text.trim().is_empty() { USUAL } else { text };
        let value: Value =
            serde_json::from_str(text).map_err(|error| format!("is no JSON: {error}"))?;
        let check = |text: &str| match text.split("{{").skip(1).find_map(unknown) {
            None => Ok(text.to_owned()),
            Some(place) => Err(format!(
                "`{{{{{place}}}}}` is no place; there are {}",
                PLACES.map(|place| format!("{{{{{place}}}}}")).join(", ")
            )),
        };
        each_text(value, &check).map(Self)
    }

    /// The JSON with each text as `change` makes it.
    pub fn filled<E>(&self, change: &impl Fn(&str) -> Result<String, E>) -> Result<Value, E> {
        each_text(self.0.clone(), change)
    }
}

/// A place that there is not.
fn unknown(part: &str) -> Option<String> {
    let place = part.split_once("}}").map_or(part, |(place, _)| place).trim();
    (!PLACES.contains(&place) || !part.contains("}}")).then(|| place.to_owned())
}

/// The same JSON with each text in it as `change` makes it; names of fields stay.
fn each_text<E>(value: Value, change: &impl Fn(&str) -> Result<String, E>) -> Result<Value, E> {
    Ok(match value {
        Value::String(text) => json!(change(&text)?),
        Value::Array(items) => Value::Array(
            items.into_iter().map(|one| each_text(one, change)).collect::<Result<_, _>>()?,
        ),
        Value::Object(fields) => {
            let fields = fields.into_iter().map(|(name, one)| Ok((name, each_text(one, change)?)));
            Value::Object(fields.collect::<Result<_, E>>()?)
        }
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it a slip would be found when the first alert is due.
    #[test]
    fn a_template_is_checked_before_it_is_used() {
        assert!(AlertTemplate::read("").is_ok());
        for (wrong, said) in [
            ("{\"a\": ", "no JSON"),
            (r#"{"a": "{{txt}}"}"#, "`{{txt}}` is no place"),
            (r#"["{{text"]"#, "is no place"),
        ] {
            let error = AlertTemplate::read(wrong).unwrap_err();
            assert!(error.contains(said), "{error}");
        }
    }
}
