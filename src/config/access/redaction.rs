//! Recognizes the parts of a configuration that are secret.

/// The placeholder for a value that a caller may not read.
pub const HIDDEN: &str = "(hidden)";

/// Parts of the names under which secrets are passed.
const SECRET_NAMES: [&str; 10] = [
    "token",
    "secret",
    "passw",
    "passphrase",
    "credential",
    "authorization",
    "bearer",
    "cookie",
    "_key",
    "apikey",
];

/// Returns whether a header, field or flag with this name usually has a secret as its value.
pub fn names_secret(name: &str) -> bool {
    let name = name.to_lowercase().replace('-', "_");
    SECRET_NAMES.iter().any(|part| name.contains(part))
}

/// Returns whether a header has a secret that is written out, instead of read from a variable.
pub fn is_literal_secret(name: &str, value: &str) -> bool {
    names_secret(name) && !value.is_empty() && value != HIDDEN && !value.contains("${")
}

/// Reduces a URL to its scheme, host and port. Its other parts can be secret: a chat service's
/// webhook has its key in the path, and a presigned download has it in the query.
pub fn redacted_url(url: &str) -> String {
    let Some((scheme, address)) = url.split_once("://") else { return url.to_owned() };
    let (authority, rest) =
        address.split_at(address.find(['/', '?', '#']).unwrap_or(address.len()));
    match authority.rsplit_once('@') {
        // A password may contain a slash, so the host cannot be identified.
        _ if rest.contains('@') => format!("{scheme}://hidden/{HIDDEN}"),
        None if matches!(rest, "" | "/") => url.to_owned(),
        None => format!("{scheme}://{authority}/{HIDDEN}"),
        Some((_, host)) => format!("{scheme}://{host}/{HIDDEN}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacted_url_keeps_only_the_scheme_host_and_port() {
        for (url, shown) in [
            ("https://a.example:8443/", "https://a.example:8443/"),
            ("https://a.example/T0/s3cret", "https://a.example/(hidden)"),
            ("https://a.example?key=s3cret", "https://a.example/(hidden)"),
            ("http://me:s3cret@a.example:80", "http://a.example:80/(hidden)"),
            ("http://me:s3/cret@a.example", "http://hidden/(hidden)"),
            ("no URL", "no URL"),
        ] {
            assert_eq!(redacted_url(url), shown);
            assert_eq!(redacted_url(shown), shown);
        }
    }
}
