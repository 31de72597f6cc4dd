use navarch_store::{View, backup::Outcomes};
use prometheus_client::{
    metrics::{counter::Counter, gauge::Gauge},
    registry::Registry,
};

/// Registers the backup metrics. The last backup time applies to the whole group, so every replica
/// that knows it reports it. The counters cover only this replica.
pub(crate) fn register(registry: &mut Registry, outcomes: &Outcomes, view: &View) {
    if let Some(last) = outcomes.newest(&view.fleet) {
        let time = Gauge::<i64>::default();
        time.set(i64::try_from(last.taken_ms / 1_000).unwrap_or(i64::MAX));
        let help =
            "Time of the replica group's last successful backup, in seconds since the Unix epoch";
        registry.register("last_backup_timestamp_seconds", help, time);
    }
    let (successes, failures) = outcomes.counts();
    for (name, help, value) in [
        ("backup_successes", "Scheduled backups that this replica saved", successes),
        ("backup_failures", "Backup attempts that failed on this replica", failures),
    ] {
        let counter = Counter::<u64>::default();
        counter.inc_by(value);
        registry.register(name, help, counter);
    }
}
