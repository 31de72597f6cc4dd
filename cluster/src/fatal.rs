use std::{error::Error, fmt, process, sync::Arc};

use navarch_host::log_queue;

/// The exit code after a fatal fault. A rejected CLI command exits with the same code.
const FAULT_EXIT_CODE: i32 = 1;

/// The handler for fatal faults, such as a failed write or sync, an entry that cannot be
/// applied, or a background task that panics. In production the process exits. A test may observe the fault instead, and the replica
/// then acknowledges no more writes.
#[derive(Clone)]
pub struct FatalHook(Arc<Hook>);

type Hook = dyn Fn(&(dyn Error + 'static)) + Send + Sync;

impl FatalHook {
    /// Returns a hook that logs the fault, prints it to standard error and exits the process.
    pub fn exit() -> Self {
        Self::new(|fault| {
            tracing::error!(%fault, "replica is stopping after a fatal fault");
            log_queue::write(format!("navarch: fatal: {fault}\n"));
            log_queue::flush();
            process::exit(FAULT_EXIT_CODE);
        })
    }

    /// Returns a hook that passes the fault to `hook` instead of exiting.
    pub fn new(hook: impl Fn(&(dyn Error + 'static)) + Send + Sync + 'static) -> Self {
        Self(Arc::new(hook))
    }

    /// Reports `fault`. With [`FatalHook::exit`], this call does not return.
    #[doc(hidden)]
    pub fn report(&self, fault: &(dyn Error + 'static)) {
        (self.0)(fault);
    }
}

impl fmt::Debug for FatalHook {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("FatalHook")
    }
}
