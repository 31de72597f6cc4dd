//! The list of problems: everything that needs an operator. `status`, `top`, the web UI, the alerts
//! and the metrics all show this list.
//!
//! | module | contents |
//! |---|---|
//! | `model` | a problem and its kinds |
//! | `severity` | the severity and the title of each kind |
//! | `acknowledged` | which problems an operator's acknowledgment covers |
//! | `list` | collects the problems, and combines those with a common cause |
//! | `nodes`, `breakers`, `rules` | the problems that follow from the replicated state |
//! | `recorded` | the problems that only the leader can detect, which it writes to the log |

pub(crate) mod acknowledged;
mod blind_spots;
pub(crate) mod breakers;
pub(crate) mod list;
pub(crate) mod model;
mod nodes;
pub(crate) mod recorded;
mod rules;
pub(crate) mod severity;
