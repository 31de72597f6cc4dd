use serde_json::{Value, json};

/// The alert template used if none is configured.
const DEFAULT_TEMPLATE: &str = r#"{"key": "{{key}}", "status": "{{status}}", "severity": "{{severity}}", "subject": "{{subject}}", "text": "{{text}}", "since": "{{since}}", "cluster": "{{cluster}}"}"#;

/// A JSON alert payload with `{{placeholders}}`. Each string is expanded separately, so substituted
/// text cannot alter the JSON structure.
#[derive(Clone, Debug)]
pub struct AlertTemplate(Value);

const PLACEHOLDERS: [&str; 9] =
    ["key", "status", "action", "severity", "subject", "text", "text_escaped", "since", "cluster"];

impl AlertTemplate {
    /// Parses and validates a template. An empty string selects the default template.
    ///
    /// # Errors
    ///
    /// Returns a message if the JSON is invalid or contains an unknown placeholder.
    pub fn read(text: &str) -> Result<Self, String> {
        let text = if text.trim().is_empty() { DEFAULT_TEMPLATE } else { text };
        let value: Value =
            serde_json::from_str(text).map_err(|error| format!("is not valid JSON: {error}"))?;
        let check = |text: &str| {
            expand(text, &|_| Ok(String::new()), &|_| String::new())?;
            Ok(text.to_owned())
        };
        each_text(value, &check).map(Self)
    }

    /// Returns the template's JSON, with each placeholder replaced by `value_of` its name, and the
    /// text between placeholders by the result of `literal`.
    ///
    /// # Errors
    ///
    /// Returns the first error of `literal`.
    pub fn filled(
        &self,
        literal: impl Fn(&str) -> Result<String, String>,
        value_of: impl Fn(&str) -> String,
    ) -> Result<Value, String> {
        each_text(self.0.clone(), &|text| expand(text, &literal, &value_of))
    }
}

/// Expands one string of a template. Fails for a placeholder that is unknown or unterminated.
fn expand(
    text: &str,
    literal: &impl Fn(&str) -> Result<String, String>,
    value_of: &impl Fn(&str) -> String,
) -> Result<String, String> {
    let mut parts = text.split("{{");
    let mut expanded = literal(parts.next().unwrap_or_default())?;
    for part in parts {
        match part.split_once("}}") {
            Some((name, rest)) if PLACEHOLDERS.contains(&name.trim()) => {
                expanded.push_str(&value_of(name.trim()));
                expanded.push_str(&literal(rest)?);
            }
            unknown => {
                return Err(format!(
                    "`{{{{{}}}}}` is not a placeholder; valid placeholders are {}",
                    unknown.map_or(part, |(name, _)| name).trim(),
                    PLACEHOLDERS.map(|name| format!("{{{{{name}}}}}")).join(", ")
                ));
            }
        }
    }
    Ok(expanded)
}

/// Applies `change` to every string value in `value`. Object keys are unchanged.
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

    #[test]
    fn alert_template_rejects_invalid_json_and_unknown_placeholders() {
        assert!(AlertTemplate::read("").is_ok());
        for (wrong, expected) in [
            ("{\"a\": ", "not valid JSON"),
            (r#"{"a": "{{txt}}"}"#, "`{{txt}}` is not a placeholder"),
            (r#"["{{text"]"#, "is not a placeholder"),
        ] {
            let error = AlertTemplate::read(wrong).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
