use std::sync::Arc;

use navarch_client::{CallOptions, ClientOptions};
use navarch_host::{Clock, Spawner};
use tokio_util::sync::CancellationToken;

/// The provider of every node that a benchmark registers.
pub const PROVIDER: &str = "bench";

/// The replica group that a load generator calls, and the environment that the generator runs in.
pub struct Target {
    /// Replica addresses, as `host:port` or URLs.
    pub endpoints: Vec<String>,
    /// The token and the TLS options.
    pub client_options: ClientOptions,
    /// The timeout of each call.
    pub call_options: CallOptions,
    /// Schedules and times the calls.
    pub clock: Clock,
    /// Spawns the workers.
    pub spawner: Arc<dyn Spawner>,
    /// Ends the benchmark early. A benchmark may also cancel it when it finishes.
    pub stop: CancellationToken,
    /// Receives progress messages.
    pub console: Arc<dyn Console>,
}

/// Shows what a running benchmark is doing.
pub trait Console: Send + Sync {
    /// Shows a message that stays visible.
    fn message(&self, text: &str);
    /// Starts the progress line of one phase.
    fn progress(&self) -> Box<dyn ProgressLine>;
}

/// A line that is updated while a phase of a benchmark runs.
pub trait ProgressLine: Send {
    /// Replaces the line's text.
    fn update(&self, text: &str);
    /// Removes the line.
    fn finish(self: Box<Self>);
}
