//! Repairs and replaces lost and unhealthy nodes.
//!
//! | file | contents |
//! |---|---|
//! | `candidate` | `ReplacementCandidate`: an instance that should be replaced, and why |
//! | `repairs` | the steps of an in-place repair, which is tried before a replacement |
//! | `host_repairs` | the controller that reports faulty hosts to their providers |
//! | `preflight` | the check that a new machine must pass before it accepts work |
//! | `restarter` | the controller that restarts lost machines through their provider |
//! | `planner` | `ReplacementPlanner`: plans replacements within each pool's disruption budget |
//! | `replacer` | the controller that applies the plan |

pub(super) mod candidate;
pub(super) mod host_repairs;
pub(super) mod planner;
pub(super) mod preflight;
pub(super) mod repairs;
pub(super) mod replacer;
pub(super) mod restarter;
