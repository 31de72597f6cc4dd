//! Reads the GPU faults that the kernel has logged since the machine booted.

use std::{io, path::Path};

use navarch_proto::api::HealthEvent;

use super::{burst::Novelty, fault::Faults, follow::event_of, recent::read_recent};
use crate::gpu::{GpuBuffer, GpuMap};

/// Returns the events that a running agent would have reported, without the most frequent ones if
/// there are many. This function blocks.
pub(crate) fn earlier_events(
    path: &Path,
    proc_dir: &Path,
    gpus: &GpuMap,
) -> io::Result<Vec<HealthEvent>> {
    let (mut faults, mut kept) = (Faults::default(), GpuBuffer::default());
    read_recent(path, proc_dir, |_, line| match faults.read(&line, "", 0) {
        None | Some((_, Novelty::Duplicate)) => {}
        Some((fault, _)) => kept.add_event(event_of(fault, gpus)),
    })?;
    Ok(kept.take().events)
}
