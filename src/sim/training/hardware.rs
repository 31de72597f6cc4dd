use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use navarch_fleet::RepairAction;

use super::plan::TrainingPlan;

/// Duration of a GPU reset.
const RESET_MS: u64 = 60_000;
/// Time from reporting a faulty host until its machine stops. Source: "Report faulty host" in
/// Google's AI Hypercomputer documentation, which gives 10 to 12 minutes.
const REPORT_MS: u64 = 720_000;

/// The hardware model of a pool, shared by the simulated clouds and the workload.
#[derive(Clone)]
pub(crate) struct SharedHardware(Arc<Mutex<Hardware>>);

/// The physical hosts of a pool's machines, with their faults and repairs. Times are milliseconds
/// since the Unix epoch.
#[derive(Default)]
pub(crate) struct Hardware {
    reservation: Option<u32>,
    host_repair_ms: u64,
    /// Boot duration of each allocated machine.
    machines: BTreeMap<String, u64>,
    /// The least disruptive repair that fixes each failed machine.
    faults: BTreeMap<String, RepairAction>,
    /// Repairs in progress, with their end times.
    repairs: BTreeMap<String, (RepairAction, u64)>,
    /// The times at which broken, unallocated hosts return to the reservation.
    hosts_back_ms: Vec<u64>,
    /// The times at which new machines finish booting.
    boots_ms: Vec<u64>,
}

impl SharedHardware {
    pub(crate) fn new(plan: &TrainingPlan) -> Self {
        let TrainingPlan { reservation, host_repair_ms, .. } = *plan;
        Self(Arc::new(Mutex::new(Hardware { reservation, host_repair_ms, ..Hardware::default() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Hardware> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hardware {
    pub(crate) fn has_free_host(&self) -> bool {
        self.reservation
            .is_none_or(|hosts| self.machines.len() + self.hosts_back_ms.len() < hosts as usize)
    }

    pub(crate) fn allocate(&mut self, machine: &str, boot_ms: u64, now_ms: u64) {
        self.machines.insert(machine.to_owned(), boot_ms);
        self.boots_ms.push(now_ms + boot_ms);
    }

    /// Releases a machine's host. A host with broken hardware is unavailable until it is repaired.
    pub(crate) fn release(&mut self, machine: &str, now_ms: u64) {
        self.machines.remove(machine);
        self.repairs.remove(machine);
        if self.faults.remove(machine) >= Some(RepairAction::RepairHost) {
            self.hosts_back_ms.push(now_ms + self.host_repair_ms);
        }
    }

    /// Starts a repair, unless one is already in progress for the machine.
    pub(crate) fn begin(&mut self, machine: &str, action: RepairAction, now_ms: u64) {
        let Some(&boot_ms) =
            self.machines.get(machine).filter(|_| !self.repairs.contains_key(machine))
        else {
            return;
        };
        let takes_ms = match action {
            RepairAction::ResetGpu => RESET_MS,
            RepairAction::Reboot | RepairAction::Replace => boot_ms,
            // The provider moves the machine to the free host.
            RepairAction::RepairHost if self.has_free_host() => {
                self.hosts_back_ms.push(now_ms + self.host_repair_ms);
                REPORT_MS + boot_ms
            }
            RepairAction::RepairHost => self.host_repair_ms + boot_ms,
        };
        self.repairs.insert(machine.to_owned(), (action, now_ms + takes_ms));
    }

    pub(super) fn fail(&mut self, machine: &str, fixed_by: RepairAction) {
        self.faults.insert(machine.to_owned(), fixed_by);
    }

    pub(super) fn clear_fault(&mut self, machine: &str) {
        self.faults.remove(machine);
    }

    pub(super) fn is_faulty(&self, machine: &str) -> bool {
        self.faults.contains_key(machine)
    }

    pub(super) fn faulty(&self) -> impl Iterator<Item = &String> {
        self.faults.keys()
    }

    pub(super) fn repair_of(&self, machine: &str) -> Option<RepairAction> {
        self.repairs.get(machine).map(|(action, _)| *action)
    }

    /// Completes everything that is due at `now_ms`. Returns each finished repair with its machine
    /// ID.
    pub(super) fn finish(&mut self, now_ms: u64) -> Vec<(String, RepairAction)> {
        self.hosts_back_ms.retain(|at_ms| *at_ms > now_ms);
        self.boots_ms.retain(|at_ms| *at_ms > now_ms);
        let ended = self.repairs.extract_if(.., |_, (_, at_ms)| *at_ms <= now_ms);
        let ended: Vec<_> = ended.map(|(machine, (action, _))| (machine, action)).collect();
        for (machine, action) in &ended {
            if self.faults.get(machine).is_some_and(|least| least <= action) {
                self.clear_fault(machine);
            }
        }
        ended
    }

    pub(super) fn next_change_ms(&self) -> Option<u64> {
        let repairs = self.repairs.values().map(|(_, at_ms)| at_ms);
        repairs.chain(&self.hosts_back_ms).chain(&self.boots_ms).copied().min()
    }
}
