//! Access to the replica's environment variables.

use std::sync::Arc;

/// A function that looks up an environment variable.
pub type Environment = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;
