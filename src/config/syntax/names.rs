//! Validates the names of pools, providers, environment variables and HTTP headers.

/// Maximum length of a provider or pool name, in bytes.
const MAX_NAME: usize = 128;
/// Validates a provider or pool name, which becomes part of labels, metrics and machine names.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    if name.is_empty() {
        return Err("the name is empty".to_owned());
    }
    if name.len() > MAX_NAME {
        let length = name.len();
        return Err(format!("the name has {length} bytes, and at most {MAX_NAME} are allowed"));
    }
    if name.chars().any(|letter| letter.is_control() || letter.is_whitespace()) {
        return Err("a name must not contain whitespace or control characters".to_owned());
    }
    Ok(())
}

pub(crate) fn check_header(name: &str, value: &str) -> Result<(), String> {
    if http::HeaderName::from_bytes(name.as_bytes()).is_err() {
        return Err(format!("`{name}` is not the name of an HTTP header"));
    }
    let mut rest = value;
    while let Some((_, after)) = rest.split_once("${") {
        let Some((variable, next)) = after.split_once('}') else {
            return Err(format!("`{name}`: `${{` is not closed; write `${{VARIABLE}}`"));
        };
        if !is_variable_name(variable) {
            return Err(format!(
                "`{name}`: `${{{variable}}}` does not name an environment variable"
            ));
        }
        rest = next;
    }
    Ok(())
}

/// Returns whether `text` is a valid environment variable name.
pub(crate) fn is_variable_name(text: &str) -> bool {
    let letter = |byte: u8| byte == b'_' || byte.is_ascii_alphabetic();
    let all = text.bytes().all(|byte| letter(byte) || byte.is_ascii_digit());
    all && text.len() <= 128 && text.bytes().next().is_some_and(letter)
}
