//! Random proposals for the property tests and the reference log.

mod breaker_steps;
mod details;
mod level_one_steps;
mod level_two_steps;
pub(crate) mod steps;
mod verdict_steps;
