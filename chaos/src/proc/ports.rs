use std::{
    collections::VecDeque,
    io,
    net::{Ipv4Addr, TcpListener},
    ops::Range,
    os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixDatagram},
    },
};

use navarch_host::Mutex;
use rand::RngExt as _;

/// The ports that tests choose from. They are below the kernel's ephemeral range, so that an
/// outgoing connection cannot take a stopped replica's port. They are also below the ports of
/// `navarch sim`, which ignores this module's port reservations.
const RANGE: Range<u16> = 11_000..18_000;

/// Maximum number of ports to try.
const TRIES: usize = 1_000;

/// Number of most recently chosen ports that stay reserved. Each reservation uses a file
/// descriptor.
const MAX_RESERVATIONS: usize = 128;

static RESERVATIONS: Mutex<VecDeque<UnixDatagram>> = Mutex::new(VecDeque::new());

/// Returns `count` random unused loopback ports. They are reserved, so that a test in another
/// process does not choose the port of a replica that is stopped or has not started yet.
///
/// # Errors
///
/// Fails if not enough free ports are found.
pub fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    let mut random = rand::rng();
    let candidates = (0..TRIES).map(|_| random.random_range(RANGE));
    let mut ports: Vec<_> = candidates.filter(|port| reserve(*port).is_ok()).take(count).collect();
    let found = ports.len();
    if found < count {
        return Err(io::Error::other(format!(
            "only {found} of {count} free ports found in {TRIES} tries"
        )));
    }
    ports.sort_unstable();
    Ok(ports)
}

/// Returns a random base port for a program that listens at the given `offsets` from it, and
/// reserves those ports.
///
/// # Errors
///
/// Fails if no such port is found.
pub fn free_base_port(offsets: &[u16]) -> io::Result<u16> {
    let mut random = rand::rng();
    let mut candidates = (0..TRIES).map(|_| random.random_range(RANGE));
    candidates
        .find(|base| offsets.iter().all(|offset| reserve(base + offset).is_ok()))
        .ok_or_else(|| io::Error::other(format!("no free base port found in {TRIES} tries")))
}

/// Reserves a free port by binding an abstract Unix socket that is named after it. Like the port,
/// the name belongs to the network namespace and is released when the process exits.
/// `tests/support/ports.rs` uses the same names.
fn reserve(port: u16) -> io::Result<()> {
    let name = SocketAddr::from_abstract_name(format!("navarch-test-port-{port}"))?;
    let reservation = UnixDatagram::bind_addr(&name)?;
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    let mut reservations = RESERVATIONS.lock();
    if reservations.len() == MAX_RESERVATIONS {
        reservations.pop_front();
    }
    reservations.push_back(reservation);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_returned_by_free_ports_cannot_be_reserved_again() {
        let port = free_ports(1).unwrap()[0];
        assert_eq!(reserve(port).unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn free_ports_are_bindable_and_distinct() {
        let mut ports = free_ports(8).unwrap();
        ports.dedup();
        assert_eq!(ports.len(), 8);
        assert!(ports.iter().all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()));
    }
}
