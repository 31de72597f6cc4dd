//! Recognizes Pods that start together.
//!
//! | system | a member for which there is a node, while the gang is incomplete | source |
//! |---|---|---|
//! | Volcano | has the reason `Schedulable` | `TaskSchedulingReason` in `job_info.go` |
//! | KAI | is `Unschedulable`, like the others | `default_status_updater.go` |
//! | coscheduling | waits for a permit, and may have no condition | `Permit` in `coscheduling.go` |
//! | JobSet | is bound, unless one of those schedules it | `labelAndAnnotateObject` |

use std::{collections::HashMap, sync::Arc};

use navarch_outbound::quote;
use serde::Deserialize;

use super::{
    pod::{Condition, Pod, milliseconds},
    queued::PodGroup,
};
use crate::{Gang, Rank};

/// The labels and annotations that name a Pod's group or give its size.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct GangKeys {
    #[serde(rename = "scheduling.k8s.io/group-name")]
    volcano: Option<String>,
    #[serde(rename = "scheduling.x-k8s.io/pod-group")]
    coscheduling: Option<String>,
    #[serde(rename = "pod-group.scheduling.sigs.k8s.io/name")]
    early_coscheduling: Option<String>,
    #[serde(rename = "pod-group.scheduling.sigs.k8s.io/min-available")]
    early_coscheduling_size: Option<String>,
    #[serde(rename = "kueue.x-k8s.io/pod-group-name")]
    kueue: Option<String>,
    #[serde(rename = "pod-group-name")]
    kai: Option<String>,
    #[serde(rename = "jobset.sigs.k8s.io/jobset-name")]
    job_set: Option<String>,
    #[serde(rename = "scheduling.volcano.sh/group-min-member")]
    volcano_size: Option<String>,
    #[serde(rename = "kueue.x-k8s.io/pod-group-total-count")]
    kueue_size: Option<String>,
}

impl GangKeys {
    fn name(&self) -> Option<&str> {
        [&self.volcano, &self.coscheduling, &self.early_coscheduling, &self.kueue, &self.kai]
            .into_iter()
            .find_map(|name| name.as_deref().filter(|name| !name.is_empty()))
    }
}

/// The kind, namespace and name of the job that a Pod belongs to.
type Key<'a> = (&'a str, &'a str, &'a str);

const POD_GROUP: &str = "Pod group";

/// Returns the name of the Pod's group or JobSet, if it has one.
pub(super) fn name(pod: &Pod) -> Option<&str> {
    group_key(pod).map(|(_, _, name)| name)
}

fn group_key(pod: &Pod) -> Option<Key<'_>> {
    let (labels, namespace) = (&pod.metadata.labels.gang, pod.metadata.namespace.as_str());
    match pod.metadata.annotations.gang.name().or_else(|| labels.name()) {
        Some(name) => Some((POD_GROUP, namespace, name)),
        None => Some(("JobSet", namespace, labels.job_set.as_deref()?)),
    }
}

fn owner_key(pod: &Pod) -> Key<'_> {
    let (namespace, name) = (pod.metadata.namespace.as_str(), pod.metadata.name.as_str());
    pod.owner().map_or(("Pod", namespace, name), |one| (&*one.kind, namespace, &*one.name))
}

fn key(pod: &Pod) -> Key<'_> {
    group_key(pod).unwrap_or_else(|| owner_key(pod))
}

/// Returns the size of the Pod's gang according to its scheduler's message or its own metadata.
fn declared_size(pod: &Pod) -> Option<u32> {
    let message = pod.unscheduled().map_or("", |one| one.message.as_str());
    let before = |text: &str| message.split_once(text)?.0.rsplit(' ').next();
    let after = |text: &str| message.split_once(text)?.1.split([' ', '.', ',']).next();
    let keys = &pod.metadata.annotations.gang;
    let sizes = [
        before(" minAvailable"),
        before(" are required for gang scheduling"),
        after("minMember of group: "),
        keys.volcano_size.as_deref(),
        keys.kueue_size.as_deref(),
        pod.metadata.labels.gang.early_coscheduling_size.as_deref(),
    ];
    sizes.into_iter().find_map(|text| text?.parse().ok())
}

/// What the Pods of one job show together.
#[derive(Default)]
struct Members {
    declared: Option<u32>,
    all: u32,
    /// The members that need a node with devices.
    waiting: u32,
    is_refused: bool,
    rank: Option<Rank>,
}

/// A Pod's place in its job.
pub(super) struct Membership {
    pub id: String,
    pub gang: Option<Gang>,
    pub rank: Rank,
    /// Whether the scheduler has tried to place the Pod's gang, and has failed.
    pub is_refused: bool,
    /// Whether the gang has fewer Pods than it declares.
    pub is_incomplete: bool,
}

/// The jobs of a cluster's Pods.
#[derive(Default)]
pub(super) struct Gangs<'a>(HashMap<Key<'a>, Members>);

impl<'a> Gangs<'a> {
    /// `has_node` returns whether a Pod is bound, or is about to be.
    pub(super) fn new(
        pods: &'a [Arc<Pod>],
        groups: &'a [Arc<PodGroup>],
        has_node: impl Fn(&Pod) -> bool,
    ) -> Self {
        let mut all = HashMap::<Key<'a>, Members>::new();
        for pod in pods.iter().filter(|pod| !pod.is_terminating()) {
            let members = all.entry(key(pod)).or_default();
            members.all += 1;
            if has_node(pod) {
                continue;
            }
            members.waiting += u32::from(pod.has_devices());
            members.declared = members.declared.max(declared_size(pod));
            members.is_refused |= pod.unscheduled().is_some_and(Condition::is_refusal);
            let created_ms = pod.metadata.creation_timestamp.as_deref().and_then(milliseconds);
            let rank = Rank::new(pod.spec.priority, created_ms.unwrap_or(0));
            members.rank = Some(members.rank.map_or(rank, |other| other.min(rank)));
        }
        for group in groups {
            let key = (POD_GROUP, &*group.metadata.namespace, &*group.metadata.name);
            if let Some(members) = all.get_mut(&key) {
                members.declared = group.size().or(members.declared);
            }
        }
        Self(all)
    }

    pub(super) fn has_pods(&self, group: &PodGroup) -> bool {
        self.0.contains_key(&(POD_GROUP, &*group.metadata.namespace, &*group.metadata.name))
    }

    pub(super) fn membership(&self, pod: &Pod) -> Membership {
        let id = |(kind, namespace, name): Key<'_>| {
            format!("{kind} {namespace}/{}", quote(name.as_bytes()))
        };
        let members = self.0.get(&key(pod));
        let declared = members.and_then(|members| members.declared);
        let is_gang = declared.map_or(group_key(pod).is_some(), |size| size > 1);
        let Some(members) = members.filter(|_| is_gang) else {
            return Membership {
                id: id(owner_key(pod)),
                gang: (declared.is_none() && pod.spec.may_be_grouped()).then(Gang::default),
                rank: Rank::default(),
                is_refused: false,
                is_incomplete: false,
            };
        };
        let needed = declared.unwrap_or(members.all);
        Membership {
            id: id(key(pod)),
            gang: Some(Gang {
                size: Some(needed.saturating_sub(members.all - members.waiting).max(1)),
            }),
            rank: members.rank.unwrap_or_default(),
            is_refused: members.is_refused,
            is_incomplete: members.all < needed,
        }
    }
}
