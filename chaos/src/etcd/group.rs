use std::{fs, io, path::Path, time::Duration};

use futures::future::join_all;
use http::uri::PathAndQuery;
use hyper_util::rt::TokioIo;
use navarch_host::Unvectored;
use tokio::net::TcpStream;
use tonic::{
    Request,
    client::Grpc,
    transport::{Channel, Endpoint},
};
use tonic_prost::ProstCodec;

use super::messages::{StatusRequest, StatusResponse};
use crate::{
    error::ChaosError,
    host::Host,
    proc::{
        Process, free_ports,
        links::{LinkEndpoint, Links},
    },
    wait::until,
};

const STATUS: &str = "/etcdserverpb.Maintenance/Status";

/// Timeout for a new etcd cluster to elect a leader.
const START_LIMIT: Duration = Duration::from_secs(60);

/// Timeout for a status request to one replica.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// A cluster of etcd processes, which are killed on drop.
pub struct EtcdGroup {
    pub(super) host: Host,
    /// The client address of each replica, as `host:port`.
    pub(super) addresses: Vec<String>,
    pub(super) processes: Vec<Process>,
    pub(super) links: Option<Links>,
}

/// An etcd member's name, listen addresses and advertised peer address.
struct MemberAddresses {
    name: String,
    client: String,
    peer: String,
    reach: String,
}

impl MemberAddresses {
    fn arguments(&self, directory: &Path, initial: &str) -> Vec<String> {
        let Self { name, client, peer, reach } = self;
        let data_dir = directory.join(name).display().to_string();
        let url = |address: &str| format!("http://{address}");
        let arguments = [
            ("--name", name.clone()),
            ("--data-dir", data_dir),
            ("--listen-client-urls", url(client)),
            ("--advertise-client-urls", url(client)),
            ("--listen-peer-urls", url(peer)),
            ("--initial-advertise-peer-urls", url(reach)),
            ("--initial-cluster", initial.to_owned()),
        ];
        arguments.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value]).collect()
    }
}

impl EtcdGroup {
    /// Starts `replicas` etcd processes with default settings and data in `directory`, and waits
    /// for a leader. If `linked` is set, peer traffic passes through proxies that can block each
    /// direction of each link.
    ///
    /// # Errors
    ///
    /// Fails if the cluster does not start.
    pub async fn start(
        host: &Host,
        program: &Path,
        directory: &Path,
        replicas: usize,
        linked: bool,
    ) -> Result<Self, ChaosError> {
        let ports = free_ports(3 * replicas).map_err(ChaosError::system("find free ports"))?;
        let mut links = linked.then(|| Links::new(host));
        let member = |at: usize| MemberAddresses {
            name: format!("e{at}"),
            client: local(ports[at]),
            peer: local(ports[replicas + at]),
            reach: local(ports[if linked { 2 * replicas } else { replicas } + at]),
        };
        let members: Vec<_> = (0..replicas).map(member).collect();
        if let Some(links) = &mut links {
            for (at, member) in members.iter().enumerate() {
                links.open(ports[2 * replicas + at], LinkEndpoint::Replica(at), &member.peer)?;
            }
        }
        let initial =
            members.iter().map(|member| format!("{}=http://{}", member.name, member.reach));
        let initial = initial.collect::<Vec<_>>().join(",");
        let mut group =
            Self { host: host.clone(), addresses: Vec::new(), processes: Vec::new(), links };
        fs::create_dir_all(directory)
            .map_err(ChaosError::system("create the etcd data directory"))?;
        for (at, member) in members.into_iter().enumerate() {
            let log = directory.join(format!("{}.log", member.name));
            let arguments = member.arguments(directory, &initial);
            group.processes.push(Process::new(&member.name, program, arguments, log));
            group.addresses.push(member.client);
            group.start_replica(at)?;
        }
        group.leader().await?;
        Ok(group)
    }

    /// Returns the proxies between the replicas, if the cluster was started with them.
    pub fn links(&mut self) -> Option<&mut Links> {
        self.links.as_mut()
    }

    /// Returns the leader's address (`host:port`) and the etcd version.
    ///
    /// # Errors
    ///
    /// Fails if no leader is elected or a process has exited.
    pub async fn leader(&mut self) -> Result<(String, String), ChaosError> {
        self.processes.iter_mut().try_for_each(Process::check_running)?;
        let (index, status) = self.leading().await?;
        Ok((self.addresses[index].clone(), status.version))
    }

    /// Waits for a leader and returns its index and status. If several replicas claim leadership,
    /// the highest term wins.
    pub(super) async fn leading(&self) -> Result<(usize, StatusResponse), ChaosError> {
        until(&self.host, "etcd leader election", START_LIMIT, || async {
            let (mut last, mut found) = (String::new(), None::<(usize, StatusResponse)>);
            for (index, answer) in self.statuses().await {
                match answer {
                    Ok(status) if leads(&status) => {
                        if found
                            .as_ref()
                            .is_none_or(|(_, other)| status.raft_term > other.raft_term)
                        {
                            found = Some((index, status));
                        }
                    }
                    Ok(status) => last = format!("{index} follows {:x}", status.leader),
                    Err(error) => last = format!("{index}: {error}"),
                }
            }
            found.ok_or(last)
        })
        .await
    }

    /// Returns the status of each running replica, in index order.
    async fn statuses(&self) -> Vec<(usize, Result<StatusResponse, String>)> {
        let running =
            (0..self.addresses.len()).filter(|&index| self.processes[index].id().is_some());
        let requests = running.map(|index| async move { (index, self.status(index).await) });
        join_all(requests).await
    }

    /// Returns the status of replica `index`.
    pub(super) async fn status(&self, index: usize) -> Result<StatusResponse, String> {
        let response =
            self.host.clock.timeout(STATUS_TIMEOUT, status(&self.addresses[index])).await;
        response.unwrap_or_else(|_| Err(format!("no response within {STATUS_TIMEOUT:?}")))
    }
}

/// Returns whether the replica that sent `status` is the leader.
fn leads(status: &StatusResponse) -> bool {
    let own = status.header.as_ref().map_or(0, |header| header.member_id);
    status.leader != 0 && status.leader == own
}

/// Connects to `address`, given as `host:port`.
pub(super) async fn connect(address: &str) -> Result<Channel, String> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"));
    let endpoint = endpoint.map_err(|error| error.to_string())?;
    let address = address.to_owned();
    // Socket writes are batched as in the Navarch client, so that the comparison measures only the
    // servers.
    let connector = tower::service_fn(move |_| {
        let connecting = TcpStream::connect(address.clone());
        async move {
            let stream = connecting.await?;
            stream.set_nodelay(true)?;
            io::Result::Ok(TokioIo::new(Unvectored(stream)))
        }
    });
    endpoint.connect_with_connector(connector).await.map_err(|error| error.to_string())
}

async fn status(address: &str) -> Result<StatusResponse, String> {
    let mut grpc = Grpc::new(connect(address).await?);
    grpc.ready().await.map_err(|error| error.to_string())?;
    let codec = ProstCodec::<StatusRequest, StatusResponse>::default();
    let path = PathAndQuery::from_static(STATUS);
    let answer = grpc.unary(Request::new(StatusRequest {}), path, codec).await;
    Ok(answer.map_err(|status| status.to_string())?.into_inner())
}

fn local(port: u16) -> String {
    format!("127.0.0.1:{port}")
}
