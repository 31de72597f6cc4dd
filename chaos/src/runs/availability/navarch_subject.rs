use std::{collections::BTreeSet, path::Path, time::Duration};

use navarch_client::{
    CallOptions,
    rpc::{GetFleetStatus, TransferLeader},
};
use navarch_proto::api;

use super::{
    elections::{Elections, LOG_LEVEL},
    measured_fault::MeasuredFault,
    subject::{Phases, Subject},
};
use crate::{
    error::ChaosError,
    host::Host,
    load::Stream,
    proc::{
        Group, GroupOptions,
        links::{Effect, LinkEndpoint, Rule, RuleId, both_ways},
    },
    wait::until,
};

/// Timeout for a replica to become ready or a group to elect a leader. Much longer than either
/// normally takes.
const LIMIT: Duration = Duration::from_secs(60);

/// A Navarch group as the system under test.
pub(super) struct NavarchSubject {
    host: Host,
    group: Group,
    elections: Elections,
    /// The network rule that currently isolates a replica, if any.
    cut: Option<RuleId>,
}

impl NavarchSubject {
    /// Starts a group with election logging enabled.
    pub(super) async fn start(host: &Host, mut options: GroupOptions) -> Result<Self, ChaosError> {
        options.environment.push(("RUST_LOG".to_owned(), LOG_LEVEL.to_owned()));
        let group = Group::start(host, options).await?;
        Ok(Self { host: host.clone(), group, elections: Elections::default(), cut: None })
    }

    /// Waits until a replica other than `old` is the leader.
    async fn successor(&self, old: usize) -> Result<(), ChaosError> {
        until(&self.host, "election of another leader", LIMIT, || async {
            let leader = self.group.leader(LIMIT).await.map_err(|error| error.to_string())?;
            if leader == old {
                Err("the old leader is still the leader".to_owned())
            } else {
                Ok(())
            }
        })
        .await
    }

    /// Returns when a controller on the new leader first finished reconciling, in milliseconds
    /// since the Unix epoch. The API reports only each controller's latest run, but some
    /// controllers run so rarely that their latest run is still their first.
    async fn first_reconciliation(&self, since_ms: u64) -> Result<u64, ChaosError> {
        until(
            &self.host,
            "the first controller reconciliation on the new leader",
            LIMIT,
            || async {
                // The leader is looked up on every poll, because a second election can follow the
                // first.
                let leader = self.group.leader(LIMIT).await.map_err(|error| error.to_string())?;
                let client = self.group.client_of(leader);
                let options = CallOptions { stale: true, ..CallOptions::within(LIMIT) };
                let request = api::GetFleetStatusRequest::default();
                let answer = client.call::<GetFleetStatus>(request, &options).await;
                let controllers_status =
                    answer.map_err(|error| error.to_string())?.message.controllers;
                let ended = controllers_status
                    .iter()
                    .filter_map(|report| wall_ms(report.finished_at.as_ref()?));
                let first = ended.filter(|ended| *ended >= since_ms).min();
                first.ok_or_else(|| format!("{} reports", controllers_status.len()))
            },
        )
        .await
    }
}

impl Subject for NavarchSubject {
    const SYSTEM: &'static str = "navarch";

    fn replicas(&self) -> usize {
        self.group.len()
    }

    fn name(&self, index: usize) -> String {
        self.group.name(index).to_owned()
    }

    fn stream(&self, clients: usize) -> Result<Stream, ChaosError> {
        Stream::start(&self.host, &self.group, clients)
    }

    async fn leader(&self) -> Result<usize, ChaosError> {
        self.group.leader(LIMIT).await
    }

    fn skip_reason(&self, _kind: MeasuredFault) -> Option<String> {
        None
    }

    async fn kill(&mut self, index: usize) -> Result<(), ChaosError> {
        self.group.kill(index).await
    }

    fn pause(&mut self, index: usize, paused: bool) -> Result<(), ChaosError> {
        if paused { self.group.pause(index) } else { self.group.resume(index) }
    }

    fn isolate(&mut self, index: usize, cut: bool) -> Result<(), ChaosError> {
        let replicas = self.group.len();
        let links = self.group.links().ok_or_else(|| ChaosError::Tool {
            program: "the network proxies".to_owned(),
            problem: "this group was started without proxies".to_owned(),
        })?;
        if let Some(rule) = self.cut.take() {
            links.remove(rule);
        }
        if cut {
            let rule = Rule { routes: cut_off(index, replicas), effect: Effect::Stall };
            self.cut = Some(links.add(rule).0);
        }
        Ok(())
    }

    async fn transfer(&mut self, _leader: usize) -> Result<(), ChaosError> {
        let request = api::TransferLeaderRequest { to: 0 };
        let client = self.group.client()?;
        let answer = client.call::<TransferLeader>(request, &CallOptions::within(LIMIT)).await;
        answer.map(drop).map_err(ChaosError::call("transfer leadership"))
    }

    async fn terminate(&mut self, index: usize) -> Result<(), ChaosError> {
        self.group.terminate(index).await
    }

    fn start(&mut self, index: usize, program: Option<&Path>) -> Result<(), ChaosError> {
        if let Some(program) = program {
            self.group.run_from(index, program);
        }
        self.group.start_replica(index)
    }

    async fn ready(&mut self, index: usize) -> Result<(), ChaosError> {
        self.group.wait_ready(index, LIMIT).await
    }

    fn mark(&mut self) {
        let logs = (0..self.group.len()).map(|index| self.group.log(index));
        self.elections = Elections::since_now(logs.collect());
    }

    async fn phases(&self, wall_ms: u64, old: usize) -> Result<Phases, ChaosError> {
        self.successor(old).await?;
        let acted_ms = self.first_reconciliation(wall_ms).await?;
        let election = self.elections.first(wall_ms)?;
        let fault_us = i64::try_from(wall_ms).unwrap_or(i64::MAX).saturating_mul(1_000);
        let micros = |us: i64| Duration::from_micros(u64::try_from(us).unwrap_or(0));
        Ok(Phases {
            detect: Some(micros(election.begun_us - fault_us)),
            elect: Some(micros(election.won_us - election.begun_us)),
            first_act: Some(Duration::from_millis(acted_ms - wall_ms)),
        })
    }
}

/// Returns all links between replica `index` and the other replicas, in both directions.
pub(super) fn cut_off(index: usize, replicas: usize) -> BTreeSet<(LinkEndpoint, LinkEndpoint)> {
    let others: Vec<_> =
        (0..replicas).filter(|other| *other != index).map(LinkEndpoint::Replica).collect();
    both_ways(&[LinkEndpoint::Replica(index)], &others)
}

fn wall_ms(at: &prost_types::Timestamp) -> Option<u64> {
    let seconds = u64::try_from(at.seconds).ok()?;
    let millis = u64::try_from(at.nanos).ok()? / 1_000_000;
    Some(seconds * 1_000 + millis)
}
