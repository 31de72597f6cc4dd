use std::sync::Arc;

use tokio::{net::TcpStream, sync::watch};

use super::{
    LinkEndpoint,
    owners::ConnectionOwners,
    pump::Pump,
    rule::{ActiveRule, LinkState},
};
use crate::host::Host;

/// The state shared by all connections to one proxy port.
pub(super) struct ProxyPort {
    pub(super) host: Host,
    pub(super) census: Arc<ConnectionOwners>,
    pub(super) rules: watch::Receiver<Vec<ActiveRule>>,
    /// The endpoint behind this proxy port.
    pub(super) callee: LinkEndpoint,
    /// The address to forward to, as `host:port`.
    pub(super) target: String,
}

/// A fault that terminates a proxied connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionFault {
    Reset,
    HalfOpen,
}

impl ProxyPort {
    /// Forwards one connection until it closes.
    pub(super) async fn carry(self: Arc<Self>, mut near: TcpStream) {
        let ends = near.peer_addr().and_then(|caller| Ok((caller, near.local_addr()?)));
        let (Ok((caller, own)), port) = (ends, Arc::clone(&self)) else { return };
        // Finding the process that owns the socket is slow when there are many sockets, so it runs
        // on its own thread to avoid delaying other connections.
        let search = self.host.spawner.on_thread("owner", move || port.census.owner(caller, own));
        let Ok(search) = search else { return };
        let owner = search.await.ok().flatten();
        // The caller has already closed the connection, so there is nothing to forward.
        let Some(caller) = owner else { return };
        // While a fault resets this link's connections or leaves them half-open, new connections
        // are reset immediately.
        if self.fault(caller).is_some() {
            return self.reset(caller, near, None);
        }
        let Ok(mut far) = TcpStream::connect(&self.target).await else { return };
        for socket in [&near, &far] {
            // Nagle's algorithm would add delays that look like latency of the system under test.
            let _ = socket.set_nodelay(true);
        }
        let fault = {
            let (near_read, near_write) = near.split();
            let (far_read, far_write) = far.split();
            let there = self.pump(caller, self.callee).run(near_read, far_write);
            let back = self.pump(self.callee, caller).run(far_read, near_write);
            tokio::select! {
                // The proxy copies data in both directions. One direction may finish before the
                // other, but an error in either closes both.
                ended = async { futures::try_join!(there, back) } => {
                    drop(ended);
                    None
                }
                fault = self.next_fault(caller) => Some(fault),
            }
        };
        match fault {
            None => {}
            Some(ConnectionFault::Reset) => self.reset(caller, near, Some(far)),
            Some(ConnectionFault::HalfOpen) => {
                self.record_hit(caller);
                drop(far);
                let mut rules = self.rules.clone();
                // The caller's socket stays open but receives nothing until the half-open fault
                // ends.
                while self.fault(caller) == Some(ConnectionFault::HalfOpen)
                    && rules.changed().await.is_ok()
                {}
            }
        }
    }

    fn pump(&self, from: LinkEndpoint, to: LinkEndpoint) -> Pump {
        let is_from_caller = to == self.callee;
        Pump { clock: self.host.clock.clone(), from, to, is_from_caller, rules: self.rules.clone() }
    }

    /// Returns the fault that currently applies to connections from `caller`, if any.
    fn fault(&self, caller: LinkEndpoint) -> Option<ConnectionFault> {
        let rules = self.rules.borrow();
        let link_states = self.link_states(&rules, caller);
        if link_states.iter().any(|link_state| link_state.reset) {
            return Some(ConnectionFault::Reset);
        }
        link_states
            .iter()
            .any(|link_state| link_state.half_open)
            .then_some(ConnectionFault::HalfOpen)
    }

    async fn next_fault(&self, caller: LinkEndpoint) -> ConnectionFault {
        let mut rules = self.rules.clone();
        loop {
            rules.mark_unchanged();
            if let Some(fault) = self.fault(caller) {
                return fault;
            }
            if rules.changed().await.is_err() {
                return ConnectionFault::Reset;
            }
        }
    }

    fn reset(&self, caller: LinkEndpoint, near: TcpStream, far: Option<TcpStream>) {
        self.record_hit(caller);
        for socket in [Some(near), far].into_iter().flatten() {
            // A zero linger time makes the kernel send RST instead of FIN.
            let _ = socket.set_zero_linger();
        }
    }

    fn record_hit(&self, caller: LinkEndpoint) {
        self.link_states(&self.rules.borrow(), caller).iter().for_each(LinkState::record_hit);
    }

    fn link_states(&self, rules: &[ActiveRule], caller: LinkEndpoint) -> [LinkState; 2] {
        [LinkState::of(rules, caller, self.callee), LinkState::of(rules, self.callee, caller)]
    }
}
