use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use navarch_client::{CallError, CallOptions, Client, Rpc};
use navarch_host::{Clock, Instant, Spawner, TaskHandle};
use tokio_util::sync::CancellationToken;

use super::{
    error::Error,
    measure::Measure,
    report::{Outcome, Report},
    target::{Console, Target},
};

/// Interval between progress updates.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Target number of concurrent calls per connection. A replica accepts about 200.
const CALLS_PER_CONNECTION: usize = 64;

/// Maximum number of connections to each replica.
const MAX_CONNECTIONS: usize = 8;

/// The state shared by all workers of a load generator.
#[derive(Clone)]
pub(super) struct Load {
    client: Client,
    options: CallOptions,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    measure: Arc<Measure>,
    stop: CancellationToken,
    console: Arc<dyn Console>,
}

impl Load {
    /// Creates a load generator sized for `in_flight` concurrent calls.
    pub(super) fn new(
        target: &Target,
        in_flight: usize,
        connections: Option<usize>,
    ) -> Result<Self, Error> {
        let mut options = target.client_options.clone();
        options.connections_per_replica = connections
            .unwrap_or_else(|| in_flight.div_ceil(CALLS_PER_CONNECTION))
            .clamp(1, MAX_CONNECTIONS);
        Ok(Self {
            client: Client::new(&target.endpoints, options).map_err(Error::Client)?,
            options: target.call_options.clone(),
            clock: target.clock.clone(),
            spawner: Arc::clone(&target.spawner),
            measure: Arc::new(Measure::new()),
            stop: target.stop.clone(),
            console: Arc::clone(&target.console),
        })
    }

    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    pub(super) fn options(&self) -> &CallOptions {
        &self.options
    }

    /// Returns the token that is canceled when the user interrupts the benchmark.
    pub(super) fn stop(&self) -> &CancellationToken {
        &self.stop
    }

    pub(super) fn options_mut(&mut self) -> &mut CallOptions {
        &mut self.options
    }

    /// Returns a copy of this load generator with empty measurements.
    pub(super) fn with_new_measurements(&self) -> Self {
        Self { measure: Arc::new(Measure::new()), ..self.clone() }
    }

    /// Returns whether the user interrupted the benchmark.
    pub(super) fn stopped(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Returns the measurements recorded so far.
    pub(super) fn measure(&self) -> &Measure {
        &self.measure
    }

    /// Adds the examples of the recorded errors to `report`.
    pub(super) fn outcome(&self, report: Report) -> Outcome {
        Outcome { report, examples: self.measure.examples() }
    }

    pub(super) fn message(&self, text: &str) {
        self.console.message(text);
    }

    /// Makes a call that is not measured. `what` names the operation in errors.
    pub(super) async fn prepare<R: Rpc>(
        &self,
        what: &'static str,
        request: R::Request,
    ) -> Result<R::Response, Error> {
        let answer = self.client.call::<R>(request, &self.options).await;
        Ok(answer.map_err(|error| Error::Call { what, error: Box::new(error) })?.message)
    }

    /// Runs `clients` workers for `duration`. Each worker starts its next call when the previous
    /// one finishes. `request` builds a request from the worker's index and call count.
    pub(super) async fn closed_loops<R>(
        &self,
        clients: usize,
        duration: Duration,
        request: impl Fn(usize, u64) -> R::Request + Clone + Send + 'static,
    ) -> Duration
    where
        R: Rpc + 'static,
    {
        let started = self.clock.now();
        let end = started + duration;
        let workers = (0..clients).map(|worker| {
            let (load, request) = (self.clone(), request.clone());
            self.spawner.spawn("bench worker", async move {
                for count in 0.. {
                    let now = load.clock.now();
                    if now >= end || load.stop.is_cancelled() {
                        break;
                    }
                    load.call::<R>(request(worker, count), now).await;
                }
            })
        });
        let workers: Vec<_> = workers.collect();
        self.join(workers, started).await
    }

    /// Makes calls on a fixed schedule, regardless of whether earlier calls have finished, up to
    /// the schedule's concurrency limit. Latency is measured from each call's scheduled time.
    pub(super) async fn open_loop<R>(
        &self,
        schedule: Schedule,
        request: impl Fn(u64) -> R::Request + Clone + Send + 'static,
    ) -> Duration
    where
        R: Rpc + 'static,
    {
        let load = self.clone();
        self.open_loop_of(schedule, move |number| {
            let (load, request) = (load.clone(), request(number));
            async move { load.client.call::<R>(request, &load.options).await.map(drop) }
        })
        .await
    }

    /// Like `open_loop`, but runs an arbitrary operation `act` instead of a single RPC.
    pub(super) async fn open_loop_of<F>(
        &self,
        Schedule { total, spacing, in_flight }: Schedule,
        act: impl Fn(u64) -> F + Clone + Send + 'static,
    ) -> Duration
    where
        F: Future<Output = Result<(), CallError>> + Send,
    {
        let started = self.clock.now();
        let next = Arc::new(AtomicU64::new(0));
        let workers = (0..in_flight).map(|_| {
            let (load, act, next) = (self.clone(), act.clone(), Arc::clone(&next));
            self.spawner.spawn("bench worker", async move {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= total || load.stop.is_cancelled() {
                        break;
                    }
                    let due = started + spacing.of(number);
                    tokio::select! {
                        biased;
                        () = load.stop.cancelled() => break,
                        () = load.clock.sleep_until(due) => {}
                    }
                    load.count(act(number).await, due);
                }
            })
        });
        let workers: Vec<_> = workers.collect();
        self.join(workers, started).await
    }

