//! The limits that the texts name. `navarch_fleet::limits` describes them.

/// Unfinished commands per node.
pub const MAX_OPEN_COMMANDS: usize = 100;
/// Instances per pool.
pub const MAX_POOL_NODES: u32 = 200_000;
/// The time to live of pool metrics.
pub const LONGEST_METRICS_TTL_MS: u64 = 60 * 60 * 1000;
/// API tokens.
pub const MAX_TOKENS: usize = 1_000;
/// Pools per token.
pub const MAX_TOKEN_POOLS: usize = 100;
/// Bytes in a token's name.
pub const MAX_TOKEN_NAME_BYTES: usize = 64;
/// Breaker records.
pub const MAX_BREAKERS: usize = 10_000;
/// Firing alerts.
pub const MAX_ALERTS: usize = 10_000;
