//! Recognizes Pods that a gang scheduler starts together.

use serde::Deserialize;

use super::pod::Pod;
use crate::Gang;

/// The labels and annotations that name a Pod's group or give its size. Sources: the documentation
/// of Volcano, of the coscheduling plugin, of Kueue and of the KAI scheduler.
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
    #[serde(rename = "scheduling.volcano.sh/group-min-member")]
    volcano_size: Option<String>,
    #[serde(rename = "kueue.x-k8s.io/pod-group-total-count")]
    kueue_size: Option<String>,
}

impl GangKeys {
    fn name(&self) -> Option<&str> {
        [&self.volcano, &self.coscheduling, &self.early_coscheduling, &self.kueue, &self.kai]
            .into_iter()
            .find_map(Option::as_deref)
    }
}

/// Returns the name of the Pod's scheduling group from its annotations or labels, if it has one.
pub(super) fn name(pod: &Pod) -> Option<&str> {
    pod.metadata.annotations.gang.name().or_else(|| pod.metadata.labels.name())
}

/// Returns the Pod's gang, if it may belong to one. `message` comes from the `PodScheduled`
/// condition, where Volcano reports the gang size: `pod group is not ready, 6 Pending, 6
/// minAvailable`. A Pod with a non-default scheduler is assumed to be in a gang, because that
/// scheduler may group Pods in ways that Navarch cannot see.
pub(super) fn of(pod: &Pod, message: &str) -> Option<Gang> {
    let keys = &pod.metadata.annotations.gang;
    let reported =
        message.split_once(" minAvailable").and_then(|(text, _)| text.rsplit(' ').next());
    let size = reported.or(keys.volcano_size.as_deref()).or(keys.kueue_size.as_deref());
    let size = size.or(pod.metadata.labels.early_coscheduling_size.as_deref());
    let size = size.and_then(|text| text.parse().ok());
    let is_default = matches!(pod.spec.scheduler_name.as_str(), "" | "default-scheduler");
    match size {
        Some(1) => None,
        _ => (size.is_some() || name(pod).is_some() || !is_default).then_some(Gang { size }),
    }
}
