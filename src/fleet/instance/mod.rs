//! Cloud machines: their launch, adoption and termination.

pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod launch_failures;
mod launches;
pub(crate) mod machine_settings;
pub(crate) mod model;
mod queries;
pub(crate) mod state;
pub(crate) mod table;
