use std::{collections::HashMap, sync::Arc, time::Duration};

use navarch_host::{Clock, Mutex, MutexGuard, Spawner, TaskHandle};

use super::booter::{AgentHandle, AgentLauncher};
use crate::Machine;

/// Powers simulated machines on and off. An agent runs on each machine from the end of its boot
/// delay until the machine is powered off or the host is dropped.
#[derive(Clone)]
pub struct MachineHost {
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    booter: Arc<dyn AgentLauncher>,
    slots: Arc<Mutex<Slots>>,
}

#[derive(Default)]
struct Slots {
    /// The powered-on machines, by machine ID.
    machines: HashMap<String, Slot>,
    /// Counter that gives each boot a unique number, so that a superseded boot can be detected.
    boots: u64,
}

struct Slot {
    boot: u64,
    booting: Option<TaskHandle>,
    agent: Option<AgentHandle>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(task) = &self.booting {
            task.abort();
        }
    }
}

impl MachineHost {
    /// Creates a host with no machines. `booter` starts their agents.
    pub fn new(clock: Clock, spawner: Arc<dyn Spawner>, booter: Arc<dyn AgentLauncher>) -> Self {
        Self { clock, spawner, booter, slots: Arc::default() }
    }

    /// Starts an agent on `machine` after `delay`, replacing any agent that is running there.
    pub fn power_on(&self, machine: Machine, delay: Duration) {
        let mut slots = self.lock();
        slots.boots += 1;
        let boot = slots.boots;
        let id = machine.id.clone();
        let slot = Slot { boot, booting: None, agent: None };
        // Dropping the state of the machine's previous boot cannot deadlock, because its destructor
        // does not lock the machine table.
        drop(slots.machines.insert(id.clone(), slot));
        let host = self.clone();
        let task = self.spawner.spawn("machine-boot", async move {
            host.clock.sleep(delay).await;
            host.boot(boot, &machine);
        });
        if let Some(slot) = slots.machines.get_mut(&id) {
            slot.booting = Some(task);
        }
    }

    fn boot(&self, boot: u64, machine: &Machine) {
        // Start the agent before locking the machine table, because this runs the caller's code.
        let agent = self.booter.boot(machine);
        let mut slots = self.lock();
        if let Some(slot) = slots.machines.get_mut(&machine.id)
            && slot.boot == boot
        {
            slot.booting = None;
            slot.agent = Some(agent);
        }
    }

    /// Powers a machine off abruptly. Returns whether it was on.
    pub fn power_off(&self, id: &str) -> bool {
        let slot = self.lock().machines.remove(id);
        slot.is_some()
    }

    /// Returns whether a machine is running or booting.
    pub fn is_on(&self, id: &str) -> bool {
        self.lock().machines.contains_key(id)
    }

    /// Returns the number of machines that are running or booting.
    pub fn powered(&self) -> usize {
        self.lock().machines.len()
    }

    /// Powers off all machines.
    pub fn power_off_all(&self) {
        let machines = std::mem::take(&mut self.lock().machines);
        drop(machines);
    }

    fn lock(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock()
    }
}
