//! Connects to whichever address of a name answers first. Source: RFC 8305, sections 4 and 5.

use std::{
    io,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use rand::seq::SliceRandom as _;

use crate::Clock;

/// How long an attempt runs alone. The RFC recommends 250 ms, and at least 100 ms. With this value,
/// five dead addresses fit into a connection's timeout of one second.
const ATTEMPT_DELAY: Duration = Duration::from_millis(150);

/// Sorts the addresses for [`connect`]. The families alternate, beginning with the one that the
/// resolver prefers. Each is in random order, so that clients spread over the servers. The `avoided`
/// addresses come last, in their own order.
pub(crate) fn sort(addresses: &mut Vec<SocketAddr>, avoided: &[IpAddr]) {
    let prefers_ipv6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    addresses.sort_unstable();
    addresses.dedup();
    addresses.shuffle(&mut rand::rng());
    let mut counts = [0_usize; 2];
    addresses.sort_by_cached_key(|address| {
        let family = usize::from(address.is_ipv6() != prefers_ipv6);
        counts[family] += 1;
        (avoided.iter().position(|ip| *ip == address.ip()), counts[family], family)
    });
}

/// Starts an attempt for each address in turn, when the previous one fails or takes too long.
pub(crate) async fn connect<T, F: Future<Output = io::Result<T>>>(
    clock: &Clock,
    addresses: Vec<SocketAddr>,
    attempt: impl Fn(SocketAddr) -> F,
) -> io::Result<T> {
    let (mut waiting, mut running) = (addresses.into_iter(), FuturesUnordered::new());
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    loop {
        running.extend(waiting.next().map(&attempt));
        let ended = match waiting.len() {
            0 => Ok(running.next().await),
            _ => clock.timeout(ATTEMPT_DELAY, running.next()).await,
        };
        match ended {
            Ok(Some(Ok(connection))) => return Ok(connection),
            // A refusal says more than the lack of a route for the other family.
            Ok(Some(Err(error))) if failure.kind() != io::ErrorKind::ConnectionRefused => {
                failure = error;
            }
            Ok(None) => return Err(failure),
            Ok(Some(Err(_))) | Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, future::pending, pin::pin, sync::Arc};

    use futures::FutureExt as _;

    use super::*;
    use crate::FakeClock;

    fn addresses(hosts: &[&str]) -> Vec<SocketAddr> {
        hosts.iter().map(|host| SocketAddr::new(host.parse().unwrap(), 1)).collect()
    }

    #[test]
    fn families_alternate_clients_spread_and_avoided_addresses_come_last() {
        let all = addresses(&["fd00::1", "fd00::2", "10.0.0.1", "10.0.0.2", "10.0.0.2"]);
        let mut firsts = BTreeSet::new();
        for _ in 0..200 {
            let mut sorted = all.clone();
            sort(&mut sorted, &[]);
            let families: Vec<_> = sorted.iter().map(SocketAddr::is_ipv6).collect();
            assert_eq!(families, [true, false, true, false]);
            firsts.insert(sorted[0]);
            sort(&mut sorted, &[all[2].ip(), all[0].ip()]);
            assert_eq!(sorted[2..], [all[2], all[0]]);
        }
        assert_eq!(firsts.len(), 2);
    }

    #[tokio::test]
    async fn dead_address_delays_the_next_one_briefly_and_a_refusal_does_not() {
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let attempt = async |address: SocketAddr| match address.to_string().as_str() {
            "10.0.0.1:1" => pending().await,
            "10.0.0.2:1" => Err(io::ErrorKind::ConnectionRefused.into()),
            "10.0.0.3:1" => Ok(address),
            _ => Err(io::ErrorKind::NetworkUnreachable.into()),
        };
        let all = addresses(&["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
        let mut connecting = pin!(connect(&clock, all.clone(), attempt));
        assert!((&mut connecting).now_or_never().is_none());
        fake.advance(ATTEMPT_DELAY).await;
        assert_eq!(connecting.now_or_never().unwrap().unwrap(), all[2]);
        let failed = connect(&clock, addresses(&["10.0.0.2", "fd00::1"]), attempt).await;
        assert_eq!(failed.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
    }
}
