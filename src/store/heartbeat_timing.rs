//! The interval and the timeout of heartbeats.

use navarch_proto::fleet::Settings;

/// Returns the heartbeat interval for a fleet of `nodes`: the configured interval, increased as
/// needed to keep the total heartbeat rate within its limit.
pub fn interval_hint_ms(settings: &Settings, nodes: usize) -> u32 {
    let rate = u64::from(settings.max_heartbeats_per_second.max(1));
    let stretched = (nodes as u64).saturating_mul(1_000).div_ceil(rate);
    u32::try_from(settings.heartbeat_interval_ms.max(stretched)).unwrap_or(u32::MAX)
}

/// Returns a node's heartbeat timeout: the configured timeout or three times the node's assigned
/// interval, whichever is larger.
pub fn timeout_ms(settings: &Settings, assigned_interval_ms: u32) -> u64 {
    settings.heartbeat_timeout_ms.max(u64::from(assigned_interval_ms).saturating_mul(3))
}
