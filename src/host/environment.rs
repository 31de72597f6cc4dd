use std::sync::Arc;

/// The environment variables that hold a replica's tokens, which no child process may inherit.
pub const TOKEN_VARIABLES: [&str; 4] = [
    "NAVARCH_AUTH_TOKEN",
    "NAVARCH_AGENT_TOKEN",
    "NAVARCH_AUTH_TOKEN_OLD",
    "NAVARCH_AGENT_TOKEN_OLD",
];

/// Reads an environment variable, whose value may be a secret.
pub type Environment = Arc<dyn Fn(&str) -> Option<String> + Send + Sync>;
