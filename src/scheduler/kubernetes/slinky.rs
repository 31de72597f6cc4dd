//! Has Slinky drain the Slurm workers of a cordoned node, which a taint does not do.
//!
//! From release 1.3 on, Slinky drains a worker whose Pod has the annotation `pod-cordon-requested`, and
//! confirms that with `pod-cordon`. Earlier releases need an unschedulable Node. That is the last
//! resort, because `kubectl cordon` leaves no trace on such a Node. Source: "NodeSet Operations" in
//! SlinkyProject/slurm-operator.

use std::collections::BTreeMap;

use navarch_host::Mutex;
use reqwest::StatusCode;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{
    api::{Api, Patch, decode},
    pod::Pod,
    slurm_workers::is_of_slinky,
};
use crate::{SchedulerError, SchedulerNode};

const REQUEST: &str = "nodeset.slinky.slurm.net/pod-cordon-requested";
/// The annotation with the time of Navarch's request, in milliseconds since the Unix epoch.
const OWN_REQUEST: &str = "navarch.dev/cordon-requested";
/// How long Slinky has to confirm a request.
const CONFIRM_MS: u64 = 5_000;

#[derive(Clone)]
struct Worker {
    namespace: String,
    name: String,
    is_requested: bool,
    is_cordoned: bool,
    /// When Navarch made the request, if it has.
    asked_ms: Option<u64>,
}

/// The workers in the last snapshot, by the name of their node.
#[derive(Default)]
pub(super) struct Slinky(Mutex<BTreeMap<String, Vec<Worker>>>);

impl Worker {
    fn ignores_request(&self, now_ms: u64) -> bool {
        let has_had_time = self.asked_ms.is_none_or(|at| now_ms.abs_diff(at) >= CONFIRM_MS);
        self.is_requested && !self.is_cordoned && has_had_time
    }

    /// Makes or withdraws the request. The status subresource takes annotations too, and needs no
    /// permission to change what a Pod runs.
    async fn request(&self, api: &Api, at_ms: Option<u64>) -> Result<(), SchedulerError> {
        let annotations =
            json!({ REQUEST: at_ms.map(|_| "true"), OWN_REQUEST: at_ms.map(|at| at.to_string()) });
        let path = ["api", "v1", "namespaces", &self.namespace, "pods", &self.name, "status"];
        let patch = json!({ "metadata": { "annotations": annotations } });
        match api.patch(&path, Patch::Merge, &patch).await? {
            reply if reply.status == StatusCode::NOT_FOUND => Ok(()),
            reply => decode::<IgnoredAny>(&reply).map(drop),
        }
    }
}

impl Slinky {
    /// Remembers the workers, and marks the nodes whose workers do not match their cordon.
    pub(super) fn observe<'a>(
        &self,
        nodes: &mut [SchedulerNode],
        pods: impl Iterator<Item = &'a Pod>,
        now_ms: u64,
    ) {
        let mut all: BTreeMap<String, Vec<Worker>> = BTreeMap::new();
        for Pod { metadata, spec, .. } in pods.filter(|pod| is_of_slinky(pod)) {
            all.entry(spec.node_name.clone()).or_default().push(Worker {
                namespace: metadata.namespace.clone(),
                name: metadata.name.clone(),
                is_requested: metadata.annotations.slinky_request == "true",
                is_cordoned: metadata.annotations.slinky_cordon == "true",
                asked_ms: metadata.annotations.own_request.parse().ok(),
            });
        }
        for node in nodes {
            let (workers, marks) =
                (all.get(&node.name).map_or(&[][..], Vec::as_slice), &mut node.ownership);
            let is_open = |one: &Worker| !one.is_requested || one.ignores_request(now_ms);
            match marks.own_taint {
                Some(_) => {
                    marks.has_outdated_cordon |=
                        !marks.is_unschedulable && workers.iter().any(is_open);
                }
                None => node.has_stale_mark |= workers.iter().any(|one| one.asked_ms.is_some()),
            }
        }
        *self.0.lock() = all;
    }

    fn workers(&self, node: &str) -> Vec<Worker> {
        self.0.lock().get(node).cloned().unwrap_or_default()
    }

    /// Requests the drain of a node's workers, and returns whether the node has to be unschedulable.
    pub(super) async fn drain(&self, api: &Api, node: &str, now_ms: u64) -> bool {
        let mut is_unheeded = false;
        for worker in self.workers(node) {
            is_unheeded |= match worker.is_requested {
                true => worker.ignores_request(now_ms),
                false => worker.request(api, Some(now_ms)).await.is_err(),
            };
        }
        is_unheeded
    }

    /// Withdraws Navarch's requests for a node's workers.
    pub(super) async fn release(&self, api: &Api, node: &str) -> Result<(), SchedulerError> {
        for worker in self.workers(node).into_iter().filter(|one| one.asked_ms.is_some()) {
            worker.request(api, None).await?;
        }
        Ok(())
    }
}
