//! Integration with the workload schedulers Slurm and Kubernetes.
//!
//! An unreachable scheduler is never treated as idle. Callers get the error and terminate nothing.
//!
//! | module | contents |
//! |---|---|
//! | `schedulers` | `Schedulers`: each scheduler's latest poll result, shared by all controllers |
//! | `matching` | matches scheduler nodes to fleet nodes |
//! | `members` | the controller that assigns nodes to external pools |
//! | `occupation` | whether a machine is idle, busy or cordoned by an operator |
//! | `lost_nodes` | `Protection`: why a machine without an agent must not be disrupted |
//! | `testimony` | a scheduler's answer to whether a node has work |
//! | `node_steps` | plans one node's cordon, uncordon or drain completion |
//! | `job_gpus` | which GPUs each job of a node has |
//! | `job_moves`, `failures` | the jobs that have just left a node, and those that a failure has hit |
//! | `restarts`, `fates` | follows such a job until it runs again, and requeues it after a crash |
//! | `kept_nodes` | the spares that are kept for a job, or that it names |
//! | `job_finder` | finds a job for `explain job` |
//! | `own_replicas` | keeps drains from stopping Navarch's own group |
//! | `dead_machines` | releases the jobs of a machine that is off or gone |
//! | `evictions` | which jobs are signaled or evicted, and when |
//! | `room` | which replicas have room elsewhere, and which machines could be emptied |
//! | `job_notices` | records what happens to jobs, and notifies their owners |
//! | `scheduler_nodes` | the controller that polls each scheduler |
//! | `pass` | one poll: syncs cordons and drains |
//! | `vacated` | removes or cordons the scheduler nodes of terminated machines |
//! | `readiness` | failed launches and faults of nodes that the scheduler cannot use |
//! | `automatic_cordons` | ends a health check's cordon after a repair |
//! | `later_cordons` | the cordons that a restored fleet does not know |
//! | `gpu_clients` | pauses the GPU Operator's daemons during a reset |
//! | `device_plugins` | restarts a device plugin that withholds good GPUs |
//! | `capacity` | what a pool's machines can run, and how they are used |
//! | `neighbors` | what other controllers are doing with a node |
//! | `conflicts` | the problems between Navarch and those controllers |
//! | `removals` | finds the nodes that their owner has removed |
//! | `node_marks`, `node_events` | publishes conditions, protection and events to the scheduler |
//! | `demand` | the number of machines that a pool's work needs |
//! | `waste` | stops a pool whose new machines keep being released unused |
//! | `view` | `SchedulerView`: the result of one poll |
//! | `node_labels` | the controller for topology labels |
//! | `job_results` | the controller for finished jobs |

mod automatic_cordons;
mod capacity;
pub(crate) mod conflicts;
pub(crate) mod dead_machines;
pub(crate) mod demand;
mod device_plugins;
mod drain_causes;
mod evictions;
mod failures;
mod fates;
mod forgotten;
mod gpu_clients;
mod job_finder;
mod job_gpus;
mod job_moves;
mod job_notices;
pub(crate) mod job_results;
mod kept_nodes;
pub(crate) mod later_cordons;
pub(crate) mod lost_nodes;
mod matching;
pub(crate) mod members;
mod neighbors;
mod node_events;
pub(crate) mod node_labels;
mod node_marks;
mod node_steps;
pub(crate) mod occupation;
mod own_replicas;
mod pass;
pub(crate) mod problems;
mod readiness;
pub(crate) mod removals;
mod restarts;
pub(crate) mod room;
pub(crate) mod scheduler_nodes;
pub(crate) mod schedulers;
pub(crate) mod silences;
mod testimony;
mod vacated;
pub(crate) mod view;
mod waste;
pub(crate) mod workload;

#[cfg(test)]
mod evictions_test;
#[cfg(test)]
mod job_results_test;
#[cfg(test)]
mod lost_nodes_test;
#[cfg(test)]
mod matching_test;
#[cfg(test)]
mod members_test;
#[cfg(test)]
mod modes_test;
#[cfg(test)]
mod neighbors_test;
#[cfg(test)]
mod own_replicas_test;
#[cfg(test)]
mod readiness_test;
#[cfg(test)]
mod restarts_test;
#[cfg(test)]
mod room_test;
#[cfg(test)]
mod scheduling_test;
#[cfg(test)]
mod shared_nodes_test;
#[cfg(test)]
mod waste_test;
