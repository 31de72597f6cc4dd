use std::fmt::Display;

use navarch_proto::api::{FieldChange, FleetEvent};
use navarch_util::truncated;

use crate::{ids::PoolName, limits::MAX_REASON_BYTES, time::LogTime};

macro_rules! event_kinds {
    ($($(#[$doc:meta])+ $name:ident = $text:literal;)+) => {
        /// The kind of a fleet event. Its string form is the `kind` field on the wire.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum EventKind {
            $($(#[$doc])+ $name,)+
        }

        impl EventKind {
            /// All event kinds.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// Returns the event's `kind` field as it appears in API responses.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)+
                }
            }
        }
    };
}

event_kinds! {
    /// A replica began to act as the leader.
    SessionOpened = "session-opened";
    /// The fleet's configuration was replaced.
    FleetSpecApplied = "fleet-spec-applied";
    /// The health policy's text changed.
    PolicyChanged = "policy-changed";
    /// A provider was added to the configuration.
    ProviderAdded = "provider-added";
    /// A provider's configuration changed.
    ProviderChanged = "provider-changed";
    /// A provider is no longer configured and is retained until its instances are terminated.
    ProviderRetiring = "provider-retiring";
    /// A provider was removed from the configuration.
    ProviderRemoved = "provider-removed";
    /// A pool was added to the configuration.
    PoolCreated = "pool-created";
    /// A pool's configuration changed.
    PoolChanged = "pool-changed";
    /// A pool is no longer configured. Its instances are drained and terminated.
    PoolRetiring = "pool-retiring";
    /// A pool was removed from the configuration.
    PoolRemoved = "pool-removed";
    /// An operator set a pool's target size.
    PoolScaled = "pool-scaled";
    /// The autoscaler made a decision for a pool, possibly to keep the current target.
    PoolDecided = "pool-decided";
    /// Launches for a pool are blocked.
    PoolHeld = "pool-held";
    /// Launches for a pool are no longer blocked.
    PoolReleased = "pool-released";
    /// An operator paused a pool.
    PoolPaused = "pool-paused";
    /// An operator resumed a pool.
    PoolResumed = "pool-resumed";
    /// Instance replacements in a pool are on hold.
    ReplacementHeld = "replacement-held";
    /// Instance replacements in a pool resumed.
    ReplacementReleased = "replacement-released";
    /// A node registered, for the first time or again.
    NodeRegistered = "node-registered";
    /// A node was matched to the instance that it runs on.
    NodeJoined = "node-joined";
    /// A node was unlinked from an instance that it does not run on.
    NodeUnjoined = "node-unjoined";
    /// A node's reported health changed (`health`), or a fault was set or cleared (`latched`).
    NodeHealthChanged = "node-health-changed";
    /// An operator or a site's script reported a fault, of one `gpu` or of the machine.
    NodeFaultReported = "node-fault-reported";
    /// A node was cordoned and accepts no new work.
    NodeCordoned = "node-cordoned";
    /// A node was uncordoned and accepts work again.
    NodeUncordoned = "node-uncordoned";
    /// A node started draining.
    NodeDraining = "node-draining";
    /// The workload system accepted a drain.
    NodeDrainAccepted = "node-drain-accepted";
    /// The workload system refused a drain.
    NodeDrainRefused = "node-drain-refused";
    /// A node finished draining.
    NodeDrained = "node-drained";
    /// A node sent no heartbeat within its timeout.
    NodeLost = "node-lost";
    /// A lost node resumed sending heartbeats.
    NodeFound = "node-found";
    /// A node's machine was terminated.
    NodeTerminated = "node-terminated";
    /// A node's record was removed.
    NodeForgotten = "node-forgotten";
    /// A command was queued for a node.
    CommandQueued = "command-queued";
    /// Commands were delivered to a node's agent.
    CommandDelivered = "command-delivered";
    /// A command finished.
    CommandFinished = "command-finished";
    /// A command's deadline passed.
    CommandExpired = "command-expired";
    /// A launch request was recorded.
    InstanceRequested = "instance-requested";
    /// A provider launched a machine.
    InstanceBought = "instance-bought";
    /// An instance's node registered.
    InstanceRunning = "instance-running";
    /// A launch request or a machine failed.
    InstanceFailed = "instance-failed";
    /// An instance was marked for termination.
    InstanceTerminating = "instance-terminating";
    /// A provider confirmed that a machine is gone.
    InstanceTerminated = "instance-terminated";
    /// A replacement was canceled, because the old instance is kept or the new one failed.
    ReplacementCancelled = "replacement-cancelled";
    /// A provider listed a machine with the fleet's label that matches no instance record.
    OrphanFound = "orphan-found";
    /// An invalid state transition of an instance was rejected.
    InstanceTransitionRefused = "instance-transition-refused";
    /// An instance's record was dropped after its retention.
    InstanceDropped = "instance-dropped";
    /// Launches for a provider, region and instance type are paused temporarily.
    CapacityBackoff = "capacity-backoff";
    /// An operator released a GPU from quarantine.
    GpuForgiven = "gpu-forgiven";
    /// The fleet was restored from a snapshot and entered adopt mode.
    AdoptionBegun = "adoption-begun";
    /// An operator ended adopt mode, which suspends launches and terminations after a restore.
    AdoptionEnded = "adoption-ended";
    /// A machine with the fleet's label was adopted as an instance.
    InstanceAdopted = "instance-adopted";
    /// A health rule in shadow (dry-run) mode matched a node, whose health was left unchanged.
    HealthRuleShadowed = "health-rule-shadowed";
    /// A health rule could not be evaluated.
    HealthRuleFailed = "health-rule-failed";
    /// A circuit breaker opened because too many nodes failed. While it is open, its nodes are
    /// neither declared lost nor replaced.
    BreakerOpened = "breaker-opened";
    /// A circuit breaker closed, so its nodes can again be declared lost and replaced.
    BreakerClosed = "breaker-closed";
    /// An operator forced a breaker open or closed.
    BreakerOverridden = "breaker-overridden";
    /// A circuit breaker's override ended, so it opens and closes automatically again.
    BreakerReset = "breaker-reset";
    /// The group's feature level was raised.
    LevelRaised = "level-raised";
    /// A pool's next launch is delayed because earlier instances never became ready.
    LaunchBackoff = "launch-backoff";
    /// A pool's launch backoff was cleared.
    PoolRetried = "pool-retried";
    /// Another group, restored from a snapshot, manages the fleet's machines.
    FleetSuperseded = "fleet-superseded";
    /// An API token was created.
    TokenCreated = "token-created";
    /// A token received a new secret.
    TokenRotated = "token-rotated";
    /// A token was revoked.
    TokenRevoked = "token-revoked";
    /// A node's secret was cleared, so that its agent can register with a new secret.
    NodeSecretReset = "node-secret-reset";
    /// A replica was admitted to the group.
    ReplicaAdded = "replica-added";
    /// A replica became a voter.
    ReplicaPromoted = "replica-promoted";
    /// A replica was removed from the group.
    ReplicaRemoved = "replica-removed";
    /// An operator transferred leadership to another replica.
    LeaderTransferred = "leader-transferred";
    /// An operator saved a snapshot of the fleet state.
    SnapshotSaved = "snapshot-saved";
    /// An operator pinned the group's feature level.
    LevelHeld = "level-held";
    /// The group's feature level was unpinned.
    LevelReleased = "level-released";
    /// A replica rejected calls with invalid tokens.
    CallsRefused = "calls-refused";
    /// An alert started firing.
    AlertFiring = "alert-firing";
    /// An alert was resolved.
    AlertResolved = "alert-resolved";
    /// A node was cordoned in its scheduler, outside Navarch.
    NodeCordonedInScheduler = "node-cordoned-in-scheduler";
    /// A scheduler cordon that was set outside Navarch was removed.
    NodeUncordonedInScheduler = "node-uncordoned-in-scheduler";
    /// Scale-down of a pool is on hold.
    ScaleDownHeld = "scale-down-held";
    /// Scale-down of a pool resumed.
    ScaleDownReleased = "scale-down-released";
    /// A node became a spare of its pool.
    SpareReserved = "spare-reserved";
    /// A spare node was put into service.
    SpareActivated = "spare-activated";
    /// An instance moved between two pools that share spares.
    InstanceMoved = "instance-moved";
    /// A provider reported a machine as running, and its agent had not registered yet.
    InstanceBooted = "instance-booted";
    /// An operation was created on a node. Its first step starts when the safety rules allow it.
    OperationCreated = "operation-created";
    /// An operation's goal changed, for example to a more disruptive repair.
    OperationReplanned = "operation-replanned";
    /// A step of an operation started.
    OperationStepStarted = "operation-step-started";
    /// A step of an operation succeeded, failed, was skipped or could not run.
    OperationStepFinished = "operation-step-finished";
    /// A step of an operation, such as a reboot, could not be executed after several attempts.
    OperationBlocked = "operation-blocked";
    /// An operator requested an immediate retry of an operation's step.
    OperationRetried = "operation-retried";
    /// An operation succeeded, failed or was canceled.
    OperationFinished = "operation-finished";
    /// A rollout was started.
    RolloutStarted = "rollout-started";
    /// A node of a rollout succeeded, failed or was skipped.
    RolloutNodeFinished = "rollout-node-finished";
    /// An operator, a failure or a restore paused a rollout.
    RolloutPaused = "rollout-paused";
    /// An operator resumed a rollout.
    RolloutResumed = "rollout-resumed";
    /// A rollout succeeded, failed or was canceled.
    RolloutFinished = "rollout-finished";
    /// A pool's scheduler needs more nodes than before, or fewer while a launch group is released.
    PoolDemandReported = "pool-demand-reported";
    /// A node's scheduler cannot use the node, or the reason for that has changed.
    NodeNotReady = "node-not-ready";
    /// A node became ready for jobs in its workload scheduler.
    NodeReady = "node-ready";
    /// A node's switch path or NVLink domain changed, or it got its region, zone or type from Kubernetes.
    NodeLocated = "node-located";
    /// An active health check started on a set of nodes.
    CheckStarted = "check-started";
    /// An active health check finished on a set of nodes.
    CheckFinished = "check-finished";
    /// A job was on a node when a fault was reported.
    JobHit = "job-hit";
    /// Navarch requested the signal that a job had asked for.
    JobSignaled = "job-signaled";
    /// Navarch asked the scheduler to evict or requeue a job.
    JobEvicted = "job-evicted";
    /// Navarch reset, restarted or terminated a machine that still had a job.
    JobEnded = "job-ended";
    /// Navarch asked the scheduler to requeue a job that had crashed.
    JobRestarted = "job-restarted";
    /// A job that a failure had hit began its next run.
    JobRanAgain = "job-ran-again";
    /// A job that a failure had hit has no next run.
    JobNotRestarted = "job-not-restarted";
    /// An operator set an incident's ticket number, or added a note.
    IncidentAnnotated = "incident-annotated";
    /// An operator paused the whole fleet, or changed that pause.
    FleetPaused = "fleet-paused";
    /// An operator ended the pause of the whole fleet, or it expired.
    FleetResumed = "fleet-resumed";
    /// The selectors of external pools changed a node's pool, or left it in doubt.
    NodeSelected = "node-selected";
    /// A pool released the machines of a multi-node job that lacked others, or ended that release.
    LaunchGroupChanged = "launch-group-changed";
    /// An operator acknowledged a problem.
    ProblemAcknowledged = "problem-acknowledged";
    /// An acknowledgment expired or was removed, or its problem ended or got worse.
    AcknowledgmentEnded = "acknowledgment-ended";
}

/// The object of a fleet event. Its string form is the `subject` field on the wire.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Subject<'a> {
    Fleet,
    Node(&'a str),
    Instance(&'a str),
    Pool(&'a str),
    Provider(&'a str),
    Gpu(&'a str),
    Rule(&'a str),
    Zone(&'a str),
    Domain(&'a str),
    Token(&'a str),
    Replica(&'a str),
    /// A subject that is already formatted.
    Text(&'a str),
}

impl Subject<'_> {
    fn text(self) -> String {
        let (kind, id) = match self {
            Self::Fleet => return "fleet".to_owned(),
            Self::Node(id) => ("node/", id),
            Self::Instance(id) => ("instance/", id),
            Self::Pool(id) => ("pool/", id),
            Self::Provider(id) => ("provider/", id),
            Self::Gpu(id) => ("gpu/", id),
            Self::Rule(id) => ("rule/", id),
            Self::Zone(id) => ("zone/", id),
            Self::Domain(id) => ("domain/", id),
            Self::Token(name) => ("token/", name),
            Self::Replica(name) => ("replica/", name),
            Self::Text(text) => ("", text),
        };
        [kind, id].concat()
    }
}

/// Builder for a fleet event. [`Context`] adds the actor, time and log index.
#[derive(Debug)]
pub(crate) struct Event(FleetEvent);

impl Event {
    pub(crate) fn new(kind: EventKind, subject: Subject<'_>) -> Self {
        Self(FleetEvent {
            kind: kind.as_str().to_owned(),
            subject: subject.text(),
            ..FleetEvent::default()
        })
    }

    /// Sets the event's reason, truncated to the size limit.
    pub(crate) fn reason(mut self, reason: &str) -> Self {
        truncated(reason, MAX_REASON_BYTES).clone_into(&mut self.0.reason);
        self
    }

    /// Sets the pool explicitly, for a subject that is deleted before the event is stored.
    pub(crate) fn of_pool(mut self, pool: Option<&PoolName>) -> Self {
        self.0.pool = pool.map(ToString::to_string).unwrap_or_default();
        self
    }

    /// Records a field's old and new value, unless they are equal.
    pub(crate) fn change(mut self, field: &str, before: impl Display, after: impl Display) -> Self {
        let (before, after) = (before.to_string(), after.to_string());
        if before != after {
            self.0.changes.push(FieldChange { field: field.to_owned(), before, after });
        }
        self
    }

    /// Returns whether this event has the same kind, subject and reason as `last`.
    pub(crate) fn repeats(&self, last: &FleetEvent) -> bool {
        self.0.kind == last.kind && self.0.subject == last.subject && self.0.reason == last.reason
    }

    pub(crate) fn has_changes(&self) -> bool {
        !self.0.changes.is_empty()
    }
}

/// Metadata of the log entry being applied, and the buffer for its fleet events.
pub(crate) struct Context<'a> {
    /// The entry's log index.
    pub(crate) index: u64,
    /// The state's time as of this entry.
    pub(crate) now: LogTime,
    /// The actor that submitted the proposal.
    pub(crate) actor: &'a str,
    /// The request id, or empty if there is none.
    pub(crate) request_id: &'a str,
    /// The id of the caller's token, or empty if the caller used no individual token.
    pub(crate) token_id: &'a str,
    /// The caller's address, or empty if unknown.
    pub(crate) origin: &'a str,
    /// The time of the entry's events.
    events_at: LogTime,
    events: Vec<FleetEvent>,
    /// The nodes whose operations the leader has to plan again.
    changed_nodes: std::collections::BTreeSet<String>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(index: u64, now: LogTime, actor: &'a str, request_id: &'a str) -> Self {
        let (events, changed_nodes) = Default::default();
        Self {
            index,
            now,
            actor,
            request_id,
            token_id: "",
            origin: "",
            events_at: now,
            events,
            changed_nodes,
        }
    }

    /// Gives the entry's events a later time. A restore is applied at the time of its snapshot.
    pub(crate) fn date_events(&mut self, at: LogTime) {
        self.events_at = self.now.max(at);
    }

    /// Notes that a fact about the node has changed.
    pub(crate) fn note_change(&mut self, node: &str) {
        self.changed_nodes.insert(node.to_owned());
    }

    pub(crate) fn take_changed_nodes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.changed_nodes).into_iter().collect()
    }

    /// Sets the caller's token id and address.
    pub(crate) fn admitted(self, token_id: &'a str, origin: &'a str) -> Self {
        Self { token_id, origin, ..self }
    }

    /// Buffers a fleet event, stamped with the entry's metadata.
    pub(crate) fn emit(&mut self, event: Event) {
        let mut event = event.0;
        event.time = Some(self.events_at.to_timestamp());
        self.actor.clone_into(&mut event.actor);
        self.request_id.clone_into(&mut event.request_id);
        self.token_id.clone_into(&mut event.token_id);
        self.origin.clone_into(&mut event.origin);
        event.log_index = self.index;
        self.events.push(event);
    }

    /// Returns whether a controller, rather than an API client, submitted the log entry.
    pub(crate) fn is_by_controller(&self) -> bool {
        self.actor.starts_with("controller:")
    }

    pub(crate) fn subjects(&self) -> impl Iterator<Item = &str> {
        self.events.iter().map(|event| event.subject.as_str())
    }

    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Removes and returns the emitted events, in order.
    pub(crate) fn take_events(&mut self) -> Vec<FleetEvent> {
        std::mem::take(&mut self.events)
    }
}
