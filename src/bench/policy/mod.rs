//! Measures the cost of health policy evaluation, without a control plane.
//!
//! | file | contents |
//! |---|---|
//! | `hostile` | the most expensive policies that pass validation, and a worst-case event |
//! | `timing` | timing the evaluations |

pub mod hostile;
mod timing;

pub use self::timing::Timing;
