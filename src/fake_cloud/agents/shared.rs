use std::sync::Arc;

use navarch_client::Client;
use navarch_host::Clock;
use tokio::sync::Semaphore;

use super::{credentials::Credentials, options::AgentOptions, receipts::Receipts};

/// State shared by all simulated agents.
#[derive(Clone)]
pub(super) struct Shared {
    pub(super) client: Client,
    pub(super) clock: Clock,
    pub(super) options: AgentOptions,
    pub(super) receipts: Arc<Receipts>,
    pub(super) calls: Arc<Semaphore>,
    pub(super) polls: Arc<Semaphore>,
    pub(super) credentials: Credentials,
}
