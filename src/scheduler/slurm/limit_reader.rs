//! Reads the Slurm limits that apply to pending jobs. A failed read only makes the demand estimate
//! less accurate, and `IdleCheck` corrects the estimate after a launch.

use std::{sync::Arc, time::Duration};

use navarch_host::{Clock, Instant, Mutex};

use super::{
    api::Api,
    job::{Job, Placement},
    limits::{License, Limits, Partition, Reservation},
    qos::Qos,
};
use crate::SchedulerError;

/// How often the QOS are read. They change rarely, and each read is a query of slurmdbd's database.
const QOS_INTERVAL: Duration = Duration::from_secs(30);
/// The delay before a failed read is retried. While slurmdbd hangs, slurmrestd lists no partitions
/// either, and each attempt delays the snapshot by the whole timeout.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// The cached result of listing one kind of Slurm object, such as partitions or licenses.
struct Listing<T> {
    items: Arc<[T]>,
    /// Why the last read failed, if it did.
    error: Option<String>,
    next_read: Option<Instant>,
}

struct Cache<T>(Mutex<Listing<T>>);

impl<T> Default for Cache<T> {
    fn default() -> Self {
        Self(Mutex::new(Listing { items: Arc::default(), error: None, next_read: None }))
    }
}

impl<T> Cache<T> {
    /// Refreshes the cache if a refresh is due. Returns the cached list, and the error if the last
    /// refresh failed.
    async fn get(
        &self,
        clock: &Clock,
        interval: Duration,
        read: Option<impl Future<Output = Result<Vec<T>, SchedulerError>>>,
    ) -> (Arc<[T]>, Option<String>) {
        let Some(read) = read else { return Default::default() };
        let lock = || self.0.lock();
        let is_due = lock().next_read.is_none_or(|at| at <= clock.now());
        if is_due {
            let result = read.await;
            let mut known = lock();
            known.next_read =
                Some(clock.now() + if result.is_ok() { interval } else { RETRY_INTERVAL });
            known.error = result.as_ref().err().map(ToString::to_string);
            if let Ok(items) = result {
                known.items = items.into();
            }
        }
        let known = lock();
        (Arc::clone(&known.items), known.error.clone())
    }
}

/// Reads and caches Slurm's limits. The cached limits stay in use after a failed read, because
/// slurmctld keeps enforcing them.
#[derive(Default)]
pub(super) struct LimitReader {
    partitions: Cache<Partition>,
    licenses: Cache<License>,
    reservations: Cache<Reservation>,
    qos: Cache<Qos>,
}

impl LimitReader {
    /// Returns the limits that matter to the pending jobs, and a warning if some cannot be read.
    pub(super) async fn read(
        &self,
        api: &Api,
        clock: &Clock,
        jobs: &[Job],
    ) -> (Limits, Option<String>) {
        let any = |needs: fn(&Job) -> bool| {
            jobs.iter().any(|job| matches!(job.placement(), Placement::Waits) && needs(job))
        };
        let partitions = any(|_| true).then(|| api.list("partitions"));
        let licenses = any(|job| !job.licenses.is_empty()).then(|| api.list("licenses"));
        let reservations = any(|job| !job.resv_name.is_empty()).then(|| api.list("reservations"));
        // QOS limits are queried only if a pending job has a QOS, which requires Slurm accounting.
        let qos = any(|job| !job.qos.is_empty()).then(|| api.list_accounting("qos"));
        let (partitions, licenses, reservations, qos) = tokio::join!(
            self.partitions.get(clock, Duration::ZERO, partitions),
            self.licenses.get(clock, Duration::ZERO, licenses),
            self.reservations.get(clock, Duration::ZERO, reservations),
            self.qos.get(clock, QOS_INTERVAL, qos),
        );
        let errors = [
            ("QOS limits", qos.1),
            ("partitions", partitions.1),
            ("licenses", licenses.1),
            ("reservations", reservations.1),
        ];
        let (kinds, errors): (Vec<_>, Vec<_>) =
            errors.into_iter().filter_map(|(kind, error)| Some((kind, error?))).unzip();
        let warning = errors.first().map(|error| {
            format!(
                "autoscaling demand may be inaccurate, because Slurm's {} cannot be read: {error}",
                kinds.join(" and ")
            )
        });
        let (partitions, licenses, reservations) = (partitions.0, licenses.0, reservations.0);
        let mut limits = Limits { partitions, licenses, reservations, ..Limits::default() };
        limits.count_running(&qos.0, jobs);
        (limits, warning)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use futures::FutureExt as _;
    use navarch_host::FakeClock;

    use super::*;

    #[test]
    fn failed_query_for_slurm_limits_returns_the_cached_limits_and_is_retried_after_a_minute() {
        let (fake, cache) = (FakeClock::new(0), Cache::default());
        let get = |seconds: u64, result: Result<Vec<u8>, SchedulerError>| {
            fake.skip(Duration::from_secs(seconds));
            let clock = Clock::fake(Arc::clone(&fake));
            let read = cache.get(&clock, Duration::ZERO, Some(ready(result)));
            let (items, error) = read.now_or_never().unwrap();
            (items.to_vec(), error.is_some())
        };
        assert_eq!(get(0, Ok(vec![1])), (vec![1], false));
        assert_eq!(get(1, Err(SchedulerError::Failed("late".to_owned()))), (vec![1], true));
        assert_eq!(get(59, Ok(vec![2])), (vec![1], true));
        assert_eq!(get(1, Ok(vec![2])), (vec![2], false));
    }
}
