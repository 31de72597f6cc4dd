//! Tracks the health reports that are on their way through the Raft log.

use std::{collections::BTreeMap, sync::Arc};

use navarch_host::{Mutex, MutexGuard};

/// The request ID of each node's last health report that was proposed to the Raft log but is not
/// known to be applied. The ID is kept after a timeout, so that the node's next report also goes
/// through the log and cannot overtake the earlier report.
#[derive(Default)]
pub(crate) struct PendingReports(Mutex<BTreeMap<String, Arc<str>>>);

impl PendingReports {
    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<str>>> {
        self.0.lock()
    }

    pub(super) fn begin(&self, node_id: &str, request_id: &Arc<str>) {
        self.lock().insert(node_id.to_owned(), Arc::clone(request_id));
    }

    pub(super) fn finish(&self, node_id: &str, request_id: &Arc<str>) {
        let mut pending = self.lock();
        if pending.get(node_id).is_some_and(|last| Arc::ptr_eq(last, request_id)) {
            pending.remove(node_id);
        }
    }
}
