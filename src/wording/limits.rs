//! The limits that appear in messages. They are documented in `navarch_fleet::limits`.

/// The maximum number of unfinished commands per node.
pub const MAX_OPEN_COMMANDS: usize = 100;
/// The maximum number of instances per pool.
pub const MAX_POOL_NODES: u32 = 200_000;
/// The maximum time to live of pool metrics.
pub const LONGEST_METRICS_TTL_MS: u64 = 60 * 60 * 1000;
/// The maximum number of API tokens.
pub const MAX_TOKENS: usize = 1_000;
/// The maximum number of pools per token.
pub const MAX_TOKEN_POOLS: usize = 100;
/// The maximum length of a token's name, in bytes.
pub const MAX_TOKEN_NAME_BYTES: usize = 64;
/// The maximum number of circuit breaker records.
pub const MAX_BREAKERS: usize = 10_000;
/// The maximum number of firing alerts.
pub const MAX_ALERTS: usize = 10_000;
