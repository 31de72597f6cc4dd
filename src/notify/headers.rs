use std::collections::BTreeMap;

use navarch_host::Environment;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use super::NotifyError;

/// Builds the request headers, expanding each `${VARIABLE}` from the current environment. Errors
/// name the header or variable, but never include a value.
pub(super) fn expand(
    headers: &BTreeMap<String, String>,
    environment: &Environment,
) -> Result<HeaderMap, NotifyError> {
    let mut expanded = HeaderMap::new();
    for (name, template) in headers {
        let unusable = |why: &str| NotifyError::Failed(format!("header `{name}` {why}"));
        let key = HeaderName::from_bytes(name.as_bytes())
            .map_err(|_| unusable("is not a valid HTTP header name"))?;
        let text = fill_in(template, environment).map_err(|why| unusable(&why))?;
        let mut value = HeaderValue::from_str(&text).map_err(|_| {
            unusable("has a value with characters that are not allowed in a header")
        })?;
        value.set_sensitive(true);
        expanded.insert(key, value);
    }
    Ok(expanded)
}

pub(super) fn fill_in(template: &str, environment: &Environment) -> Result<String, String> {
    let mut text = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("${") {
        let (variable, next) = after.split_once('}').ok_or("has a `${` that is not closed")?;
        let value = environment(variable).filter(|value| !value.is_empty());
        let value = value.ok_or_else(|| {
            format!(
                "needs the environment variable `{variable}`, which is not set on this replica; \
                 set it and restart the replica"
            )
        })?;
        text.push_str(before);
        text.push_str(&value);
        rest = next;
    }
    text.push_str(rest);
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn expanded(value: &str) -> Result<String, String> {
        let environment: Environment = Arc::new(|name| match name {
            "TOKEN" => Some("s3cret".to_owned()),
            "LINES" => Some("one\ntwo-s3cret".to_owned()),
            "EMPTY" => Some(String::new()),
            _ => None,
        });
        let headers = BTreeMap::from([("X-Key".to_owned(), value.to_owned())]);
        let map = expand(&headers, &environment).map_err(|error| error.to_string())?;
        assert!(map["x-key"].is_sensitive());
        Ok(map["x-key"].to_str().unwrap().to_owned())
    }

    #[test]
    fn environment_variables_in_webhook_headers_are_expanded_and_never_appear_in_errors() {
        let table = [
            ("plain", Ok("plain")),
            ("Bearer ${TOKEN}", Ok("Bearer s3cret")),
            ("${TOKEN}-${TOKEN}!", Ok("s3cret-s3cret!")),
            ("$TOKEN", Ok("$TOKEN")),
            ("${MISSING}", Err("environment variable `MISSING`")),
            ("${EMPTY}", Err("environment variable `EMPTY`")),
            ("${TOKEN", Err("not closed")),
            ("${LINES}", Err("header `X-Key` has a value with characters")),
        ];
        for (value, expected) in table {
            match (expanded(value), expected) {
                (Ok(text), Ok(expected)) => assert_eq!(text, expected, "{value}"),
                (Err(text), Err(expected)) => {
                    assert!(text.contains(expected), "{value}: {text}");
                    assert!(!text.contains("s3cret"), "{text}");
                }
                (got, _) => panic!("{value}: {got:?}"),
            }
        }
    }
}
