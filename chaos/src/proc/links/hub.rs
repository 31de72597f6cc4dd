use std::{
    net::{Ipv4Addr, TcpListener as StdListener},
    sync::Arc,
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use navarch_host::TaskHandle;
use tokio::{net::TcpListener, sync::watch};

use super::{
    Effect, LinkEndpoint, Rule, RuleHits, RuleId, connection::ProxyPort, owners::ConnectionOwners,
    rule::ActiveRule,
};
use crate::{error::ChaosError, host::Host};

/// A group's proxies and active network rules. The proxies stop on drop.
pub struct Links {
    host: Host,
    census: Arc<ConnectionOwners>,
    rules: watch::Sender<Vec<ActiveRule>>,
    next: u64,
    tasks: Vec<TaskHandle>,
}

impl Links {
    /// Creates a network without proxies or rules.
    pub fn new(host: &Host) -> Self {
        Self {
            host: host.clone(),
            census: Arc::default(),
            rules: watch::Sender::new(Vec::new()),
            next: 1,
            tasks: Vec::new(),
        }
    }

    /// Starts a proxy on loopback `port` that forwards to `callee` at `target` (`host:port`).
    ///
    /// # Errors
    ///
    /// Fails if the port is in use.
    pub fn open(
        &mut self,
        port: u16,
        callee: LinkEndpoint,
        target: &str,
    ) -> Result<(), ChaosError> {
        let listen = || {
            let listener = StdListener::bind((Ipv4Addr::LOCALHOST, port))?;
            listener.set_nonblocking(true)?;
            TcpListener::from_std(listener)
        };
        let listener =
            listen().map_err(ChaosError::system(format!("bind the proxy port for {callee}")))?;
        let port = Arc::new(ProxyPort {
            host: self.host.clone(),
            census: Arc::clone(&self.census),
            rules: self.rules.subscribe(),
            callee,
            target: target.to_owned(),
        });
        self.tasks.push(self.host.spawner.spawn("link", serve(listener, port)));
        Ok(())
    }

    /// Attributes connections opened by process `id` to the endpoint `party`, so that the
    /// endpoint's fault rules apply to them.
    pub fn enter(&self, id: u32, party: LinkEndpoint) {
        self.census.enter(id, party);
    }

    /// Activates a network fault rule. Returns its ID and a counter of the traffic that it affects.
    pub fn add(&mut self, rule: Rule) -> (RuleId, RuleHits) {
        let (id, hits) = (RuleId(self.next), RuleHits::default());
        self.next += 1;
        let active = ActiveRule { id, rule, hits: hits.clone() };
        self.rules.send_modify(|rules| rules.push(active));
        (id, hits)
    }

    /// Removes a rule.
    pub fn remove(&self, id: RuleId) {
        self.rules.send_modify(|rules| rules.retain(|rule| rule.id != id));
    }

    /// Removes all rules.
    pub fn clear(&self) {
        self.rules.send_modify(Vec::clear);
    }

    /// Returns the effects of the active rules.
    pub fn effects(&self) -> Vec<Effect> {
        self.rules.borrow().iter().map(|rule| rule.rule.effect).collect()
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.tasks.iter().for_each(TaskHandle::abort);
    }
}

async fn serve(listener: TcpListener, port: Arc<ProxyPort>) {
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => {
                if let Ok((socket, _)) = accepted {
                    connections.push(Arc::clone(&port).carry(socket));
                }
            }
            Some(()) = connections.next() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpStream,
    };

    use super::*;
    use crate::proc::{free_ports, links::between};

    /// Spawns a server that responds to each byte with that byte plus one.
    fn echo(host: &Host, listener: TcpListener) -> TaskHandle {
        host.spawner.spawn("echo", async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut byte = [0];
                while let Ok(1) = socket.read(&mut byte).await {
                    byte[0] += 1;
                    if socket.write_all(&byte).await.is_err() {
                        break;
                    }
                }
            }
        })
    }

    async fn linked(host: &Host) -> (Links, TcpStream, TaskHandle) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let target = listener.local_addr().unwrap().to_string();
        let echo = echo(host, listener);
        let port = free_ports(1).unwrap()[0];
        let mut links = Links::new(host);
        links.open(port, LinkEndpoint::Replica(0), &target).unwrap();
        let client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.unwrap();
        (links, client, echo)
    }

    async fn round_trip(host: &Host, client: &mut TcpStream, limit: Duration) -> Option<u8> {
        let exchange = async {
            client.write_all(&[7]).await.ok()?;
            let mut byte = [0];
            (client.read(&mut byte).await.ok()? == 1).then_some(byte[0])
        };
        host.clock.timeout(limit, exchange).await.ok().flatten()
    }

    const SHORT: Duration = Duration::from_millis(150);
    const LONG: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn proxy_stall_fault_blocks_traffic_in_one_direction_until_the_fault_is_removed() {
        let host = Host::system();
        let (mut links, mut client, echo) = linked(&host).await;
        assert_eq!(round_trip(&host, &mut client, LONG).await, Some(8));
        let back = between(&[LinkEndpoint::Replica(0)], &[LinkEndpoint::Clients]);
        let (id, hits) = links.add(Rule { routes: back, effect: Effect::Stall });
        let elsewhere = between(&[LinkEndpoint::Replica(1)], &[LinkEndpoint::Clients]);
        let (_, unused_hits) = links.add(Rule { routes: elsewhere, effect: Effect::Stall });
        assert_eq!(round_trip(&host, &mut client, SHORT).await, None);
        assert!(hits.count() > 0 && unused_hits.count() == 0);
        links.remove(id);
        let mut held = [0];
        let read = host.clock.timeout(LONG, client.read_exact(&mut held)).await;
        assert_eq!(
            (read.unwrap().unwrap(), held),
            (1, [8]),
            "stalled data is delivered after the rule is removed"
        );
        assert_eq!(round_trip(&host, &mut client, LONG).await, Some(8));
        echo.abort();
    }

    #[tokio::test]
    async fn delay_rule_slows_proxied_traffic() {
        let host = Host::system();
        let (mut links, mut client, echo) = linked(&host).await;
        let there = between(&[LinkEndpoint::Clients], &[LinkEndpoint::Replica(0)]);
        links.add(Rule { routes: there, effect: Effect::Delay(SHORT) });
        let begun = host.clock.now();
        assert_eq!(round_trip(&host, &mut client, LONG).await, Some(8));
        assert!(host.clock.now().since(begun) >= SHORT);
        echo.abort();
    }

    #[tokio::test]
    async fn half_open_rule_drops_traffic_silently_and_reset_rule_closes_the_connection() {
        let host = Host::system();
        let (mut links, mut client, echo) = linked(&host).await;
        assert_eq!(round_trip(&host, &mut client, LONG).await, Some(8));
        let there = between(&[LinkEndpoint::Clients], &[LinkEndpoint::Replica(0)]);
        let rule = Rule { routes: there, effect: Effect::HalfOpen };
        let (id, hits) = links.add(rule.clone());
        assert_eq!(round_trip(&host, &mut client, SHORT).await, None);
        assert_eq!(hits.count(), 1);
        let mut byte = [0];
        let received = host.clock.timeout(SHORT, client.read(&mut byte)).await;
        assert!(received.is_err(), "a half-open connection must deliver nothing");
        links.remove(id);
        let (_, hits) = links.add(Rule { effect: Effect::Reset, ..rule });
        let ended = host.clock.timeout(LONG, client.read(&mut byte)).await.unwrap();
        assert!(!matches!(ended, Ok(1..)), "{ended:?}");
        drop(hits);
        echo.abort();
    }
}
