//! Reads the GPU faults that the kernel has logged since the machine booted.

use std::{collections::BTreeMap, io, path::Path};

use navarch_proto::api::HealthEvent;

use super::{
    burst::Novelty,
    fault::{Fault, Faults},
    follow::event_of,
    line::Line,
    recent::read_recent,
};
use crate::{
    gpu::{GpuBuffer, GpuMap},
    outbox::{Position, severity_detail},
};

/// The most faults that an agent reports from before its first start.
const MAX_FAULTS: usize = 256;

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

/// Returns the first line of each XID of each GPU, and of each fatal SXid, up to `end`. The health policy
/// decides which XIDs are fatal. A GPU that failed to start shows by its absence. This function blocks.
pub(super) fn first_lines(
    path: &Path,
    proc_dir: &Path,
    end: &Position,
) -> io::Result<Vec<(Position, Line, Fault)>> {
    let (mut faults, mut kept) = (Faults::default(), BTreeMap::new());
    read_recent(path, proc_dir, |position, line| {
        let Some((fault, _)) = faults.read(&line, "", 0) else { return };
        let key = match &fault {
            Fault::Xid(xid) => {
                (xid.address, xid.code, severity_detail(&xid.detail).map(str::to_owned))
            }
            Fault::Switch { address, code, fatal: true, .. } => (*address, *code, None),
            Fault::Switch { .. } | Fault::NotStarted { .. } => return,
        };
        if position.next <= end.next && kept.len() < MAX_FAULTS {
            kept.entry(key).or_insert((position, line, fault));
        }
    })?;
    Ok(kept.into_values().collect())
}
