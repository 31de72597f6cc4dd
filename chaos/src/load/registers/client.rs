use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use navarch_client::{
    CallError, CallOptions,
    rpc::{ApplyFleet, GetPool, ScalePool},
};
use navarch_proto::api;
use tokio::sync::RwLock;
use tokio_util::sync::CancellationToken;

use super::{
    fleet::{Register, RegisterFleet},
    register_clients::RegisterClients,
};
use crate::{
    history::{Operation, Value},
    host::Host,
    load::ClientRecorder,
};

/// Timeout for a write. Much longer than any failover. A write that times out may still take effect
/// later.
const WRITE_LIMIT: Duration = Duration::from_secs(25);
/// Timeout for a read. It is short because the replica may be down.
const READ_LIMIT: Duration = Duration::from_secs(2);
/// Once in this many calls, a register's first client makes a read while the register's other
/// clients wait. The linearizability checker splits the call history at such reads.
const EXCLUSIVE_READ_EVERY: u64 = 200;

/// A client that reads and writes one register sequentially.
pub(super) struct RegisterClient {
    pub(super) host: Host,
    pub(super) clients: RegisterClients,
    pub(super) fleet: RegisterFleet,
    pub(super) register: Register,
    pub(super) recorder: ClientRecorder,
    /// The number of writes to the register by all of its clients.
    pub(super) writes: Arc<AtomicU64>,
    /// A read-write lock that keeps the periodic exclusive read from overlapping other calls.
    /// Ordinary calls take the read lock, and the exclusive read takes the write lock.
    pub(super) calls: Arc<RwLock<()>>,
    /// This client's index among the clients that share its register.
    pub(super) number: usize,
    /// The delay between calls.
    pub(super) pause: Duration,
}

impl RegisterClient {
    /// Alternates one write with two reads from different replicas until `stop` is canceled.
    pub(super) async fn run(self, stop: CancellationToken) {
        for turn in 0_u64.. {
            if stop.is_cancelled() {
                return;
            }
            if self.number == 0 && turn % EXCLUSIVE_READ_EVERY == EXCLUSIVE_READ_EVERY - 1 {
                let _alone = self.calls.write().await;
                self.read(turn).await;
            } else {
                let _shared = self.calls.read().await;
                match turn % 3 {
                    0 => self.write().await,
                    _ => self.read(turn).await,
                }
            }
            self.host.clock.sleep(self.pause).await;
        }
    }

    async fn write(&self) {
        let number = self.writes.fetch_add(1, Ordering::Relaxed) + 1;
        let (key, value) = (self.register.key(), self.register.value(number));
        let call = self.recorder.record_request(Operation::Write { key, value });
        let response = self.set(value).await;
        self.recorder.record_response(call, response.as_ref().map(|index| (None, *index)));
    }

    /// Writes `value` to the register and returns the log index of the response.
    async fn set(&self, value: u64) -> Result<Option<u64>, CallError> {
        let (client, options) = (&self.clients.all, CallOptions::within(WRITE_LIMIT));
        match self.register {
            Register::Target(_) => {
                let request = api::ScalePoolRequest {
                    name: self.register.pool(),
                    nodes: u32::try_from(value).unwrap_or(u32::MAX),
                    hold_ms: None,
                    ..Default::default()
                };
                client
                    .call::<ScalePool>(request, &options)
                    .await
                    .map(|response| response.applied_index)
            }
            Register::Spec => {
                let yaml = self.fleet.yaml(value);
                let request = api::ApplyFleetRequest { yaml, ..Default::default() };
                client
                    .call::<ApplyFleet>(request, &options)
                    .await
                    .map(|response| response.applied_index)
            }
        }
    }

    async fn read(&self, turn: u64) {
        let replicas = self.clients.each.len().max(1);
        let turn = usize::try_from(turn).unwrap_or(0).wrapping_add(self.number);
        let client = self.clients.each.get(turn % replicas).unwrap_or(&self.clients.all);
        let call = self.recorder.record_request(Operation::Read { key: self.register.key() });
        let request = api::GetPoolRequest { name: self.register.pool() };
        let response = client.call::<GetPool>(request, &CallOptions::within(READ_LIMIT)).await;
        let response = response.as_ref().map(|answer| {
            let pool = answer.message.pool.as_ref();
            let value = pool.map(|pool| match self.register {
                Register::Target(_) => u64::from(pool.target),
                Register::Spec => u64::from(pool.max_nodes),
            });
            (Some(Value::Register(value)), answer.applied_index)
        });
        self.recorder.record_response(call, response);
    }
}
