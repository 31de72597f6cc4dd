//! The pure state machine of a GPU fleet: `(state, proposal, time) -> outcome + fleet events`.
//!
//! This crate uses no clock, randomness, files or tasks. Time, ids and verdicts arrive in the log
//! entry, so every replica computes the same state from the same log.
//!
//! | module | contents |
//! |---|---|
//! | `state` | [`FleetState`], the replicated state, and `apply`, the only way to change it |
//! | `view` | read-only queries |
//! | `tokens` | API token queries |
//! | `prices`, `spending` | prices and costs of instances |
//! | `breakers` | breaker queries and their API form |
//! | `location`, `outages` | switch paths and NVLink domains; nodes that fail with their domain |
//! | `track_record` | counts of each node's repairs, checks and jobs |
//! | `lifecycle/` | conditions, holds, operations, rollouts and the gate |
//! | `machine_settings` | the image, disk and user data that a configuration gives a machine |
//! | `repairs`, `restarts` | repair actions, and the progress of repairs below feature level 2 |
//! | `backoffs` | which offerings a provider's refusals have closed |
//! | `forecast` | predicted effects of ending adopt mode |
//! | `wire` | conversion of records to API messages |
//! | `model/` | nodes, instances, pools, node commands, with their transition tables |
//! | `table/` | indexed record tables |
//! | `proposal/` | validation and application of each kind of proposal |
//! | `codec/` | versioned log entries and snapshots; the state hash |
//! | `idempotency_table` | outcomes stored by request id, for idempotency |
//! | `spares`, `host_repairs` | when to activate a spare; when to request a host repair |
//! | `gpu_driver` | expected GPU count of a node whose driver reports none |
//! | `journal` | the event log |
//! | `event` | [`EventKind`], the kinds of fleet event |
//! | `level`, `feature` | [`required_level`], each proposal's feature level; the rules that each level adds |
//! | `readiness` | whether a node is serving: healthy, and usable by its scheduler |
//! | `inspection` | checks of private state, for the tests in `tests/fleet` |
//! | `outcome` | [`Applied`], [`ApplyFault`] |
//! | `ids`, `time`, `limits`, `settings`, `text` | identifiers, [`LogTime`], limits, defaults, strings |

#[macro_use]
mod named_enum;

mod audit;
mod backoffs;
mod breakers;
mod codec;
mod configuration;
mod due;
mod event;
mod feature;
mod forecast;
mod gpu_driver;
mod host_repairs;
mod idempotency_table;
mod ids;
mod inspection;
mod journal;
mod launches;
mod level;
mod lifecycle;
pub mod limits;
mod location;
mod machine_facts;
mod machine_settings;
mod model;
mod occupancy;
mod outages;
mod outcome;
mod prices;
mod proposal;
mod readiness;
mod repairs;
mod restarts;
mod scope;
mod settings;
mod spares;
mod spending;
mod state;
mod table;
mod text;
mod time;
mod tokens;
mod track_record;
mod view;
mod wire;

use navarch_wording as wording;

pub use audit::is_audited;
pub use codec::{ENVELOPE_FORMAT, SNAPSHOT_FORMAT, SnapshotError};
pub use event::EventKind;
#[doc(hidden)]
pub use feature::Feature;
pub use gpu_driver::{EARLIER_GPUS_LABEL, GPU_DRIVER_CHECK, REPAIR_WAIT_LABEL};
pub use ids::{
    CommandId, IdError, InstanceId, NodeId, NodeNumber, PoolName, ProviderName, ProviderRef,
    Revision, SessionId,
};
pub use level::{HIGHEST_LEVEL, LOWEST_LEVEL, needs_demand, required_level};
pub use lifecycle::{
    ACTIVE_CHECKS_LABEL, AGENT_LABEL, AWAIT_IDLE, Cause, Condition, ConditionClass,
    ConditionSource, Denial, DrainRequest, FinishedStep, Gate, GateRule, HoldOwner,
    LIFECYCLE_LEVEL, Member, MemberState, NEAR_MS, Operation, OperationId, OperationState,
    OperatorHold, PROGRAMS_LABEL, Permit, Readiness, Rollout, RolloutId, RolloutLoad, RolloutState,
    Step, StepResult, sweep_name,
};
pub use location::{
    Domain, GUIDS_LABEL, LocationSource, NVLINK_LABEL, TOPOLOGY_LABEL, check_domain_name,
    check_path,
};
pub use machine_settings::{LAUNCH_OPTIONS, boot_disk, entry_of, launch_options, machine_settings};
#[allow(deprecated, reason = "the old names stay available")]
pub use model::{Administrative, GivenUpGpu};
pub use model::{
    Adoption, Alert, Backoff, BackoffKey, Breaker, BreakerCounts, BreakerKey, BreakerOverride,
    BreakerScope, BreakerTrip, CommandState, Cooldown, Drain, GpuIncident, GpuRecord, Health,
    HealthFinding, INSTANCE_LABEL, Instance, InstanceState, JoinTerms, LastSeen, LaunchFailures,
    LaunchPlace, Liveness, Loss, Node, NodeCommand, NodeHistory, Offering, OldSecret,
    OrderedLocation, POOL_LABEL, Pool, PoolCounts, PoolMetrics, QuarantinedGpu, RememberedEvent,
    ReportedValue, RuleNotice, RuleNoticeKey, SchedulerStatus, SchedulingState, SpendingKey, Token,
    Zone, role_word,
};
#[doc(hidden)]
pub use occupancy::{
    AgentTestimony, Clearance, FRESH_MS, GPU_PROCESSES_LABEL, IDLE_AFTER_SECONDS, JobRule,
    Observed, Occupancy, Permission, Testimony, describe_job, describe_jobs, describe_outcome,
};
pub use outcome::{Applied, ApplyFault};
#[doc(hidden)]
pub use prices::{
    Price, UPPER_BOUND_NOTE, configured_price, market_of, price_key, price_or_on_demand,
};
pub use readiness::scales_by_demand;
pub use repairs::{REPAIR_LABEL, Repair, RepairAction, RepairStep};
pub use restarts::BY_PROVIDER;
pub use scope::Scope;
pub use spares::spares_summary;
pub use spending::dollars;
pub use state::{FleetState, Session};
pub use time::{LogTime, Now};

/// The old name of [`ReportedValue`].
#[deprecated(since = "0.3.0", note = "renamed to `ReportedValue`")]
pub type Told<T> = ReportedValue<T>;

/// The old name of [`BreakerTrip`].
#[deprecated(since = "0.3.0", note = "renamed to `BreakerTrip`")]
pub type Opening = BreakerTrip;

/// The old name of [`RuleNotice`].
#[deprecated(since = "0.3.0", note = "renamed to `RuleNotice`")]
pub type RuleRemark = RuleNotice;

/// The old name of [`RuleNoticeKey`].
#[deprecated(since = "0.3.0", note = "renamed to `RuleNoticeKey`")]
pub type RuleRemarkKey = RuleNoticeKey;
