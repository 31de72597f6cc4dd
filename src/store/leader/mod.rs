//! Leader-only logic: the leader session and the controllers that run during it.
//!
//! | file | contents |
//! |---|---|
//! | `controller` | [`Controller`]: the trait that every control loop implements |
//! | `crash_point` | points at which a chaos test can kill the leader |
//! | `runner` | runs controllers periodically and on events, and records their reports |
//! | `report` | [`Report`] and [`Reports`]: the result of each controller's last pass |
//! | `session` | [`Leader`]: opens a session behind a barrier and closes it on loss of leadership |
//! | `leader_session` | [`LeaderSession`]: a controller's handle to the current session |
//! | `watchdog` | notices a controller that has stalled |
//! | `event_triggers` | wakes controllers when events of the subscribed kinds occur |

mod controller;
pub(crate) mod crash_point;
mod event_triggers;
mod leader_session;
mod report;
mod runner;
mod session;
mod watchdog;

#[doc(hidden)]
pub use self::watchdog::{Stall, Watchdog};
pub use self::{
    controller::Controller,
    leader_session::{LeaderSession, LeaseUnconfirmed},
    report::{Report, Reports},
    session::{ControllerSet, Leader, LeaderParts},
};
