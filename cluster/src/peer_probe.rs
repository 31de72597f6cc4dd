use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use navarch_host::{Clock, SystemNetwork};
use navarch_proto::peer;

use crate::{
    tls::{PeerTls, TlsError, TlsFiles},
    transport::{Channels, Lane},
};

/// The result of probing a peer address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerProbe {
    /// The probed address.
    pub address: String,
    /// The replica that responded, or the reason why the probe failed.
    pub answer: Result<Answering, String>,
}

/// A replica that responded to a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answering {
    /// The replica's name.
    pub name: String,
    /// The replica's group, or `None` if it has not joined one.
    pub group_id: Option<String>,
}

/// Identifies the replica at each of `addresses` (`HOST:PORT`). The caller need not be a replica.
///
/// # Errors
///
/// Returns an error if the certificate files cannot be loaded.
pub async fn probe_peers(
    addresses: &[String],
    tls: Option<&TlsFiles>,
    clock: &Clock,
    limit: Duration,
) -> Result<Vec<PeerProbe>, TlsError> {
    let tls = tls.map(PeerTls::load).transpose()?.map(Arc::new);
    let channels = Channels::new(SystemNetwork::shared(), tls);
    let probes = addresses.iter().map(|address| async {
        let hello = async {
            let mut client = channels.client(address, Lane::Control)?;
            client.hello(peer::HelloRequest::default()).await
        };
        let answer = match clock.timeout(limit, hello).await {
            Ok(Ok(answer)) => Ok(answering(answer.into_inner())),
            Ok(Err(status)) => Err(crate::tls::describe(&status)),
            Err(_) => Err(format!("no response within {limit:.1?}")),
        };
        PeerProbe { address: address.clone(), answer }
    });
    Ok(join_all(probes).await)
}

fn answering(hello: peer::HelloResponse) -> Answering {
    let group_id = hello.identity.map(|identity| identity.cluster_id);
    Answering { name: hello.name, group_id: group_id.filter(|id| !id.is_empty()) }
}
