//! Uses `strace` to observe when a process syncs its files.
//!
//! | item | purpose |
//! |---|---|
//! | [`Tracer`] (`tracer`) | attaches `strace` to a process |
//! | [`syncs`], [`Sync`] (`syncs`) | parses the syncs from its output |

mod syncs;
mod tracer;

pub use syncs::{Sync, syncs};
pub use tracer::{Tracer, find_strace};
