use std::sync::Arc;

/// Reads an environment variable, whose value may be a secret.
pub type Environment = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;
