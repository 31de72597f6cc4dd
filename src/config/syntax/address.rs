use std::net::IpAddr;

/// A `HOST:PORT` address. An empty host means all interfaces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Address {
    /// A host name or an IP address. IPv6 addresses have no brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl Address {
    /// Parses `host:port`, `:port` or `[ipv6]:port`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let shape = || {
            format!("`{text}` is not an address: write `HOST:PORT`, or `:PORT` for all interfaces")
        };
        let (host, port) = text.rsplit_once(':').ok_or_else(shape)?;
        let port = port.parse::<u16>().map_err(|_| {
            format!("`{text}` is not an address: the port `{port}` is not a number from 0 to 65535")
        })?;
        let bare = host.strip_circumfix('[', ']');
        let host = match bare {
            Some(ip) => {
                ip.parse::<std::net::Ipv6Addr>().map_err(|_| shape())?;
                ip
            }
            None => host,
        };
        let named = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
        if bare.is_none() && !host.chars().all(named) {
            return Err(shape());
        }
        Ok(Self { host: host.to_owned(), port })
    }

    /// Returns whether the host is `localhost` or a loopback address.
    pub(crate) fn is_loopback(&self) -> bool {
        let ip = self.host.parse::<IpAddr>();
        self.host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
    }

    /// Returns whether the address has a specific host and port, so that peers can connect to it.
    pub(crate) fn is_reachable(&self) -> bool {
        let ip = self.host.parse::<IpAddr>();
        !self.host.is_empty() && self.port != 0 && !ip.is_ok_and(|ip| ip.is_unspecified())
    }
}

/// The network scope from which an address is reachable, ordered from narrowest to widest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Reachable only from the same machine.
    Loopback,
    /// Only from the same private network.
    Private,
    /// From anywhere, as far as the address shows.
    Public,
}

/// Classifies the host of a URL or a `HOST:PORT` address as loopback, private or public.
pub fn reach(address: &str) -> Reach {
    let uri = address.parse::<http::Uri>().unwrap_or_default();
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() || ip.is_unspecified() => Reach::Loopback,
        Ok(IpAddr::V4(ip)) if ip.is_private() || ip.is_link_local() => Reach::Private,
        Ok(IpAddr::V6(ip)) if ip.is_unique_local() || ip.is_unicast_link_local() => Reach::Private,
        Err(_) if host.eq_ignore_ascii_case("localhost") => Reach::Loopback,
        _ => Reach::Public,
    }
}

/// Checks that `text` is an `http://` or `https://` URL.
pub(crate) fn check_url(text: &str) -> Result<(), String> {
    let uri =
        text.parse::<http::Uri>().map_err(|error| format!("`{text}` is not a URL: {error}"))?;
    let scheme = uri.scheme_str();
    if !matches!(scheme, Some("http" | "https")) || uri.host().is_none_or(str::is_empty) {
        return Err(format!("`{text}` is not a URL: write `http://HOST:PORT` or `https://HOST`"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_classified_as_loopback_private_or_public_by_its_host() {
        for (address, expected) in [
            ("127.0.0.1:50051", Reach::Loopback),
            ("https://[::1]:2", Reach::Loopback),
            ("http://localhost", Reach::Loopback),
            ("0.0.0.0:1", Reach::Loopback),
            ("10.0.0.1:1", Reach::Private),
            ("https://[fd00::1]:1", Reach::Private),
            ("192.0.2.1:1", Reach::Public),
            ("https://navarch.example", Reach::Public),
            ("", Reach::Public),
        ] {
            assert_eq!(reach(address), expected, "{address}");
        }
    }

    #[test]
    fn address_parser_accepts_host_port_and_rejects_malformed_input() {
        for (text, host, port) in [
            (":50051", "", 50051),
            ("127.0.0.1:1", "127.0.0.1", 1),
            ("replica-1.example.org:50052", "replica-1.example.org", 50052),
            ("[::1]:80", "::1", 80),
        ] {
            let expected = Address { host: host.to_owned(), port };
            assert_eq!(Address::parse(text), Ok(expected), "{text}");
        }
        for text in [
            "",
            "50051",
            "host",
            "host:",
            "host:port",
            "host:65536",
            "::1:80",
            "a b:1",
            "[x]:1",
            "http://h:1",
        ] {
            assert!(Address::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn loopback_addresses_are_detected_and_wildcard_hosts_or_port_0_count_as_unreachable() {
        for (text, loopback, reachable) in [
            (":1", false, false),
            ("0.0.0.0:1", false, false),
            ("[::]:1", false, false),
            ("127.0.0.2:1", true, true),
            ("localhost:1", true, true),
            ("[::1]:1", true, true),
            ("10.0.0.1:1", false, true),
            ("10.0.0.1:0", false, false),
        ] {
            let address = Address::parse(text).expect(text);
            assert_eq!(
                (address.is_loopback(), address.is_reachable()),
                (loopback, reachable),
                "{text}"
            );
        }
    }

    #[test]
    fn check_url_accepts_only_http_and_https_urls_with_a_host() {
        for text in
            ["http://127.0.0.1:8080", "https://cloud.example.org/api", "http://[::1]:1/x?y=z"]
        {
            assert_eq!(check_url(text), Ok(()), "{text}");
        }
        for text in ["", "cloud", "ftp://x", "http://", "https:///x", "http://a b"] {
            assert!(check_url(text).is_err(), "{text}");
        }
    }
}
