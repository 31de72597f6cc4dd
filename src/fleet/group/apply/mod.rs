//! Applies proposals about the replica group.

pub(crate) mod adopt_mode;
pub(crate) mod begin_adoption;
pub(crate) mod end_adoption;
pub(crate) mod open_session;
pub(crate) mod record_administration;
pub(crate) mod record_backup;
pub(crate) mod set_level;
pub(crate) mod stand_down;
