//! Finds the GPUs that a Pod holds, from its claims and from its status.

use super::{
    devices::Devices,
    names::may_be_gpu,
    pod::{Pod, is_extended},
};
use crate::{GpuName, GpuSet, Work};

/// Adds a Pod's GPUs to its work.
pub(super) fn add(work: &mut Work, pod: &Pod, devices: Option<&Devices<'_>>) {
    let statuses = pod.status.container_statuses.iter().chain(&pod.status.init_container_statuses);
    let resources = statuses.flat_map(|one| &one.allocated_resources_status);
    let resources = resources.filter(|one| is_extended(&one.name) && may_be_gpu(&one.name));
    let resources = resources.filter(|one| !one.name.starts_with("claim:"));
    let mut reported: Vec<_> = resources.flat_map(|one| &one.resources).collect();
    reported.sort_by_key(|one| &one.id);
    reported.dedup_by_key(|one| &one.id);
    work.has_unhealthy_gpu = reported.iter().any(|one| one.health == "Unhealthy");

    let has_claims = pod.claim_names().next().is_some() || pod.extended_claim().is_some();
    let claimed =
        if has_claims { devices.and_then(|all| all.allocated_to(pod)) } else { Some(Vec::new()) };
    let Some(mut claimed) = claimed else { return };
    claimed.retain(|one| one.is_gpu);
    let whole = claimed.iter().filter(|one| one.is_whole_gpu).count();
    work.gpus = work.gpus.max(u32::try_from(whole).unwrap_or(u32::MAX));

    let requests =
        pod.spec.requests().into_iter().filter(|(name, _)| is_extended(name) && may_be_gpu(name));
    let requested = requests.fold(0, |sum, (_, count)| count.saturating_add(sum));
    let is_complete = pod.extended_claim().is_some() || requested <= reported.len() as u64;
    // NVIDIA's device plugin numbers the time slices of a GPU like `GPU-1234::3`.
    let ids = reported.iter().map(|one| one.id.split("::").next().unwrap_or_default());
    let ids = ids.map(|id| Some(GpuName::Id(id.to_owned())));
    let names: Option<Vec<_>> = claimed.into_iter().map(|one| one.gpu).chain(ids).collect();
    // A runtime class is also how a Pod gets the GPUs that it has requested.
    let is_certain =
        |names: &Vec<_>| is_complete && !(names.is_empty() && pod.may_use_gpus_unasked());
    work.gpu_set = names.filter(is_certain).map_or(GpuSet::Unknown, GpuSet::These);
}
