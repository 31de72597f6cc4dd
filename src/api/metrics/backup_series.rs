use navarch_store::{View, backup::Outcomes};
use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};

/// Adds what came of backups. The time of the last one is the group's, so that each replica that knows one tells it; the
/// counts are this replica's own.
pub(crate) fn register(registry: &mut Registry, outcomes: &Outcomes, view: &View) {
    if let Some(last) = outcomes.newest(&view.fleet) {
        let time = Gauge::<i64>::default();
        time.set(i64::try_from(last.taken_ms / 1_000).unwrap_or(i64::MAX));
        let help = "When the group's newest good backup was taken, in seconds since the Unix epoch";
        registry.register("last_backup_timestamp_seconds", help, time);
    }
    let (successes, failures) = outcomes.counts();
    for (name, help, value) in [
        ("backup_successes", "Backups that this replica saved by schedule", successes),
        ("backup_failures", "Attempts of this replica at a backup that failed", failures),
    ] {
        let counter = Counter::<u64>::default();
        counter.inc_by(value);
        registry.register(name, help, counter);
    }
}
