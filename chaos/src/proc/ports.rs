use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, TcpListener},
    ops::Range,
};

use rand::RngExt as _;

/// Ports below the kernel's ephemeral range, so that an outgoing connection cannot take a stopped
/// replica's port.
const RANGE: Range<u16> = 20_000..32_000;

/// Maximum number of ports to try.
const TRIES: usize = 1_000;

/// Returns `count` random unused loopback ports.
///
/// # Errors
///
/// Fails if not enough free ports are found.
pub fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    // The listeners stay open until the search ends, so that no port is chosen twice.
    let mut held = BTreeMap::new();
    let mut random = rand::rng();
    for _ in 0..TRIES {
        if held.len() == count {
            return Ok(held.into_keys().collect());
        }
        let port = random.random_range(RANGE);
        if let Ok(listener) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            held.insert(port, listener);
        }
    }
    let found = held.len();
    Err(io::Error::other(format!("{found} of {count} free ports found in {TRIES} tries")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_ports_are_bindable_and_distinct() {
        let mut ports = free_ports(8).unwrap();
        ports.dedup();
        assert_eq!(ports.len(), 8);
        assert!(ports.iter().all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()));
    }
}
