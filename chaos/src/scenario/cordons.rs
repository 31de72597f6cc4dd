//! The invariant `xid-cordons`: during and after a fault, an XID still leads to a cordon within a
//! bound. Only a running controller calls the webhook, so a group that merely accepts writes fails.

use std::{collections::BTreeSet, future::ready, sync::Arc, time::Duration};

use axum::{Json, Router, routing::post};
use navarch_client::{
    CallOptions,
    rpc::{RegisterNode, TransferLeader},
};
use navarch_host::Mutex;
use navarch_proto::api::{RegisterNodeRequest, TransferLeaderRequest};
use serde::Deserialize;
use tokio::net::TcpListener;

use crate::{
    checkers::Findings,
    error::ChaosError,
    faults::TestCluster,
    host::Host,
    node_calls::{XID_REBOOT, call, report_health, xid},
    record::InvariantRecord,
    wait::until,
};

/// How long a cordon may take from the node's registration. That includes an election.
const CORDON_LIMIT: Duration = Duration::from_secs(20);
/// How long a replica has to return, and to accept leadership.
const RETURN_LIMIT: Duration = Duration::from_secs(10);

/// A workload system that records its cordons, and the results of the checks.
pub(super) struct Cordons {
    /// The line of the configuration's `server` section that names the webhook.
    pub(super) notifier: String,
    cordoned: Arc<Mutex<BTreeSet<String>>>,
    probes: usize,
    findings: Findings,
}

#[derive(Deserialize)]
struct Notice {
    node_id: String,
}

impl Cordons {
    /// Starts the webhook on a free port.
    pub(super) async fn listen(host: &Host) -> Result<Self, ChaosError> {
        let listener = TcpListener::bind("127.0.0.1:0").await;
        let listener = listener.map_err(ChaosError::system("bind the webhook port"))?;
        let address =
            listener.local_addr().map_err(ChaosError::system("get the webhook address"))?;
        let cordoned = Arc::<Mutex<BTreeSet<String>>>::default();
        let record = Arc::clone(&cordoned);
        let receive = move |Json(notice): Json<Notice>| {
            record.lock().insert(notice.node_id);
            ready(())
        };
        let router = Router::new().route("/cordon", post(receive));
        host.spawner.spawn("cordons", async move {
            // The server runs until the process exits.
            let _ = axum::serve(listener, router).await;
        });
        let notifier = format!(
            "notifier: {{type: webhook, webhook: {{cordon_url: \"http://{address}/cordon\"}}}}"
        );
        Ok(Self { notifier, cordoned, probes: 0, findings: Findings::default() })
    }

    /// Checks the invariant during `fault`: at once, after a kill of the leader, and after a transfer
    /// of leadership to the first of the fault's `victims`.
    pub(super) async fn check_during(
        &mut self,
        fault: &str,
        victims: &[String],
        cluster: &mut TestCluster,
    ) -> Result<(), ChaosError> {
        self.check(&format!("during {fault}"), cluster).await?;
        if let Ok(leader) = cluster.leader().await {
            cluster.group.kill(leader).await?;
            cluster.revive(&[leader])?;
            // The fault may keep the replica from returning.
            let _ = cluster.group.wait_ready(leader, RETURN_LIMIT).await;
        }
        self.check(&format!("during {fault}, after a kill of the leader"), cluster).await?;
        let victim = cluster
            .indices()
            .find(|one| victims.iter().any(|name| name == cluster.group.name(*one)));
        // The initial replicas get their IDs in the order of their names.
        let request = TransferLeaderRequest { to: victim.map_or(0, |index| index as u64 + 1) };
        // The group may refuse an unfit replica.
        let _ = cluster
            .group
            .client()?
            .call::<TransferLeader>(request, &CallOptions::within(RETURN_LIMIT))
            .await;
        self.check(&format!("during {fault}, after a transfer of leadership"), cluster).await
    }

    /// Reports an XID on a new node, and waits for its cordon.
    pub(super) async fn check(
        &mut self,
        when: &str,
        cluster: &TestCluster,
    ) -> Result<(), ChaosError> {
        self.probes += 1;
        let (client, node_id) = (cluster.group.client()?, format!("probe-{}", self.probes));
        let probe = async {
            let request = RegisterNodeRequest { node_id: node_id.clone(), ..Default::default() };
            call::<RegisterNode>(&client, "register a node", request).await?;
            report_health(&client, &node_id, Some(xid(XID_REBOOT))).await?;
            until(&cluster.host, "the cordon", CORDON_LIMIT, || {
                ready(self.cordoned.lock().contains(&node_id).then_some(()).ok_or(String::new()))
            })
            .await
        };
        let is_cordoned =
            matches!(cluster.host.clock.timeout(CORDON_LIMIT, probe).await, Ok(Ok(())));
        self.findings.checked(1);
        self.findings.expect(is_cordoned, || format!("no cordon within {CORDON_LIMIT:?} {when}"));
        Ok(())
    }

    pub(super) fn record(&self) -> InvariantRecord {
        self.findings.record("xid-cordons")
    }
}
