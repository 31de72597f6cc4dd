use std::{
    net::{Ipv4Addr, TcpListener},
    os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixDatagram},
    },
};

/// Returns a loopback port for a server that a test starts as a separate process.
///
/// The port is below the kernel's ephemeral range, so that no outgoing connection takes it before
/// the server listens. An abstract Unix socket that is named after the port keeps other tests from
/// choosing it until this process exits.
///
/// # Panics
///
/// Panics if no port is free.
#[allow(clippy::expect_used, reason = "a test fails by panicking")]
pub fn free_port() -> u16 {
    let reserve = |port: &u16| {
        let name = SocketAddr::from_abstract_name(format!("navarch-test-port-{port}"))?;
        let reservation = UnixDatagram::bind_addr(&name)?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, *port))?;
        std::mem::forget(reservation);
        std::io::Result::Ok(())
    };
    let mut candidates = (0..1_000).map(|_| rand::random_range(11_000..18_000));
    candidates.find(|port| reserve(port).is_ok()).expect("no port from 11000 to 17999 is free")
}
