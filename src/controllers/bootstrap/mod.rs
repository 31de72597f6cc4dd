//! Runs a pool's `setup_commands` on new machines over SSH.
//!
//! | file | contents |
//! |---|---|
//! | `access` | `SshAccess`: this replica's SSH client and its preflight checks |
//! | `set_ups` | `SetUps`: each machine's setup progress, shared with other controllers |
//! | `set_up` | `SetUp`: the setup state machine of one machine |
//! | `bootstrapper` | the controller that runs the setup commands |

pub(super) mod access;
pub(super) mod bootstrapper;
mod set_up;
pub(super) mod set_ups;
