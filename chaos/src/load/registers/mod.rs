//! Registers that several clients read and write concurrently. They are stored in the targets of
//! paused pools and in one configuration field, so no instances are launched.
//!
//! | file | purpose |
//! |---|---|
//! | `fleet` | [`RegisterFleet`]: the configuration that defines the pools |
//! | `client` | one client, which writes and reads from each replica in turn |
//! | `register_clients` | [`RegisterClients`]: the API clients for writes and reads |
//! | `workload` | [`Registers`], [`RegistersOptions`]: starts and stops all clients |
//!
//! The API has no compare-and-set. The workload therefore checks that reads return the latest
//! write, and that overwritten values never reappear.

mod client;
mod fleet;
mod register_clients;
mod workload;

pub use fleet::RegisterFleet;
pub use register_clients::RegisterClients;
pub use workload::{Registers, RegistersOptions};
