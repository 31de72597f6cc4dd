//! Handlers for `navarch.ReplicaService`, which manages the Raft group.

mod add_replica;
pub(super) mod administration;
pub(super) mod backup_status;
mod change_level;
mod clocks;
mod get_level;
mod list_replicas;
mod promote_replica;
mod remove_replica;
mod save_snapshot;
mod support_data;
mod transfer_leader;

pub(super) use self::{
    add_replica::add_replica, change_level::change_level, get_level::get_level,
    list_replicas::list_replicas, promote_replica::promote_replica, remove_replica::remove_replica,
    save_snapshot::save_snapshot, support_data::get_support_data, transfer_leader::transfer_leader,
};
