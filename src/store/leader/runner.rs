use std::{panic::AssertUnwindSafe, sync::Arc, time::Duration};

use futures::FutureExt as _;
use navarch_host::{Spawner, TaskHandle, panic_message};
use navarch_util::doubled;
use tokio::sync::Notify;

use super::{Controller, LeaderSession, Report, Reports, event_triggers::EventTriggers};

/// Minimum delay between two runs of a controller, so that a burst of events triggers only one run.
const MIN_PASS_DELAY: Duration = Duration::from_millis(100);
/// Maximum delay before an event makes a controller run. The delay doubles with each consecutive
/// event-triggered run, so that two controllers that undo each other's work cannot keep the leader
/// busy.
const MAX_PASS_DELAY: Duration = Duration::from_secs(2);

/// Minimum interval between polls of the event log for events that trigger a controller.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs the controller tasks of one leader session.
pub(super) struct ControllerRunner {
    tasks: Vec<TaskHandle>,
}

impl ControllerRunner {
    /// Spawns one task per controller, and one task that wakes the controllers on events.
    pub(super) fn start(
        controllers: Vec<Box<dyn Controller>>,
        leader: &LeaderSession,
        reports: &Reports,
        spawner: &Arc<dyn Spawner>,
    ) -> Self {
        let last_index = leader.view().fleet.last_event_index();
        let mut triggers = EventTriggers::default();
        let mut tasks: Vec<_> = controllers
            .into_iter()
            .map(|controller| {
                let wake = triggers.subscribe(&*controller);
                let leader = leader.of(controller.name()).with_reports(reports.clone());
                spawner.spawn("controller", run(controller, wake, leader, reports.clone()))
            })
            .collect();
        let ended = leader.ended().clone();
        let waking = triggers.run(leader.store().paced_views(POLL_INTERVAL), last_index);
        tasks.push(spawner.spawn("controller-wake-ups", async move {
            ended.run_until_cancelled_owned(waking).await;
        }));
        Self { tasks }
    }

    /// Waits for all controller tasks to exit. The leader session must already be cancelled.
    pub(super) async fn join(self) {
        for task in self.tasks {
            task.join().await;
        }
    }
}

async fn run(
    mut controller: Box<dyn Controller>,
    wake: Arc<Notify>,
    leader: LeaderSession,
    reports: Reports,
) {
    let ended = leader.ended().clone();
    // Canceling a controller in the middle of a run is safe: each intent is committed to the Raft
    // log before its side effect, and the next leader session resumes unfinished work.
    let passes = passes(&mut *controller, &wake, &leader, &reports);
    ended.run_until_cancelled_owned(passes).await;
}

async fn passes(
    controller: &mut dyn Controller,
    wake: &Notify,
    leader: &LeaderSession,
    reports: &Reports,
) {
    let clock = leader.store().clock().clone();
    let mut delay = MIN_PASS_DELAY;
    loop {
        // Pending wake-ups are cleared, because the controller run that starts now sees the events
        // that caused them.
        let _ = wake.notified().now_or_never();
        let started = clock.now();
        let watched =
            (!controller.has_own_timeouts()).then(|| reports.passes().begin(controller.name()));
        let report = pass(controller, leader).await;
        if report.failed > 0 {
            tracing::warn!(
                controller = controller.name(),
                failed = report.failed,
                error = report.last_error,
            );
        }
        let took = clock.now().since(started);
        reports.record(controller.name(), clock.wall_ms(), took, &report);

        // The interval is measured from the start of a controller run, so that slow runs do not
        // shift the schedule.
        let ended = clock.now();
        let period = controller.period(&leader.view().fleet, leader.now_ms());
        drop(watched);
        let due = (started + period).max(ended + MIN_PASS_DELAY);
        delay = match clock.timeout_at(due, wake.notified()).await {
            Ok(()) => {
                clock.sleep_until(due.min(ended + delay)).await;
                doubled(delay, 1).min(MAX_PASS_DELAY)
            }
            Err(_) => MIN_PASS_DELAY,
        };
    }
}

/// Runs a controller once. A panic is reported as a failed run, so that a bug does not stop the
/// controller for the rest of the leader session.
async fn pass(controller: &mut dyn Controller, leader: &LeaderSession) -> Report {
    let fleet = leader.view().fleet;
    let stopped = match fleet.adoption() {
        Some(_) => Some("paused: the fleet is in adopt mode after a snapshot restore".to_owned()),
        None => leader.store().superseded(),
    };
    if let Some(summary) = stopped.filter(|_| !controller.works_while_adopting()) {
        return Report { summary, ..Report::default() };
    }
    if let Err(error) = leader.settle().await {
        let mut report = Report::default();
        report.fail(format!(
            "the outcome of an earlier write by this controller is still unknown: {error}"
        ));
        return report;
    }
    let reconciled = AssertUnwindSafe(controller.reconcile(leader)).catch_unwind().await;
    reconciled.unwrap_or_else(|panic| {
        let mut report = Report::default();
        report.fail(format!("panicked: {}", panic_message(&*panic)));
        report
    })
}

#[cfg(test)]
#[path = "runner_test.rs"]
mod tests;
