use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use navarch_client::{
    CallOptions, Client,
    rpc::{ChangeLevel, ListPools},
};
use navarch_fleet::HIGHEST_LEVEL;
use navarch_host::SharedRng;
use navarch_proto::api;
use tokio::sync::watch;

use super::{
    churn::Churn,
    cloud::CloudModel,
    dismissal::{Dismissal, Seen},
    network::address_of,
    recovery_phase::RecoveryPhase,
    replica::{MAXIMA, PORT},
    trace::Trace,
};
use crate::{
    error::ChaosError,
    evidence::{Evidence, group},
    host::Host,
    invariants::{self, Invariant},
    load::{Follower, Workload, WorkloadOptions, conclude},
    members::Members,
    operator::Operator,
    record::InvariantRecord,
    wait::until,
};

/// How long a new group may take to serve.
const FORM_LIMIT: Duration = Duration::from_secs(30);
/// Between two times that the next level is asked for.
const RAISE_EVERY: Duration = Duration::from_secs(4);
/// How long clients go on after all is healed.
const AFTERMATH: Duration = Duration::from_secs(3);
/// Limit of one call.
const LIMIT: Duration = Duration::from_secs(10);

/// What must hold of the fleet, beside what must hold of what clients write.
const OF_THE_FLEET: [&dyn Invariant; 9] = [
    &invariants::BoughtOnce,
    &invariants::IntentFirst,
    &invariants::LaunchesPaused,
    &invariants::NoMassReplacement,
    &invariants::NothingLeaks,
    &invariants::OneSessionActs,
    &invariants::OrderedWithinTarget,
    &invariants::TerminateReason,
    &invariants::WithinMaximum,
];

/// What a run came to.
#[derive(Clone, Debug, Default)]
pub(super) struct Judgement {
    pub(super) writes: u64,
    pub(super) reads: u64,
    pub(super) machines: usize,
    pub(super) invariants: Vec<InvariantRecord>,
    /// What must not be.
    pub(super) violations: Vec<String>,
}

/// Clients and judge of one run; on a host of their own.
pub(super) struct Judge {
    pub(super) host: Host,
    /// A client of each replica alone.
    pub(super) replicas: Vec<(String, Client)>,
    pub(super) market: CloudModel,
    pub(super) chance: SharedRng,
    pub(super) trace: Trace,
    /// Turns true once all is healed.
    pub(super) healed: watch::Receiver<bool>,
}

impl Judge {
    /// Loads the group until all is healed, and then judges it.
    pub(super) async fn run(self) -> Result<Judgement, ChaosError> {
        let client = self.client()?;
        until(&self.host, "the first answer", FORM_LIMIT, || async {
            let asked = client.call::<ListPools>(api::ListPoolsRequest {}, &options()).await;
            asked.map(drop).map_err(|error| error.to_string())
        })
        .await?;
        self.trace.tell(format_args!("the group serves"));
        let load = WorkloadOptions {
            writers: 3,
            write_pause: Duration::from_millis(250),
            // The fleet loses nodes that do not beat one by one, and those of pools would wait for their turn.
            new_nodes: 0,
            read_pause: Duration::from_millis(150),
        };
        let follower = Follower::start(&self.host, client.clone(), 0);
        let workload = Workload::start(&self.host, &self, load)?;
        let unrest = Churn {
            operator: Operator::new(client.clone()),
            market: self.market.clone(),
            clock: self.host.clock.clone(),
            chance: self.chance.clone(),
        };
        let seen = Mutex::default();
        let dismissal = Dismissal { judge: &self, client: &client, seen: &seen };
        let mut healed = self.healed.clone();
        tokio::select! {
            // The sender lives as long as the simulation.
            _ = healed.wait_for(|healed| *healed) => {}
            () = unrest.run() => {}
            () = self.raise_levels(&client) => {}
            () = dismissal.run() => {}
        }
        until(&self.host, "the highest level", FORM_LIMIT, || self.raise_level(&client)).await?;
        self.host.clock.sleep(AFTERMATH).await;
        let history = workload.stop().await;
        self.trace.tell(format_args!("clients have stopped"));
        let (host, market, trace) = (&self.host, &self.market, &self.trace);
        let operator = Operator::new(client.clone());
        let settled = RecoveryPhase { host, operator, market, trace }.settle().await;
        let checked = conclude(&self.host, &self, &history, follower).await?;
        self.trace.tell(format_args!("state {} at {}", checked.state_hash, checked.applied_index));
        let evidence = self.evidence(&client).await?;
        for event in evidence.journal() {
            self.trace.note(format_args!("{event:?}"));
        }
        let counts = history.counts();
        let mut of_the_fleet = invariants::judge(&OF_THE_FLEET, &evidence);
        let seen: Seen = seen.into_inner().unwrap_or_else(PoisonError::into_inner);
        of_the_fleet.push(seen.into_record());
        let mut violations = checked.beside(&history);
        // What clients saw is always there to be judged; of the fleet a run may have nothing to show.
        violations.extend(invariants::unmet(&checked.invariants));
        violations.extend(invariants::complaints(&of_the_fleet));
        violations.extend(settled.err().map(|error| error.to_string()));
        Ok(Judgement {
            writes: counts.writes,
            reads: counts.reads,
            machines: evidence.ledger.as_ref().map_or(0, Vec::len),
            invariants: [checked.invariants, of_the_fleet].concat(),
            violations,
        })
    }

    /// Asks for the next level again and again, in the middle of faults; it is refused until all replicas know it.
    async fn raise_levels(&self, client: &Client) {
        loop {
            self.host.clock.sleep(RAISE_EVERY).await;
            // What stands in the way will go.
            let _ = self.raise_level(client).await;
        }
    }

    async fn raise_level(&self, client: &Client) -> Result<(), String> {
        let change = api::LevelChange::Raise.into();
        let request = api::ChangeLevelRequest { change, ..Default::default() };
        let answer = client.call::<ChangeLevel>(request, &options()).await;
        match answer.map_err(|error| error.to_string())?.message.level {
            HIGHEST_LEVEL => Ok(()),
            level => Err(format!("the group is at level {level}")),
        }
    }

    async fn evidence(&self, client: &Client) -> Result<Evidence, ChaosError> {
        Ok(Evidence {
            journals: group::journals(self).await?,
            ledger: Some(self.market.ledger()),
            machines: Some(self.market.live().into_keys().collect()),
            instances: Some(group::instances(client).await?),
            pools: Some(group::pools(client).await?),
            maxima: MAXIMA.map(|(pool, most)| (pool.to_owned(), most)).into(),
            ..Evidence::default()
        })
    }
}

/// Where clients reach replica `index`.
pub(super) fn address(index: usize) -> String {
    format!("{}:{PORT}", address_of(index))
}

impl Members for Judge {
    fn count(&self) -> usize {
        self.replicas.len()
    }

    fn name(&self, index: usize) -> &str {
        &self.replicas[index].0
    }

    fn client_of(&self, index: usize) -> Client {
        self.replicas[index].1.clone()
    }

    fn client(&self) -> Result<Client, ChaosError> {
        let addresses: Vec<_> = (0..self.count()).map(address).collect();
        self.host.client(&addresses)
    }
}

fn options() -> CallOptions {
    CallOptions::within(LIMIT)
}