    async fn call<R: Rpc>(&self, request: R::Request, counted_from: Instant) {
        let result = self.client.call::<R>(request, &self.options).await;
        self.count(result.map(drop), counted_from);
    }

    fn count(&self, result: Result<(), CallError>, counted_from: Instant) {
        match result {
            Ok(()) => self.measure.succeeded(self.clock.now().since(counted_from)),
            Err(error) => self.measure.failed(error.code_name(), || error.to_string()),
        }
    }

    /// Waits for all workers while printing progress, and returns the elapsed time.
    async fn join(&self, workers: Vec<TaskHandle>, started: Instant) -> Duration {
        let progress = self.console.progress();
        let all = async {
            for worker in workers {
                worker.join().await;
            }
        };
        let mut all = std::pin::pin!(all);
        let mut before = 0;
        while self.clock.timeout(PROGRESS_INTERVAL, &mut all).await.is_err() {
            let (ok, failed) = self.measure.call_counts();
            let seconds = self.clock.now().since(started).as_secs_f64();
            let p99 = self.measure.p99_ms();
            let rate = ok - before;
            progress.update(&format!(
                "after {seconds:.0} s: {ok} ok, {failed} failed, {rate} calls/s, p99 latency \
                 {p99:.2} ms"
            ));
            before = ok;
        }
        progress.finish();
        self.clock.now().since(started)
    }
}

/// The schedule of an open-loop benchmark.
#[derive(Clone, Copy, Debug)]
pub(super) struct Schedule {
    /// Total number of calls.
    pub(super) total: u64,
    /// Time between consecutive calls.
    pub(super) spacing: Spacing,
    /// Maximum number of concurrent calls.
    pub(super) in_flight: usize,
}

/// A rate of `parts` calls per `interval`. Storing the ratio avoids the drift that a rounded
/// per-call delay would accumulate over hours.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spacing {
    /// The period over which `parts` calls are spread.
    pub(super) interval: Duration,
    /// Number of calls per interval, at least 1.
    pub(super) parts: u64,
}

impl Spacing {
    /// Returns the scheduled time of call `number`, relative to the start.
    pub(super) fn of(self, number: u64) -> Duration {
        let nanos = self.interval.as_nanos() * u128::from(number) / u128::from(self.parts.max(1));
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// Returns the number of calls scheduled within `duration`.
    pub(super) fn within(self, duration: Duration) -> u64 {
        let interval = self.interval.as_nanos().max(1);
        let calls = duration.as_nanos() * u128::from(self.parts) / interval;
        u64::try_from(calls).unwrap_or(u64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn benchmark_requests_are_spread_evenly_over_the_interval() {
        let spacing = Spacing { interval: Duration::from_secs(10), parts: 130_000 };
        assert_eq!(spacing.within(Duration::from_secs(60)), 780_000);
        assert_eq!(spacing.of(0), Duration::ZERO);
        assert_eq!(spacing.of(13_000), Duration::from_secs(1));
        assert_eq!(spacing.of(780_000), Duration::from_secs(60));
    }
}
