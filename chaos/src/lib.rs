//! Black-box fault injection and invariant checking for the release binary, with real disks and
//! sockets. Only the simulation accesses a replica's internals.
//!
//! | module | purpose |
//! |---|---|
//! | [`proc`] | starts, kills, pauses, wipes and restarts local replica processes |
//! | [`faults`] | injectable faults, one per file |
//! | [`shim`] | a preloaded library that injects disk faults, clock faults and power loss |
//! | [`load`] | read and write workloads, their histories, and checks of the results |
//! | [`history`] | the record of client requests and responses |
//! | [`checkers`] | generic consistency checks for registers, sets, event logs and replica states |
//! | [`evidence`] | the data that a run collects for invariant checks |
//! | [`invariants`] | safety properties, one per file, shared by all test layers |
//! | `trial` | the invariants about a replica that half works |
//! | [`sim`] | the real control plane in simulated time |
//! | [`mutants`] | planted bugs, and the invariant that must detect each |
//! | [`scenario`] | runs and checks scenario files that combine faults |
//! | `node_calls`, `stand_in` | calls that inject faults into one node, and a substitute for its agent |
//! | `operator` | operator actions at the end of a run: uncordon healthy nodes, close breakers |
//! | [`runs`] | the subcommands of the `navarch-chaos` binary, one per file |
//! | [`etcd`] | a three-member etcd cluster and a put workload, for comparison |
//! | [`strace`] | traces of sync system calls |
//! | [`record`] | result files that runs write for the report |
//! | [`report`] | table and JSON output of a run |
//! | [`page`] | an HTML report of all result files |
//!
//! A run passes, finds a violation, or fails with an error. An error is never reported as a pass.

pub mod checkers;
mod error;
pub mod etcd;
pub mod evidence;
pub mod faults;
pub mod history;
mod host;
pub mod invariants;
pub mod load;
mod members;
pub mod mutants;
mod node_calls;
mod operator;
pub mod page;
mod preload;
pub mod proc;
pub mod record;
pub mod report;
pub mod runs;
pub mod scenario;
pub mod shim;
pub mod sim;
mod stand_in;
pub mod strace;
mod trial;
mod wait;

pub use error::ChaosError;
pub use host::Host;
pub use members::Members;
pub use wait::until;
