use std::{
    future::ready,
    ops::ControlFlow,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt as _, stream};
use navarch_proto::fleet::{ExpireCommands, proposal::Kind};
use tokio_util::sync::CancellationToken;

use super::{Report, Reports, crash_point};
use crate::{Author, Committed, FleetStore, ProposeError, View};

/// How long a controller waits for a proposal to be applied. After this timeout the outcome is
/// unknown, and the controller resolves the outcome before it runs again.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of in-flight proposals per controller.
const MAX_IN_FLIGHT: usize = 64;

/// The replica cannot confirm that it is still the leader, so it must not cause external side
/// effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no quorum acknowledged this leader recently, so the action was skipped")]
pub struct LeaseUnconfirmed;

/// A controller's handle to the leader session. Proposals made through the handle are fenced: the
/// state machine rejects them once a newer session has opened.
#[derive(Clone)]
pub struct LeaderSession {
    controller: &'static str,
    session: u64,
    store: FleetStore,
    half_lease: Duration,
    ended: CancellationToken,
    /// Set while a proposal from this controller has an unknown outcome and may still be applied.
    unsettled: Arc<AtomicBool>,
    reports: Reports,
}

impl LeaderSession {
    #[doc(hidden)]
    pub fn new(session: u64, store: FleetStore, half_lease: Duration) -> Self {
        let (ended, unsettled) = (CancellationToken::new(), Arc::default());
        Self {
            controller: "leader",
            session,
            store,
            half_lease,
            ended,
            unsettled,
            reports: Reports::default(),
        }
    }

    /// Returns a handle to the same leader session for the named controller.
    #[doc(hidden)]
    pub fn of(&self, controller: &'static str) -> Self {
        Self { controller, unsettled: Arc::default(), ..self.clone() }
    }

    pub(super) fn with_reports(self, reports: Reports) -> Self {
        Self { reports, ..self }
    }

    /// Returns the reports of the controllers whose last pass had a failure.
    #[doc(hidden)]
    pub fn failed_passes(&self) -> Vec<navarch_proto::api::ControllerReport> {
        self.reports.failed()
    }

    /// Closes the leader session, which stops all controllers.
    #[doc(hidden)]
    pub fn end(&self) {
        self.ended.cancel();
    }

    /// Returns the session ID, which is the log index of the entry that opened the session.
    pub fn session(&self) -> u64 {
        self.session
    }

    /// Returns the fleet state as applied on this replica. The state includes every proposal
    /// acknowledged to this session.
    pub fn view(&self) -> View {
        self.store.view()
    }

    /// Returns the current time on the replicated clock, in milliseconds since the Unix epoch.
    pub fn now_ms(&self) -> u64 {
        self.store.log_time_ms()
    }

    /// Returns the fleet store, for reads.
    pub fn store(&self) -> &FleetStore {
        &self.store
    }

    /// Returns a token that is cancelled when the leader session closes.
    pub fn ended(&self) -> &CancellationToken {
        &self.ended
    }

    /// Submits a proposal for this controller. It is rejected if a newer leader session has opened.
    pub async fn propose(&self, kind: Kind) -> Result<Committed, ProposeError> {
        let deadline = self.store.clock().now() + PROPOSE_TIMEOUT;
        let author = Author::controller(self.controller, self.session);
        // The proposal's name is formatted only if crash points are enabled, because formatting can
        // take longer than the proposal itself.
        let verb =
            if crash_point::is_enabled() { verb(&kind, &self.view()) } else { String::new() };
        self.crash_point(&verb, "before");
        let proposed = self.store.propose(kind, &author, deadline).await;
        self.crash_point(&verb, "after");
        self.reports.passes().record_progress(self.controller);
        if let Err(ProposeError::Unknown { .. }) = proposed {
            self.unsettled.store(true, Ordering::Relaxed);
        }
        proposed
    }

    /// Proposes `steps` one at a time and records each outcome in `report`. Stops at an error that
    /// would also affect the remaining steps, such as loss of leadership.
    pub async fn apply_steps(
        &self,
        steps: impl IntoIterator<Item = Kind, IntoIter: Send> + Send,
        report: &mut Report,
    ) -> ControlFlow<()> {
        for step in steps {
            report.proposed(self.propose(step).await)?;
        }
        ControlFlow::Continue(())
    }

    /// Proposes independent `steps` concurrently, so that they share Raft round trips, and records
    /// each outcome in `report`. After an error that would also affect the remaining steps, no new
    /// step is started. In-flight steps are still awaited, so that the controller's next run sees
    /// their effects.
    pub async fn apply_steps_concurrently(
        &self,
        steps: impl IntoIterator<Item = Kind, IntoIter: Send> + Send,
        report: &mut Report,
    ) -> ControlFlow<()> {
        let broken = AtomicBool::new(false);
        let begun = stream::iter(steps).take_while(|_| ready(!broken.load(Ordering::Relaxed)));
        let mut proposed = pin!(begun.map(|step| self.propose(step)).buffered(MAX_IN_FLIGHT));
        let mut next = ControlFlow::Continue(());
        while let Some(outcome) = proposed.next().await {
            if report.proposed(outcome).is_break() {
                broken.store(true, Ordering::Relaxed);
                next = ControlFlow::Break(());
            }
        }
        next
    }

    /// Checks that a quorum acknowledged this leader within half of its lease. Call this
    /// immediately before every external side effect, because a partitioned leader is not notified
    /// that it was deposed.
    pub fn check_lease(&self) -> Result<(), LeaseUnconfirmed> {
        let confirmed = !self.ended.is_cancelled()
            && self.store.consensus().quorum_acknowledged_within(self.half_lease);
        if confirmed { Ok(()) } else { Err(LeaseUnconfirmed) }
    }

    /// Marks a point before or after a step at which a chaos test can kill the leader.
    pub fn crash_point(&self, step: &str, moment: &str) {
        crash_point::pass(|| format!("{}.{step}.{moment}", self.controller));
    }

    /// If an earlier proposal has an unknown outcome, waits until that proposal is either applied
    /// or certain never to be. Planning earlier could repeat a decision, such as launching an
    /// instance.
    pub(super) async fn settle(&self) -> Result<(), ProposeError> {
        if self.unsettled.load(Ordering::Relaxed) {
            // `ExpireCommands` serves as a barrier: a leader's entries are applied in order, so
            // once it is applied no earlier proposal is still pending. It is the only proposal that
            // is harmless at any time.
            self.propose(Kind::ExpireCommands(ExpireCommands {})).await?;
            self.unsettled.store(false, Ordering::Relaxed);
        }
        Ok(())
    }
}

/// Returns the proposal's variant name, for use in crash point names. For `AdvanceOperation`, the
/// name also has the cause, the step and the change: `AdvanceOperation.fault.drain.start`.
/// For `RecordAct`, it has the state.
fn verb(kind: &Kind, view: &View) -> String {
    if let Kind::AdvanceOperation(advance) = kind
        && let Some(operation) = view.fleet.node(&advance.node_id).and_then(|node| node.operation())
    {
        let change = format!("{:?}", advance.change()).to_lowercase();
        return format!("AdvanceOperation.{}.{}.{change}", operation.cause, advance.step);
    }
    if let Kind::RecordAct(act) = kind {
        return format!("RecordAct.{}", format!("{:?}", act.state()).to_lowercase());
    }
    let text = format!("{kind:?}");
    text.split('(').next().unwrap_or_default().to_owned()
}
