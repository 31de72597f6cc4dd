use std::{sync::Arc, time::Duration};

use navarch_client::{
    CallOptions, Client,
    rpc::{IssueCommand, ListInstances, ScalePool},
};
use navarch_host::{Mutex, SharedRng};
use navarch_proto::api;
use tokio_util::sync::CancellationToken;

use super::{Machines, setup::POOL};
use crate::{history::Operation, host::Host, load::ClientRecorder};

/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(20);

/// How long a manually set pool size overrides the autoscaler.
const HOLD_MS: u64 = 3_600_000;

/// The node ID and command ID of each acknowledged command.
pub(super) type Issued = Arc<Mutex<Vec<(String, String)>>>;

/// A workload that alternately scales a pool up and down and issues diagnostic commands to its
/// running instances.
pub(super) struct ScalingLoad {
    pub(super) host: Host,
    pub(super) client: Client,
    pub(super) recorder: ClientRecorder,
    pub(super) rng: SharedRng,
    pub(super) machines: Machines,
    pub(super) issued: Issued,
}

impl ScalingLoad {
    /// Runs the workload until `stop` is canceled.
    pub(super) async fn run(self, stop: CancellationToken) {
        let Machines { least, most, change_every } = self.machines;
        // The pool's target size alternates between the upper and lower half of its allowed range,
        // so that instances are constantly launched and terminated.
        let middle = least + (most - least) / 2;
        let mut halves = [(middle + 1, most), (least, middle)].into_iter().cycle();
        while !stop.is_cancelled() {
            let (low, high) = halves.next().unwrap_or((least, most));
            let span = usize::try_from(high - low).unwrap_or(0);
            let more = u32::try_from(self.rng.below(span + 1)).unwrap_or(0);
            self.set_target(low + more).await;
            for _ in 0..2 {
                self.host.clock.sleep(change_every / 3).await;
                self.issue_diagnostic().await;
            }
            self.host.clock.sleep(change_every / 3).await;
        }
    }

    async fn set_target(&self, nodes: u32) {
        let key = format!("target of {POOL}");
        let call = self.recorder.record_request(Operation::Write { key, value: u64::from(nodes) });
        let request = api::ScalePoolRequest {
            name: POOL.to_owned(),
            nodes,
            hold_ms: Some(HOLD_MS),
            ..Default::default()
        };
        let answer = self.client.call::<ScalePool>(request, &CallOptions::within(LIMIT)).await;
        match &answer {
            Ok(answer) => self.recorder.record_response(call, Ok((None, answer.applied_index))),
            Err(error) => self.recorder.record_response(call, Err(error)),
        }
    }

    /// Issues a diagnostic command to a random running instance. Errors are ignored because the
    /// instance may have just been terminated.
    async fn issue_diagnostic(&self) {
        let state = api::InstanceState::Running.into();
        let request =
            api::ListInstancesRequest { state, pool_name: POOL.to_owned(), ..Default::default() };
        let options = CallOptions::within(LIMIT);
        let Ok(answer) = self.client.call::<ListInstances>(request, &options).await else { return };
        let running = answer.message.instances;
        let Some(one) = running.get(self.rng.below(running.len())) else { return };
        let request = api::IssueCommandRequest {
            node_id: one.node_id.clone(),
            command_type: api::NodeCommandType::RunDiagnostic.into(),
            ..Default::default()
        };
        if let Ok(answer) = self.client.call::<IssueCommand>(request, &options).await {
            let mut issued = self.issued.lock();
            issued.push((one.node_id.clone(), answer.message.command_id));
        }
    }
}
