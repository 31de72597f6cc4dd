use std::{sync::Arc, time::Duration};

use super::{picker::Picker, slot::Dialler};

/// What all clones of a client, and its calls, share.
pub(super) struct Inner {
    pub(super) picker: Picker,
    pub(super) dialler: Arc<Dialler>,
    pub(super) unreachable_after: Option<Duration>,
    /// All replicas for messages, comma-separated.
    pub(super) endpoints: String,
}
