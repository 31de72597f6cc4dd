use std::{sync::Arc, time::Duration};

use super::{latest_restore::LatestRestore, picker::Picker, slot::Dialler};

/// State shared by all clones of a client and their calls.
pub(super) struct Inner {
    pub(super) picker: Picker,
    pub(super) dialler: Arc<Dialler>,
    pub(super) unreachable_after: Option<Duration>,
    pub(super) latest_restore: LatestRestore,
    /// The comma-separated list of replicas, for error messages.
    pub(super) endpoints: String,
    /// The first replica to which no token may be sent.
    pub(super) exposed: Option<Arc<str>>,
}
