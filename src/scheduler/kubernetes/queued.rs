//! Work that has no Pods yet. It launches no machines, and is listed with what it waits for.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use navarch_outbound::quote;
use serde::Deserialize;

use super::{
    gang::Gangs,
    pod::{self, Condition, Owner, Pod, is_extended},
    waiting::node_selector,
};
use crate::WaitingWork;

const KUEUE: &str = "admission by Kueue";

/// The objects that describe whole jobs. A list is empty if Navarch cannot read its kind.
#[derive(Default)]
pub(super) struct Queued {
    pub jobs: Vec<Arc<Job>>,
    pub workloads: Vec<Arc<Workload>>,
    pub groups: Vec<Arc<PodGroup>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub namespace: String,
    pub name: String,
    owner_references: Vec<Owner>,
    labels: Labels,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Labels {
    #[serde(rename = "kueue.x-k8s.io/queue-name")]
    queue: Option<String>,
    #[serde(rename = "jobset.sigs.k8s.io/jobset-name")]
    job_set: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    phase: String,
    conditions: Vec<Condition>,
    succeeded: u32,
    failed: u32,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Template {
    spec: pod::Spec,
}

/// The fields that Navarch reads of an object with the specification `S`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Resource<S> {
    pub metadata: Metadata,
    spec: S,
    status: Status,
}

pub(super) type Job = Resource<JobSpec>;
/// Kueue's record of a job of any kind. Source: `workload_types.go` of Kueue.
pub(super) type Workload = Resource<WorkloadSpec>;
/// A group of Volcano, KAI or the coscheduling plugin, which use the same field names.
pub(super) type PodGroup = Resource<PodGroupSpec>;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct JobSpec {
    suspend: bool,
    parallelism: Option<u32>,
    completions: Option<u32>,
    template: Template,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct WorkloadSpec {
    pod_sets: Vec<PodSet>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodSet {
    template: Template,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodGroupSpec {
    min_member: i64,
    min_resources: BTreeMap<String, serde_json::Value>,
}

impl<S> Resource<S> {
    fn has_any(&self, conditions: &[&str]) -> bool {
        let mut all = self.status.conditions.iter();
        all.any(|one| one.status == "True" && conditions.contains(&one.kind.as_str()))
    }

    /// Returns the object as work whose reason is the message of the given condition.
    fn work(&self, (kind, name): (&str, &str), waits_for: &str, condition: &str) -> WaitingWork {
        let mut all = self.status.conditions.iter();
        let found = all.rfind(|one| one.kind == condition && !one.message.is_empty());
        WaitingWork {
            id: quote(format!("{kind} {}/{name}", self.metadata.namespace).as_bytes()),
            count: 1,
            nodes: 1,
            reason: found.map(|one| quote(one.message.as_bytes())).unwrap_or_default(),
            not_for_machines: Some(waits_for.to_owned()),
            ..WaitingWork::default()
        }
    }
}

impl Job {
    fn waiting(&self) -> Option<WaitingWork> {
        let (Metadata { name, labels, .. }, pod) = (&self.metadata, &self.spec.template.spec);
        if !self.spec.suspend || !pod.has_devices() || self.has_any(&["Complete", "Failed"]) {
            return None;
        }
        let name = labels.job_set.as_deref().map_or(("Job", name.as_str()), |set| ("JobSet", set));
        let why = if labels.queue.is_some() { KUEUE } else { "its resumption (it is suspended)" };
        Some(WaitingWork { node_selector: node_selector(pod), ..self.work(name, why, "") })
    }

    /// Returns how many Pods the Job wants, if one has failed and it will try again. It waits for up to
    /// six minutes before that. Source: "Pod backoff failure policy", Kubernetes documentation.
    fn retried_pods(&self) -> Option<u32> {
        let (JobSpec { suspend, parallelism, completions, template }, status) =
            (&self.spec, &self.status);
        let is_over = self.has_any(&["Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"]);
        // Without `completions`, the first success ends the Job.
        let left = completions.unwrap_or(if status.succeeded > 0 { 0 } else { u32::MAX });
        (status.failed > 0 && !suspend && !is_over && template.spec.has_devices())
            .then(|| parallelism.unwrap_or(1).min(left.saturating_sub(status.succeeded)))
    }
}

impl Workload {
    fn waiting(&self) -> Option<WaitingWork> {
        let owner = self.metadata.owner_references.first();
        let name = owner.map_or(("Workload", &*self.metadata.name), |one| (&*one.kind, &*one.name));
        // Plain Pods exist before their admission, and are listed for their scheduling gate.
        if name.0 == "Pod" || self.has_any(&["Admitted", "Finished"]) {
            return None;
        }
        let mut pods = self.spec.pod_sets.iter().map(|set| &set.template.spec);
        let node_selector = node_selector(pods.find(|pod| pod.has_devices())?);
        Some(WaitingWork { node_selector, ..self.work(name, KUEUE, "QuotaReserved") })
    }
}

impl PodGroup {
    pub(super) fn size(&self) -> Option<u32> {
        u32::try_from(self.spec.min_member).ok().filter(|size| *size > 0)
    }

    /// Volcano creates a job's Pods only after its group has left the phase `Pending`. Source:
    /// `syncJob` in `job_controller_actions.go`.
    fn waiting(&self) -> Option<WaitingWork> {
        let mut resources = self.spec.min_resources.keys();
        let has_devices = resources.any(|name| is_extended(name) && !name.starts_with("count/"));
        let why = "its Pods, which have not been created (check that its queue admits it)";
        (has_devices && self.status.phase == "Pending")
            .then(|| self.work(("Pod group", self.metadata.name.as_str()), why, "Unschedulable"))
    }
}

impl Queued {
    /// Returns the Pods of the Jobs that are between two attempts. Resource claims are not sized, so a Pod with
    /// one counts with its other resources.
    pub(super) fn retries(&self, pods: &[Arc<Pod>]) -> Vec<WaitingWork> {
        let retried = self.jobs.iter().filter_map(|job| {
            Some((
                (job.metadata.namespace.as_str(), job.metadata.name.as_str()),
                (job, job.retried_pods()?),
            ))
        });
        let mut missing: HashMap<_, _> = retried.collect();
        for pod in pods {
            let Some(owner) = pod.owner().filter(|owner| owner.kind == "Job") else { continue };
            if let Some((_, count)) =
                missing.get_mut(&(pod.metadata.namespace.as_str(), owner.name.as_str()))
            {
                *count = count.saturating_sub(1);
            }
        }
        let work = |((namespace, name), (job, count)): ((&str, &str), (&Arc<Job>, u32))| {
            let pod = &job.spec.template.spec;
            WaitingWork {
                id: quote(format!("the next attempt of Job {namespace}/{name}").as_bytes()),
                count,
                per_node: pod.requests(),
                node_selector: node_selector(pod),
                tolerations: pod.tolerations.clone(),
                ..WaitingWork::default()
            }
        };
        let mut all: Vec<_> = missing.into_iter().map(work).filter(|one| one.count > 0).collect();
        all.sort_unstable();
        all
    }

    /// Returns each job once. Kueue's record has precedence, because it has the reason.
    pub(super) fn waiting(&self, gangs: &Gangs<'_>) -> Vec<WaitingWork> {
        let groups = self.groups.iter().filter(|one| !gangs.has_pods(one));
        let all = (groups.filter_map(|one| one.waiting()))
            .chain(self.jobs.iter().filter_map(|one| one.waiting()))
            .chain(self.workloads.iter().filter_map(|one| one.waiting()));
        all.map(|work| (work.id.clone(), work)).collect::<BTreeMap<_, _>>().into_values().collect()
    }
}
