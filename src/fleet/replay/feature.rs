//! The rules of apply that differ between feature levels.

/// A set of rules that the state machine applies from some feature level on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    /// The audit log, the caller's identity in log entries, and the pool of each event.
    AuditLog,
    /// Machines are billed from their creation until their end, and keep their final cost.
    Costs,
    /// Launches are withdrawn, refused or ended, and repeated failures pause a pool's launches.
    LaunchFailures,
    /// The hourly limit on replacing lost machines.
    RelaunchLimit,
    /// The place that a launch requested, and capacity that a termination frees there.
    LaunchLocations,
    /// A provider may give a new machine the ID of a terminated one.
    ReusedIds,
    /// GPU resets, reboots, restarts, host repairs and preflight checks.
    Repairs,
    /// The history of each GPU, and the number of GPUs that a machine should have.
    GpuRecords,
    /// A cordon turns a drain back into a cordon.
    CordonEndsDrain,
    /// The record of a standalone node expires after it is lost.
    LostNodeExpiry,
    /// A removed provider stays until its recent machines can no longer reappear.
    ProviderRetirement,
    /// A group stands down for a group that was restored from its backup.
    StandDown,
    /// Conditions, maintenance, operations, rollouts and the gate.
    Operations,
    /// Earlier revisions of the configuration, and changes that require an unchanged one.
    ConfigHistory,
    /// Operators adopt running machines, which are then not treated as new.
    Adoption,
    /// A provider's observe mode also covers its running instances.
    ObserveMode,
    /// Switch paths and NVLink domains, and their circuit breakers.
    Topology,
    /// Launches and their backoffs name a market and a reservation.
    Markets,
    /// An instance remembers the settings that it was launched with.
    Drift,
    /// A GPU driver that does not start is a condition of its own.
    GpuDriverFault,
    /// A heartbeat without utilization clears the earlier one.
    UnknownUtilization,
    /// Whether a scheduler can use a node, and who cordoned it there.
    SchedulerReadiness,
    /// A pool that is being removed keeps its workload system.
    RetiringNotifier,
    /// Verification, replacements, rollout limits and spares ask whether a node is serving.
    Serving,
    /// A lost standalone node keeps its record while it has a cordon or a fault.
    LastingHolds,
    /// The problems that only the leader can detect are in the log.
    Problems,
    /// Any join token that may register a node readmits it after a reset.
    Readmission,
    /// A machine without a recorded price counts at the configured one.
    ConfiguredPrices,
    /// A step that can end work needs a recent observation or its operation's own deadline.
    Occupancy,
    /// A repair ends automatic cordons and restarts GPU daemons, and a refused reset escalates.
    ReturnToService,
    /// Incidents and their totals. They hold the verdicts and repairs of GPUs and nodes.
    Incidents,
    /// The records of jobs that were hit by a fault, signaled or ended.
    JobRecords,
    /// The owner of a cordon, whether a program has started and the name of a preflight check are
    /// fields, and are not read from messages. The event of a cordon has the cordon's own reason.
    TypedReasons,
    /// The leader plans operations, and the state machine stores its plans.
    LeaderPlans,
    /// A job is recorded once it has ended, a repair clears only earlier faults, and a termination
    /// that the provider has not accepted can be withdrawn.
    Effects,
    /// Acts on machines and their providers' listings are records, and a restored node is unconfirmed.
    Machines,
    /// A fault belongs to its part, and ends only by the rule in `health::ending`.
    Parts,
}

impl Feature {
    /// Returns the first feature level that has the feature. The features of a released level
    /// cannot change.
    pub(crate) const fn level(self) -> u32 {
        match self {
            Self::AuditLog
            | Self::Costs
            | Self::LaunchFailures
            | Self::RelaunchLimit
            | Self::LaunchLocations
            | Self::ReusedIds
            | Self::Repairs
            | Self::GpuRecords
            | Self::CordonEndsDrain
            | Self::LostNodeExpiry
            | Self::ProviderRetirement
            | Self::StandDown => 1,
            Self::Operations
            | Self::ConfigHistory
            | Self::Adoption
            | Self::ObserveMode
            | Self::Topology
            | Self::Markets
            | Self::Drift
            | Self::GpuDriverFault
            | Self::UnknownUtilization
            | Self::SchedulerReadiness
            | Self::RetiringNotifier => 2,
            Self::Serving
            | Self::LastingHolds
            | Self::Problems
            | Self::Readmission
            | Self::ConfiguredPrices
            | Self::Occupancy
            | Self::ReturnToService
            | Self::Incidents
            | Self::JobRecords
            | Self::TypedReasons => 3,
            Self::LeaderPlans | Self::Effects => 4,
            Self::Machines | Self::Parts => 5,
        }
    }

    /// Returns whether a group at feature level `level` has the feature.
    pub(crate) const fn is_in(self, level: u32) -> bool {
        level >= self.level()
    }
}
