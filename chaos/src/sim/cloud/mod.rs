//! An in-memory version of `navarch fake-cloud`, with the same instances, faults and audit log but
//! no HTTP.
//!
//! | file | purpose |
//! |---|---|
//! | `model` | [`CloudModel`]: the ground truth of instances, audit log and agents |
//! | `client` | [`CloudClient`]: a replica's client, which applies request faults |

mod client;
mod model;

pub(super) use client::CloudClient;
pub(super) use model::{CloudModel, now_ms};
