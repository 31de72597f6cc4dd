//! The planner of levels 2 and 3, at which the state machine planned operations itself.

mod hand_over;
mod need;
mod step_results;
mod transition;

pub(crate) use need::need;
pub(crate) use transition::next_transition;
