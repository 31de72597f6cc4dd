//! Runs a pool's `setup_commands` on new machines over SSH.
//!
//! | file | contents |
//! |---|---|
//! | `redaction` | removes secrets from commands and their output before reporting |
//! | `key_file` | checks that `ssh` can use a private key |
//! | `script` | builds the script that runs one command, and parses its result |
//! | `ssh` | `Ssh`: runs scripts on machines with the system's `ssh` |
//! | `access` | `SshAccess`: this replica's SSH client and its preflight checks |
//! | `set_ups` | `SetUps`: each machine's setup progress, shared with other controllers |
//! | `set_up` | `SetUp`: the setup state machine of one machine |
//! | `bootstrapper` | the controller that runs the setup commands |

pub(super) mod access;
pub(super) mod bootstrapper;
mod key_file;
mod redaction;
mod script;
mod set_up;
pub(super) mod set_ups;
mod ssh;
