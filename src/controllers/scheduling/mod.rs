//! Schedulers that place work on the fleet's machines: Slurm, Kubernetes.
//!
//! | file | holds |
//! |---|---|
//! | `schedulers` | `Schedulers`: what each scheduler said last, for all controllers of a session |
//! | `matching` | which machine of the fleet a node of a scheduler is |
//! | `occupation` | what a scheduler says of one machine: idle, busy, held by somebody |
//! | `lost_nodes` | `Protection`: why a machine without an agent is left alone |
//! | `node_steps` | what follows for one node: hold it, release it, take its work off, end its drain |
//! | `scheduler_nodes` | controller: cordons and drains go both ways, and what is gone leaves the scheduler |
//! | `health_conditions` | the health of nodes, written to the scheduler |
//! | `drain_reasons` | whether a person or a scale-down drained a node |
//! | `demand` | how many machines the work of a pool needs |
//!
//! A scheduler that does not answer is no idle one: whoever asks here learns why nothing is known, and gives nothing back.

pub(super) mod demand;
pub(super) mod drain_reasons;
mod health_conditions;
pub(super) mod lost_nodes;
mod matching;
mod node_steps;
pub(super) mod occupation;
pub(super) mod scheduler_nodes;
pub(super) mod schedulers;

#[cfg(test)]
mod lost_nodes_test;
#[cfg(test)]
mod scheduling_test;
