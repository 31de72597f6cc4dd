//! Performs the operations on nodes: repairs, replacements, drains for interruptions, preflight
//! checks, removals and planned work.
//!
//! | module | contents |
//! |---|---|
//! | `planner` | decides which steps start now, subject to the safety gate and the schedulers |
//! | `controller` | the controller that proposes those steps |
//! | `restarter` | the controller that restarts machines from outside |
//! | `host_repairs` | the controller that reports faulty hosts to their providers |
//! | `hand_overs`, `owners` | the controller that asks owners to replace machines, and its requests |
//! | `machine_ends` | the controller that records when providers will reclaim machines |
//! | `power` | the controller that asks providers whether lost machines are powered off |
//! | `waits` | the alerts for drains and operations that may never end |
//! | `provider_steps` | records a provider's response to a restart or host repair request |
//! | `drain` | follows the progress of drains |

pub(crate) mod controller;
pub(crate) mod drain;
pub(crate) mod hand_overs;
pub(crate) mod host_repairs;
pub(crate) mod machine_ends;
mod owners;
mod planner;
pub(crate) mod power;
mod provider_steps;
pub(crate) mod restarter;
pub(crate) mod waits;

#[cfg(test)]
mod acts_test;
#[cfg(test)]
mod budgets_test;
#[cfg(test)]
mod deadlines_test;
#[cfg(test)]
mod domains_test;
#[cfg(test)]
mod drift_test;
#[cfg(test)]
mod effects_test;
#[cfg(test)]
mod escalation_test;
#[cfg(test)]
mod evidence_test;
#[cfg(test)]
mod fault_ends_test;
#[cfg(test)]
mod faults_test;
#[cfg(test)]
mod hand_overs_test;
#[cfg(test)]
mod holds_test;
#[cfg(test)]
mod host_repairs_test;
#[cfg(test)]
mod interruptions_test;
#[cfg(test)]
mod lost_nodes_test;
#[cfg(test)]
mod maintenance_test;
#[cfg(test)]
mod neighbors_test;
#[cfg(test)]
mod no_scheduler_test;
#[cfg(test)]
mod permits_test;
#[cfg(test)]
mod power_cycles_test;
#[cfg(test)]
mod preflight_test;
#[cfg(test)]
mod replacements_test;
#[cfg(test)]
mod restores_test;
#[cfg(test)]
mod return_to_service_test;
#[cfg(test)]
mod search_test;
#[cfg(test)]
mod serving_test;
#[cfg(test)]
mod setbacks_test;
#[cfg(test)]
mod stale_decisions_test;
#[cfg(test)]
mod stale_drains_test;
