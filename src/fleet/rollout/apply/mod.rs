//! Applies proposals about rollouts.

pub(crate) mod rollout_turns;
pub(crate) mod rollouts;
