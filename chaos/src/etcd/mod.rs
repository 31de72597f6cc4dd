//! A three-member etcd cluster and a closed-loop put workload, for comparison with Navarch.
//!
//! | item | purpose |
//! |---|---|
//! | [`find_etcd`], [`etcd_program`] (`find`) | locates the etcd binary |
//! | [`EtcdGroup`] (`group`, `control`) | kills, pauses, stops and restarts etcd processes |
//! | `hedging` | a client that hedges puts across all replicas |
//! | [`Puts`] (`puts`) | concurrent clients, each with one put in flight |
//! | `messages` | the required subset of etcd's protocol |

mod control;
mod find;
mod group;
mod hedging;
mod messages;
mod puts;

pub use find::{etcd_program, find_etcd};
pub use group::EtcdGroup;
pub use puts::{PutResults, Puts};
