use std::{net::IpAddr, sync::Arc};

use http::{Uri, uri::Authority, uri::Scheme};

use super::ClientError;

/// Port used for an endpoint that does not specify one.
const DEFAULT_PORT: u16 = 50051;

/// The address of a replica's client port.
#[derive(Clone, Debug)]
pub(super) struct Address {
    /// The address as lowercase `host:port`.
    pub(super) name: Arc<str>,
    pub(super) authority: Authority,
    pub(super) tls: bool,
    /// Whether a token may be sent here: with TLS, on loopback, or because of an explicit `http://`.
    pub(super) takes_tokens: bool,
}

impl Address {
    /// Parses `host:port`, `host`, `http://..` or `https://..`. Without a scheme, `tls_by_default`
    /// determines whether TLS is used.
    pub(super) fn parse(given: &str, tls_by_default: bool) -> Result<Self, ClientError> {
        let wrong = |problem: String| ClientError::BadEndpoint { given: given.to_owned(), problem };
        let text = given.trim();
        if text.contains(char::is_whitespace) {
            return Err(wrong(
                "the address contains whitespace; separate replicas with commas".to_owned(),
            ));
        }
        let uri: Uri =
            text.parse().map_err(|error: http::uri::InvalidUri| wrong(error.to_string()))?;
        let tls = match uri.scheme() {
            None => tls_by_default,
            Some(scheme) if *scheme == Scheme::HTTP => false,
            Some(scheme) if *scheme == Scheme::HTTPS => true,
            Some(scheme) => {
                return Err(wrong(format!("scheme {scheme} is neither http nor https")));
            }
        };
        let authority =
            uri.authority().ok_or_else(|| wrong("the address has no host".to_owned()))?;
        if !matches!(uri.path(), "" | "/") || uri.query().is_some() {
            return Err(wrong("the address must not have a path".to_owned()));
        }
        if authority.host().is_empty() || authority.as_str().contains('@') {
            return Err(wrong("the address has no host".to_owned()));
        }
        let rest = authority.as_str().len() > authority.host().len();
        let port = match authority.port_u16() {
            Some(port) if port > 0 => port,
            None if !rest => DEFAULT_PORT,
            _ => return Err(wrong("the port is not a number from 1 to 65535".to_owned())),
        };
        let name = format!("{}:{port}", authority.host().to_lowercase());
        let authority =
            Authority::try_from(name.as_str()).map_err(|error| wrong(error.to_string()))?;
        let takes_tokens = tls || uri.scheme().is_some() || is_loopback(authority.host());
        Ok(Self { name: name.into(), authority, tls, takes_tokens })
    }

    /// Returns the host without IPv6 brackets, as needed for DNS lookups and certificate checks.
    pub(super) fn host(&self) -> &str {
        self.authority.host().trim_start_matches('[').trim_end_matches(']')
    }

    /// Returns whether `other` (`host:port` or a URL) refers to the same address. All loopback
    /// names are treated as equal.
    pub(super) fn matches(&self, other: &str) -> bool {
        let other = other.split_once("://").map_or(other, |(_, rest)| rest.trim_end_matches('/'));
        if self.name.eq_ignore_ascii_case(other) {
            return true;
        }
        match (self.name.rsplit_once(':'), other.rsplit_once(':')) {
            (Some((mine, port)), Some((theirs, other_port))) => {
                port == other_port && is_localhost(mine) && is_localhost(theirs)
            }
            _ => false,
        }
    }
}

/// Returns whether two endpoints are valid and name the same replica.
pub fn is_same_endpoint(left: &str, right: &str) -> bool {
    match (Address::parse(left, false), Address::parse(right, false)) {
        (Ok(left), Ok(right)) => left.matches(&right.name),
        _ => false,
    }
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    is_localhost(host) || address.is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified())
}

fn is_localhost(host: &str) -> bool {
    host.eq_ignore_ascii_case("localhost") || host == "127.0.0.1" || host == "[::1]"
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("10.0.0.1:50051", false, "10.0.0.1:50051", false)]
    #[case("10.0.0.1:50051", true, "10.0.0.1:50051", true)]
    #[case(" CP.example ", false, "cp.example:50051", false)]
    #[case("http://a:1/", true, "a:1", false)]
    #[case("https://a:2", false, "a:2", true)]
    #[case("[::1]:7000", false, "[::1]:7000", false)]
    fn valid_endpoints_are_parsed_and_normalized(
        #[case] given: &str,
        #[case] tls_by_default: bool,
        #[case] name: &str,
        #[case] tls: bool,
    ) {
        let address = Address::parse(given, tls_by_default).unwrap();
        assert_eq!((&*address.name, address.tls), (name, tls));
    }

    #[rstest]
    #[case("10.0.0.1:1", false, false)]
    #[case("localhost.example", false, false)]
    #[case("10.0.0.1:1", true, true)]
    #[case("http://10.0.0.1:1", false, true)]
    #[case("https://a", false, true)]
    #[case("localhost", false, true)]
    #[case("127.0.0.2:1", false, true)]
    #[case("[::1]:1", false, true)]
    fn token_leaves_the_machine_unencrypted_only_for_an_explicit_http_url(
        #[case] given: &str,
        #[case] has_ca_file: bool,
        #[case] takes_tokens: bool,
    ) {
        assert_eq!(Address::parse(given, has_ca_file).unwrap().takes_tokens, takes_tokens);
    }

    #[rstest]
    #[case("")]
    #[case("a:0")]
    #[case("a:99999")]
    #[case("a b:1")]
    #[case("ftp://a:1")]
    #[case("http://a:1/path")]
    #[case("http://user@a:1")]
    fn malformed_endpoints_are_rejected(#[case] given: &str) {
        let error = Address::parse(given, false).unwrap_err();
        assert!(matches!(error, ClientError::BadEndpoint { .. }), "{error}");
    }

    #[rstest]
    #[case("localhost:1", "127.0.0.1:1", true)]
    #[case("127.0.0.1:1", "[::1]:1", true)]
    #[case("127.0.0.1:1", "127.0.0.1:2", false)]
    #[case("a:1", "A:1", true)]
    #[case("a:1", "https://a:1", true)]
    #[case("a:1", "https://a:1/", true)]
    #[case("a:1", "https://b:1", false)]
    #[case("a:1", "b:1", false)]
    fn address_matching_ignores_case_scheme_and_loopback_alias(
        #[case] mine: &str,
        #[case] other: &str,
        #[case] same: bool,
    ) {
        assert_eq!(Address::parse(mine, false).unwrap().matches(other), same);
    }
}
