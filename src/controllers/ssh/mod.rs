//! Runs a pool's `setup_commands` on a machine with the system's `ssh`.
//!
//! | module | contents |
//! |---|---|
//! | `access` | `SshAccess`: this replica's SSH client and its preflight checks |
//! | `redaction` | removes secrets from commands and their output before reporting |
//! | `key_file` | checks that `ssh` can use a private key |
//! | `script` | builds the script that runs one command, and parses its result |
//! | `client` | `Ssh`, which runs scripts on machines |

pub(crate) mod access;
pub(crate) mod client;
mod key_file;
pub(crate) mod redaction;
pub(crate) mod script;
