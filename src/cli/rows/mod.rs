//! Table columns and cells, with one file per record type.

mod breaker;
pub(crate) mod check;
mod config_revision;
mod cost;
mod fleet_event;
mod gpu;
mod gpu_incident;
mod instance;
mod node;
mod node_command;
mod operation;
mod pool;
mod provider;
mod replica;
mod rollout;
mod token;

pub(super) use cost::{cost_amount, dollars};
pub(super) use rollout::line as rollout_line;

/// Formats labels as `k=v,k=v`, sorted by name.
fn labels<'a>(labels: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    let mut pairs: Vec<_> = labels.into_iter().collect();
    pairs.sort();
    let pairs: Vec<_> = pairs.iter().map(|(name, value)| format!("{name}={value}")).collect();
    pairs.join(",")
}
