//! When rollouts start automatically, and when they may work.

pub(crate) mod drift;
pub(crate) mod windows;
