use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use navarch_fleet::RepairAction;
use navarch_host::{Mutex, MutexGuard};

use crate::scenario::training_plan::TrainingPlan;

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
    /// The repair time of a host that is reported to the provider although it has no fault.
    host_repair_ms: u64,
    /// Boot duration of each allocated machine.
    machines: BTreeMap<String, u64>,
    faults: BTreeMap<String, Fault>,
    /// Repairs in progress, with their end times. The time is `u64::MAX` during a wait for a host.
    repairs: BTreeMap<String, (RepairAction, u64)>,
    /// The machines that are waiting for a host to replace their broken one, longest wait first.
    moves: VecDeque<Move>,
    /// The times at which broken, unallocated hosts return to the reservation.
    hosts_back_ms: Vec<u64>,
    /// The times at which new machines finish booting.
    boots_ms: Vec<u64>,
}

struct Fault {
    /// The least disruptive repair that fixes the machine.
    fixed_by: RepairAction,
    /// How long the provider will need to repair the host. It is set to 0 once that repair has
    /// started.
    host_repair_ms: u64,
}

struct Move {
    machine: String,
    earliest_ms: u64,
    boot_ms: u64,
}

impl SharedHardware {
    pub(crate) fn new(plan: &TrainingPlan) -> Self {
        let (reservation, host_repair_ms) = (plan.reservation, plan.host_repair.median_ms);
        Self(Arc::new(Mutex::new(Hardware { reservation, host_repair_ms, ..Hardware::default() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Hardware> {
        self.0.lock()
    }
}

impl Hardware {
    pub(crate) fn has_free_host(&self) -> bool {
        let taken = self.machines.len() - self.moves.len() + self.hosts_back_ms.len();
        self.reservation.is_none_or(|hosts| taken < hosts as usize)
    }

    pub(crate) fn allocate(&mut self, machine: &str, boot_ms: u64, now_ms: u64) {
        self.machines.insert(machine.to_owned(), boot_ms);
        self.boots_ms.push(now_ms + boot_ms);
    }

    /// Releases a machine's host. A host with broken hardware is unavailable until it is repaired.
    pub(crate) fn release(&mut self, machine: &str, now_ms: u64) {
        self.machines.remove(machine);
        self.repairs.remove(machine);
        self.moves.retain(|one| one.machine != machine);
        if let Some(fault) = self.faults.remove(machine)
            && fault.fixed_by >= RepairAction::RepairHost
            && fault.host_repair_ms > 0
        {
            self.hosts_back_ms.push(now_ms + fault.host_repair_ms);
        }
        self.assign_hosts(now_ms);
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
            RepairAction::Reboot | RepairAction::Restart | RepairAction::Replace => boot_ms,
            RepairAction::RepairHost => {
                let (machine, earliest_ms) = (machine.to_owned(), now_ms + REPORT_MS);
                return self.begin_move(Move { machine, earliest_ms, boot_ms }, now_ms);
            }
        };
        self.repairs.insert(machine.to_owned(), (action, now_ms + takes_ms));
    }

    /// Completes an operator's manual repair of a machine. Returns `false` if the machine must
    /// first move to another physical host. [`Self::finish`] then reports when the move is
    /// complete.
    pub(crate) fn fix_by_hand(&mut self, machine: &str, now_ms: u64) -> bool {
        let needs_host = self.machines.contains_key(machine)
            && !self.repairs.contains_key(machine)
            && self.faults.get(machine).is_some_and(|one| one.fixed_by >= RepairAction::RepairHost);
        if needs_host {
            let machine = machine.to_owned();
            self.begin_move(Move { machine, earliest_ms: now_ms, boot_ms: 0 }, now_ms);
        } else {
            self.faults.remove(machine);
        }
        !needs_host
    }

    /// Sends a machine's host to repair. The machine gets the next free host, which may be the same
    /// host once it is repaired.
    fn begin_move(&mut self, one: Move, now_ms: u64) {
        let fault = self.faults.get_mut(&one.machine);
        let takes_ms =
            fault.map_or(self.host_repair_ms, |fault| std::mem::take(&mut fault.host_repair_ms));
        self.hosts_back_ms.push(now_ms + takes_ms);
        self.repairs.insert(one.machine.clone(), (RepairAction::RepairHost, u64::MAX));
        self.moves.push_back(one);
        self.assign_hosts(now_ms);
    }

    fn assign_hosts(&mut self, now_ms: u64) {
        while self.has_free_host()
            && let Some(one) = self.moves.pop_front()
        {
            let ends_ms = one.earliest_ms.max(now_ms) + one.boot_ms;
            self.repairs.insert(one.machine, (RepairAction::RepairHost, ends_ms));
        }
    }

    pub(crate) fn fail(&mut self, machine: &str, fixed_by: RepairAction, host_repair_ms: u64) {
        self.faults.insert(machine.to_owned(), Fault { fixed_by, host_repair_ms });
    }

    pub(crate) fn is_faulty(&self, machine: &str) -> bool {
        self.faults.contains_key(machine)
    }

    pub(crate) fn repair_of(&self, machine: &str) -> Option<RepairAction> {
        self.repairs.get(machine).map(|(action, _)| *action)
    }

    /// Completes everything that is due at `now_ms`. Returns each finished repair with its machine
    /// ID.
    pub(crate) fn finish(&mut self, now_ms: u64) -> Vec<(String, RepairAction)> {
        self.hosts_back_ms.retain(|at_ms| *at_ms > now_ms);
        self.boots_ms.retain(|at_ms| *at_ms > now_ms);
        self.assign_hosts(now_ms);
        let ended = self.repairs.extract_if(.., |_, (_, at_ms)| *at_ms <= now_ms);
        let ended: Vec<_> = ended.map(|(machine, (action, _))| (machine, action)).collect();
        for (machine, action) in &ended {
            if self.faults.get(machine).is_some_and(|fault| fault.fixed_by <= *action) {
                self.faults.remove(machine);
            }
        }
        ended
    }

    pub(crate) fn next_change_ms(&self) -> Option<u64> {
        let repairs = self.repairs.values().map(|(_, at_ms)| at_ms);
        repairs.chain(&self.hosts_back_ms).chain(&self.boots_ms).copied().min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    /// Returns a fully used reservation whose two machines were reported as faulty at time 0.
    fn reported(repair_hours: [u64; 2]) -> Hardware {
        let mut hardware = Hardware { reservation: Some(2), ..Hardware::default() };
        ["a", "b"].into_iter().for_each(|machine| hardware.allocate(machine, 0, 0));
        for (machine, hours) in ["a", "b"].into_iter().zip(repair_hours) {
            hardware.fail(machine, RepairAction::RepairHost, hours * HOUR_MS);
            hardware.begin(machine, RepairAction::RepairHost, 0);
        }
        hardware
    }

    #[test]
    fn machine_that_has_waited_longest_gets_the_first_repaired_host() {
        let mut hardware = reported([100, 5]);
        assert_eq!(hardware.finish(4 * HOUR_MS), []);
        assert_eq!(hardware.finish(5 * HOUR_MS), [("a".to_owned(), RepairAction::RepairHost)]);
        assert_eq!(hardware.next_change_ms(), Some(100 * HOUR_MS));
    }

    #[test]
    fn terminating_a_machine_whose_host_is_under_repair_does_not_restart_the_repair() {
        let mut hardware = reported([100, 100]);
        hardware.release("a", 72 * HOUR_MS);
        hardware.finish(99 * HOUR_MS);
        assert!(!hardware.has_free_host());
        hardware.finish(100 * HOUR_MS);
        assert!(hardware.has_free_host());
    }
}
