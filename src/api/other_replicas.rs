//! Detects whether an agent can fail over to another replica.

use http::{HeaderMap, HeaderValue, header, request::Parts, uri::Authority};

/// The header in which Navarch clients report how many replicas they can call.
const SERVERS: &str = "navarch-servers";

/// The user agent prefix of Navarch clients. Clients of the first release send no replica count.
const NAVARCH_USER_AGENT: &[u8] = b"navarch/";

/// The addresses at which clients reach this replica and no other.
#[derive(Clone, Debug, Default)]
pub struct ReplicaAddresses(Vec<String>);

impl ReplicaAddresses {
    /// Builds the list from the hosts of the public address and the peer address, each combined
    /// with the public port.
    pub fn new(public_address: &str, peer_address: &str) -> Self {
        let Some(public) = authority(public_address) else { return Self::default() };
        let port = public.port_u16();
        let hosts = [Some(public), authority(peer_address)].into_iter().flatten();
        let name = |host: Authority| match port {
            Some(port) => format!("{}:{port}", host.host()),
            None => host.host().to_owned(),
        };
        Self(hosts.map(name).collect())
    }

    /// Returns whether the caller knows only this replica: it used an address unique to this
    /// replica and reported no others. A name shared by all replicas eventually resolves to another
    /// one, so it does not count.
    pub(super) fn is_only_known_replica(&self, parts: &Parts) -> bool {
        if knows_others(&parts.headers) {
            return false;
        }
        let called = match parts.uri.authority() {
            Some(authority) => Some(authority.as_str()),
            None => parts.headers.get(header::HOST).and_then(|host| host.to_str().ok()),
        };
        called.is_some_and(|called| self.0.iter().any(|name| name.eq_ignore_ascii_case(called)))
    }
}

/// Returns the number of replica addresses that the caller is configured with, or 0 if the caller
/// does not report it.
pub(super) fn address_count(headers: &HeaderMap) -> u32 {
    headers.get(SERVERS).and_then(|count| count.to_str().ok()?.parse().ok()).unwrap_or(0)
}

fn knows_others(headers: &HeaderMap) -> bool {
    match headers.get(SERVERS) {
        Some(count) => count != "1",
        None => headers
            .get(header::USER_AGENT)
            .map(HeaderValue::as_bytes)
            .is_some_and(|agent| agent.starts_with(NAVARCH_USER_AGENT)),
    }
}

/// Returns the host and port of a `host:port` address or a URL.
fn authority(address: &str) -> Option<Authority> {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    address.trim_end_matches('/').parse().ok()
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn parts(uri: &str, headers: &[(&str, &str)]) -> Parts {
        let mut request = Request::builder().uri(uri);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.body(()).unwrap().into_parts().0
    }

    #[test]
    fn agent_configured_with_only_one_replica_address_is_detected() {
        let names = ReplicaAddresses::new("https://r1.example:50051", "10.0.0.1:50052");
        let path = "/navarch.ControlPlaneService/SendHeartbeat";
        type Headers = &'static [(&'static str, &'static str)];
        let table: [(&str, Headers, bool); 8] = [
            ("", &[("host", "r1.example:50051")], true),
            ("", &[("host", "R1.example:50051"), ("user-agent", "connect-go/1.18")], true),
            ("https://10.0.0.1:50051", &[], true),
            ("https://r1.example:50051", &[("navarch-servers", "1")], true),
            ("https://r1.example:50051", &[("navarch-servers", "3")], false),
            ("https://r1.example:50051", &[("user-agent", "navarch/0.1.0")], false),
            ("", &[("host", "navarch.example:50051")], false),
            ("", &[], false),
        ];
        for (authority, headers, alone) in table {
            let parts = parts(&format!("{authority}{path}"), headers);
            assert_eq!(names.is_only_known_replica(&parts), alone, "{authority} {headers:?}");
        }
        assert!(
            !ReplicaAddresses::default()
                .is_only_known_replica(&parts(path, &[("host", "r1:50051")]))
        );
    }
}
