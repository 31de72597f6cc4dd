//! A preloaded library that injects disk and clock faults into a running replica, and records its
//! file operations to simulate power loss.
//!
//! | item | purpose |
//! |---|---|
//! | [`Shim`] (`library`) | the library, built from `chaos/shim/shim.c` with the local C compiler |
//! | [`FaultControls`], [`FaultSwitch`], [`Counter`] (`controls`) | one replica's fault switches and counters |
//! | [`Journal`] (`journal`), [`JournalEntry`] (`journal_entry`) | a replica's file operations since the last sync |
//! | [`PowerCut`], [`Damage`] (`cut`) | simulates power loss, keeping synced data and some unsynced data |
//! | `survivors` | chooses which unsynced writes survive |

mod controls;
mod cut;
mod journal;
mod journal_entry;
mod library;
#[cfg(test)]
mod shim_test;
mod survivors;

pub use controls::{Counter, FaultControls, FaultSwitch};
pub use cut::{Damage, PowerCut};
pub use journal::Journal;
pub use journal_entry::{JournalEntry, Operation};
pub use library::Shim;
pub use survivors::UnsyncedWrites;
