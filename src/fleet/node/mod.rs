//! Nodes: their registration, liveness, scheduling state and commands.

pub(crate) mod agent_version;
pub(crate) mod apply;
mod blind_nodes;
pub(crate) mod codec;
pub(crate) mod command;
pub(crate) mod command_codec;
pub(crate) mod command_table;
pub(crate) mod coverage;
mod gpu_holders;
pub(crate) mod inventory;
pub(crate) mod liveness;
pub(crate) mod machine_facts;
pub(crate) mod model;
mod queries;
mod recent_request_ids;
pub(crate) mod scheduling_state;
pub(crate) mod state;
pub(crate) mod table;
pub(crate) mod track_record;
