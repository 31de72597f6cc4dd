//! The state of the HTTP server.

use std::sync::Arc;

use secrecy::SecretString;

use crate::{
    agents::{HeartbeatLog, Receipts},
    cloud_state::CloudState,
    dialects::Dialect,
};

/// State shared by all HTTP handlers.
#[derive(Clone)]
pub(crate) struct Service {
    pub(crate) cloud_state: Arc<CloudState>,
    pub(crate) receipts: Arc<Receipts>,
    pub(crate) heartbeats: Arc<HeartbeatLog>,
    pub(crate) node_faults: Arc<crate::agents::NodeFaults>,
    pub(crate) token: Option<SecretString>,
    pub(crate) dialect: Dialect,
}
