//! What only the leader does: its session, and the control loops that run while the session lasts.
//!
//! | file | holds |
//! |---|---|
//! | `controller` | [`Controller`]: the trait behind every control loop |
//! | `crash_point` | where a chaos run may have a leader die |
//! | `driver` | runs controllers: period, wake-ups, last report |
//! | `report` | [`Report`] and [`Reports`]: a controller's last result |
//! | `session` | [`Leader`]: opens a session behind a barrier, and ends it when leadership ends |
//! | `leader_session` | [`LeaderSession`]: what a controller may use while its session lasts |
//! | `wake_ups` | wakes controllers as events of their kinds appear |

mod controller;
mod crash_point;
mod driver;
mod leader_session;
mod report;
mod session;
mod wake_ups;

#[allow(deprecated, reason = "programs that use the old names go on working")]
pub use self::leader_session::{Doubt, Tenure};
pub use self::{
    controller::Controller,
    leader_session::{LeaderSession, LeaseUnconfirmed},
    report::{Report, Reports},
    session::{ControllerSet, Leader, LeaderParts},
};
