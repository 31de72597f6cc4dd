use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use navarch_fleet::RepairAction;

use super::plan::TrainingPlan;

/// How long a reset of GPUs takes.
const RESET_MS: u64 = 60_000;
/// From the report of a faulty host until its machine stops. Source: "Report faulty host", Google's AI Hypercomputer: 10 to 12 min.
const REPORT_MS: u64 = 720_000;

/// The hosts behind a pool's machines. The clouds and the workload share it.
#[derive(Clone)]
pub(crate) struct SharedHardware(Arc<Mutex<Hardware>>);

/// Times are milliseconds since the Unix epoch.
#[derive(Default)]
pub(crate) struct Hardware {
    reservation: Option<u32>,
    host_repair_ms: u64,
    /// How long each rented machine takes to boot.
    machines: BTreeMap<String, u64>,
    /// The least repair that helps each failed machine.
    faults: BTreeMap<String, RepairAction>,
    /// Repairs under way, and when each ends.
    repairs: BTreeMap<String, (RepairAction, u64)>,
    /// When each broken host without a machine is back in the reservation.
    hosts_back_ms: Vec<u64>,
    /// When new machines have booted.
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

    pub(crate) fn rent(&mut self, machine: &str, boot_ms: u64, now_ms: u64) {
        self.machines.insert(machine.to_owned(), boot_ms);
        self.boots_ms.push(now_ms + boot_ms);
    }

    /// A host whose hardware is broken is not rented out again before it is mended.
    pub(crate) fn give_back(&mut self, machine: &str, now_ms: u64) {
        self.machines.remove(machine);
        self.repairs.remove(machine);
        if self.faults.remove(machine) >= Some(RepairAction::RepairHost) {
            self.hosts_back_ms.push(now_ms + self.host_repair_ms);
        }
    }

    /// Begins a repair, unless one is under way.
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

    pub(super) fn fail(&mut self, machine: &str, mended_by: RepairAction) {
        self.faults.insert(machine.to_owned(), mended_by);
    }

    pub(super) fn mend(&mut self, machine: &str) {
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

    /// Ends what is due. Returns the repairs that ended, by machine.
    pub(super) fn finish(&mut self, now_ms: u64) -> Vec<(String, RepairAction)> {
        self.hosts_back_ms.retain(|at_ms| *at_ms > now_ms);
        self.boots_ms.retain(|at_ms| *at_ms > now_ms);
        let ended = self.repairs.extract_if(.., |_, (_, at_ms)| *at_ms <= now_ms);
        let ended: Vec<_> = ended.map(|(machine, (action, _))| (machine, action)).collect();
        for (machine, action) in &ended {
            if self.faults.get(machine).is_some_and(|least| least <= action) {
                self.mend(machine);
            }
        }
        ended
    }

    pub(super) fn next_change_ms(&self) -> Option<u64> {
        let repairs = self.repairs.values().map(|(_, at_ms)| at_ms);
        repairs.chain(&self.hosts_back_ms).chain(&self.boots_ms).copied().min()
    }
}
