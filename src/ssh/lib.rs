//! Runs a pool's `setup_commands` on a machine with the system's `ssh`.
//!
//! | module | contents |
//! |---|---|
//! | [`redaction`] | removes secrets from commands and their output before reporting |
//! | `key_file` | checks that `ssh` can use a private key |
//! | [`script`] | builds the script that runs one command, and parses its result |
//! | `client` | [`Ssh`], which runs scripts on machines |

mod client;
mod key_file;
pub mod redaction;
pub mod script;

pub use client::{Remote, Session, Ssh, Target};
