//! Repairs and replaces lost and unhealthy nodes below feature level 2, while replicas of earlier
//! releases may still be in the group. This code is frozen; `operation` succeeds it.
//!
//! | module | contents |
//! |---|---|
//! | `candidate` | `ReplacementCandidate`: an instance that should be replaced, and why |
//! | `repairs` | the steps of an in-place repair, which is tried before a replacement |
//! | `preflight` | the check that a new machine must pass before it accepts work |
//! | `planner` | `ReplacementPlanner`: plans replacements within each pool's disruption budget |
//! | `replacer` | the controller that applies the plan |

pub(crate) mod candidate;
mod planner;
mod preflight;
mod repairs;
pub(crate) mod replacer;
