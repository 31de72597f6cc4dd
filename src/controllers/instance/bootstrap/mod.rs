//! Runs a pool's `setup_commands` on new machines over SSH.
//!
//! | module | contents |
//! |---|---|
//! | `set_ups` | `SetUps`: each machine's setup progress, shared with other controllers |
//! | `set_up` | `SetUp`: the setup state machine of one machine |
//! | `bootstrapper` | the controller that runs the setup commands |

pub(crate) mod bootstrapper;
mod set_up;
pub(crate) mod set_ups;
