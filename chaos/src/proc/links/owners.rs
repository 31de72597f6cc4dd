use std::{
    collections::BTreeMap,
    fs,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    process,
};

use navarch_host::Mutex;

use super::LinkEndpoint;

/// Maps process IDs to their roles in the test, so that a proxy can identify who opened a
/// connection.
#[derive(Debug, Default)]
pub(super) struct ConnectionOwners(Mutex<BTreeMap<u32, LinkEndpoint>>);

impl ConnectionOwners {
    /// Attributes connections opened by process `id` to the endpoint `party`, replacing that
    /// endpoint's previous process.
    pub(super) fn enter(&self, id: u32, party: LinkEndpoint) {
        let mut endpoints = self.0.lock();
        endpoints.retain(|_, known| *known != party);
        endpoints.insert(id, party);
    }

    /// Returns the endpoint that owns the socket with local address `near` and remote address
    /// `far`, or `None` if the socket is already closed.
    pub(super) fn owner(&self, near: SocketAddr, far: SocketAddr) -> Option<LinkEndpoint> {
        let (SocketAddr::V4(near), SocketAddr::V4(far)) = (near, far) else { return None };
        let inode = inode_of(&fs::read_to_string("/proc/net/tcp").ok()?, near, far)?;
        let link = format!("socket:[{inode}]");
        let endpoints = self.0.lock().clone();
        let known = endpoints.into_iter().find(|(id, _)| holds(*id, &link)).map(|(_, party)| party);
        let own = || holds(process::id(), &link).then_some(LinkEndpoint::Clients);
        Some(known.or_else(own).unwrap_or(LinkEndpoint::Unregistered))
    }
}

/// Returns whether process `id` has a file descriptor that points to `link`.
fn holds(id: u32, link: &str) -> bool {
    let Ok(entries) = fs::read_dir(format!("/proc/{id}/fd")) else { return false };
    entries
        .flatten()
        .any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target.as_os_str() == link))
}

/// Returns the inode of the socket with local address `near` and remote address `far` in a
/// `/proc/net/tcp` table.
fn inode_of(table: &str, near: SocketAddrV4, far: SocketAddrV4) -> Option<u64> {
    let (near, far) = (proc_address(near), proc_address(far));
    table.lines().find_map(|line| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        let ours = fields.next()? == near && fields.next()? == far;
        // In `/proc/net/tcp`, the inode follows the state, queues, timer, retransmissions, user and
        // timeout columns.
        let inode: u64 = ours.then(|| fields.nth(6))??.parse().ok()?;
        (inode != 0).then_some(inode)
    })
}

/// Formats an address as `/proc/net/tcp` does: the IP as a native-endian hex number, then the hex
/// port.
fn proc_address(address: SocketAddrV4) -> String {
    let number = u32::from_ne_bytes(Ipv4Addr::octets(address.ip()));
    format!("{number:08X}:{:04X}", address.port())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn proxy_identifies_which_replica_or_client_opened_a_tcp_connection() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let far = listener.local_addr().unwrap();
        let socket = TcpStream::connect(far).unwrap();
        let near = socket.local_addr().unwrap();
        let census = ConnectionOwners::default();
        assert_eq!(census.owner(near, far), Some(LinkEndpoint::Clients));
        census.enter(process::id(), LinkEndpoint::Replica(3));
        census.enter(process::id(), LinkEndpoint::Replica(1));
        assert_eq!(census.owner(near, far), Some(LinkEndpoint::Replica(1)));
        drop(socket);
        assert_eq!(census.owner(near, SocketAddr::from(([127, 0, 0, 1], 1))), None);
    }

    #[test]
    fn socket_inode_is_found_in_proc_net_tcp_by_local_and_remote_address() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n\
            0: 0100007F:4E20 0100007F:9C40 01 00000000:00000000 00:00000000 00000000  1000        0 77 1 0 20 4 30 10 -1\n\
            1: 0100007F:9C40 0100007F:4E20 01 00000000:00000000 00:00000000 00000000  1000        0 78 1 0 20 4 30 10 -1\n";
        let at = |port| SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
        assert_eq!(inode_of(table, at(40_000), at(20_000)), Some(78));
        assert_eq!(inode_of(table, at(20_000), at(40_000)), Some(77));
        assert_eq!(inode_of(table, at(1), at(40_000)), None);
    }
}
