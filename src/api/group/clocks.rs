//! Warnings about clock skew between replicas.

use navarch_cluster::GroupStatus;
use navarch_config::format_millis;
use navarch_store::LeadershipState;

use crate::call::Api;

/// The smallest clock skew that causes a warning. Synchronized clocks differ by far less.
const MIN_SKEW_MS: u64 = 10_000;

/// Returns warnings about skew between this replica's wall clock and those of the other replicas.
/// The leader also compares its wall clock with the time in the Raft log.
pub(super) fn warnings(api: &Api, status: &GroupStatus) -> Vec<String> {
    let own = &status.name;
    let of_peers = status.replicas.iter().filter_map(|peer| {
        let offset = offset(api.replica().peer_report(peer.id)?.clock_ahead_ms)?;
        Some(format!(
            "the clock of {} is {offset} that of {own}; synchronize them with NTP",
            peer.name
        ))
    });
    let is_leading = matches!(api.store.leadership_state(), LeadershipState::Leading { .. });
    let ahead_ms = || api.store.log_time_ms().wrapping_sub(api.clock().wall_ms()).cast_signed();
    let of_fleet = is_leading.then(ahead_ms).and_then(offset).map(|offset| {
        format!(
            "the fleet's time, which is used for schedules and event timestamps, is {offset} the \
             clock of {own}; \"Clocks\" in docs/deploy.md explains how to correct it"
        )
    });
    of_peers.chain(of_fleet).collect()
}

fn offset(ahead_ms: i64) -> Option<String> {
    let rounded = (ahead_ms.unsigned_abs() + 500) / 1_000 * 1_000;
    let direction = if ahead_ms > 0 { "ahead of" } else { "behind" };
    (rounded >= MIN_SKEW_MS).then(|| format!("{} {direction}", format_millis(rounded)))
}
