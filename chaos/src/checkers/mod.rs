//! Consistency checks of client call histories and replica states, independent of fleet logic.
//!
//! | file | purpose |
//! |---|---|
//! | `findings` | [`Findings`]: the violations and statistics from a check |
//! | [`registers`] | detects non-linearizable histories, such as stale reads and lost writes |
//! | `register_model` | the register model for the linearizability search |
//! | `segments` | splits a long register history where the value is known, to keep searches short |
//! | [`sets`] | detects lost, unexpected and duplicate elements |
//! | [`journal`] | detects gaps, duplicates and differences between replicas' event logs |
//! | [`sessions`] | detects a client that reads an older state after a newer one |
//! | [`states`] | detects replicas whose states differ at the same applied index |

mod findings;
pub mod journal;
mod register_model;
pub mod registers;
mod segments;
pub mod sessions;
pub mod sets;
pub mod states;

pub use findings::Findings;
