use std::collections::BTreeSet;

use navarch_host::Mutex;

/// The IDs of the machines that a cloud last listed as powered off.
#[derive(Default)]
pub(crate) struct StoppedMachines(Mutex<BTreeSet<String>>);

impl StoppedMachines {
    pub(crate) fn record(&self, id: &str, is_stopped: bool) {
        let mut ids = self.0.lock();
        if is_stopped {
            ids.insert(id.to_owned());
        } else {
            ids.remove(id);
        }
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.0.lock().contains(id)
    }
}
