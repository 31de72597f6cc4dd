/// The required prefix of custom plugin names, which keeps them distinct from future built-in
/// names.
const CUSTOM_PREFIX: &str = "x-";
/// The maximum length of a custom name, in bytes.
const MAX_NAME_BYTES: usize = 64;

/// A custom plugin name that lacks the `x-` prefix, contains invalid characters, or is too long.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{what} {name:?}: a custom name must be `x-` followed by lowercase letters, digits, `-` or \
     `_`, and at most {MAX_NAME_BYTES} bytes long; rename it"
)]
pub struct CustomNameError {
    /// The kind of plugin, such as `autoscaler`.
    pub what: &'static str,
    /// The invalid name.
    pub name: String,
}

/// Validates the name of a custom plugin of the kind `what`.
///
/// # Errors
///
/// Returns an error if the name lacks the `x-` prefix, contains invalid characters, or is too long.
pub fn check_custom_name(what: &'static str, name: &str) -> Result<(), CustomNameError> {
    let rest = name.strip_prefix(CUSTOM_PREFIX).filter(|rest| !rest.is_empty());
    let letter = |byte: u8| {
        byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-' || byte == b'_'
    };
    let fits = rest.is_some_and(|rest| rest.bytes().all(letter)) && name.len() <= MAX_NAME_BYTES;
    if fits { Ok(()) } else { Err(CustomNameError { what, name: name.to_owned() }) }
}

/// Returns the custom autoscaler name that prefixes `reason`, if any.
pub(super) fn custom_name_of(reason: &str) -> Option<&str> {
    let (name, _) = reason.split_once(": ")?;
    check_custom_name("", name).is_ok().then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn custom_autoscaler_names_are_validated_and_recognized_in_decision_reasons() {
        for (name, fits) in [
            ("x-night", true),
            ("x-2_b-c", true),
            ("night", false),
            ("x-", false),
            ("", false),
            ("x-Night", false),
            ("x-night shift", false),
            ("x-night: 3", false),
            ("X-night", false),
        ] {
            assert_eq!(check_custom_name("metrics source", name).is_ok(), fits, "{name}");
        }
        let refused = check_custom_name("metrics source", "slurm").unwrap_err().to_string();
        assert!(
            refused.starts_with(r#"metrics source "slurm": a custom name must be"#),
            "{refused}"
        );
        for (reason, name) in [
            ("x-night: by day: 1 to 2", Some("x-night")),
            ("queue depth 3: 1 to 2", None),
            ("x-night", None),
            ("", None),
        ] {
            assert_eq!(custom_name_of(reason), name, "{reason}");
        }
    }
}
