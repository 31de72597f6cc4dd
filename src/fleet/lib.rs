//! The pure state machine of a GPU fleet: `(state, proposal, time) -> outcome + fleet events`.
//!
//! This crate uses no clock, randomness, files or tasks. Time, ids and verdicts arrive in the log
//! entry, so every replica computes the same state from the same log.
//!
//! Treat everything here as frozen: a change to a function that apply reaches changes the results of
//! stored logs. The planner, problems, reports and API views are in `navarch-analysis`.
//!
//! Each domain, such as `node`, `operation` or `rollout`, has a folder, in which these names recur:
//!
//! | name | contents |
//! |---|---|
//! | `model` | the main record and its transitions |
//! | `table` | the records with their indexes; a record changes only through its table |
//! | `apply` | validation and application of proposals |
//! | `queries` | read-only methods of [`FleetState`] |
//! | `codec` | conversion to and from snapshot records |
//!
//! All domains share these modules:
//!
//! | module | contents |
//! |---|---|
//! | `state` | [`FleetState`], the replicated state |
//! | `proposal/` | [`FleetState::apply`], the only way to change the state |
//! | `codec/` | versioned log entries and snapshots; the state hash |
//! | `level` | [`required_level`], each proposal's feature level |
//! | `replay/` | the features of each level, and the rules, texts and planner of older levels |
//! | `wording/` | stored texts that older levels word differently |
//! | `event`, `journal`, `audit` | [`EventKind`], the event log and the audit log |
//! | `outcome`, `idempotency_table` | [`Applied`], [`ApplyFault`]; outcomes stored by request id |
//! | `due` | when commands and records expire |
//! | `ids`, `time`, `limits`, `text`, `index` | identifiers, [`LogTime`], limits, strings, a multimap |

#[macro_use]
mod named_enum;

mod access;
mod alert;
mod audit;
mod breaker;
mod check;
mod codec;
mod config;
mod cost;
mod due;
mod event;
mod group;
mod health;
mod idempotency_table;
mod ids;
mod incident;
mod index;
mod inspection;
mod instance;
mod journal;
mod level;
pub mod limits;
mod machine;
mod node;
mod operation;
mod outcome;
mod pause;
mod pool;
mod proposal;
mod provider;
mod queries;
mod replay;
mod rollout;
mod scheduler;
mod state;
mod text;
mod time;
mod topology;
mod wording;

pub use access::{
    model::{JoinTerms, OldSecret, Token, role_word},
    scope::Scope,
};
pub use alert::model::Alert;
pub use audit::is_audited;
pub use breaker::model::{
    Breaker, BreakerCounts, BreakerKey, BreakerOverride, BreakerScope, BreakerTrip, Zone,
};
pub use check::queries::{ACTIVE_CHECKS_LABEL, CheckRole, sweep_name};
pub use codec::{envelope::ENVELOPE_FORMAT, record::SnapshotError, snapshot::SNAPSHOT_FORMAT};
#[doc(hidden)]
pub use cost::prices::{
    Price, UPPER_BOUND_NOTE, configured_price, market_of, price_key, price_or_on_demand,
};
pub use cost::{
    model::{SpendingKey, cost_by_day},
    spending::dollars,
};
pub use event::EventKind;
pub use group::adoption::Adoption;
#[doc(hidden)]
pub use health::model::verdict_word;
pub use health::{
    condition::{Condition, ConditionClass, ConditionSource, NEAR_MS, TEST_RULES},
    gpu_driver::{EARLIER_GPUS_LABEL, REPAIR_WAIT_LABEL},
    gpu_record::{GpuIncident, GpuRecord},
    model::{GPU_DRIVER_CHECK, Health, HealthFinding},
    node_history::{NodeHistory, RememberedEvent},
    quarantined_gpu::QuarantinedGpu,
    rule_notice::{RuleNotice, RuleNoticeKey},
};
pub use ids::{
    CommandId, IdError, InstanceId, NodeId, NodeNumber, PoolName, ProviderName, ProviderRef,
    Revision, SessionId,
};
#[doc(hidden)]
pub use incident::evidence::{EVIDENCE_LABEL, EVIDENCE_UPLOAD};
pub use incident::{
    ledger::{Account, Entry as LedgerEntry, Ledger, PRICE_UNITS},
    model::{IncidentClass, IncidentId, OUTAGE_BUCKETS_SECONDS, RepairOutcome, TestResult},
    table::{IncidentTable, Stored as StoredIncident},
};
pub use instance::{
    launch_failures::{LaunchFailures, LaunchPlace},
    machine_settings::{LAUNCH_OPTIONS, boot_disk, entry_of, launch_options, machine_settings},
    model::{Instance, OrderedLocation},
    state::InstanceState,
};
pub use level::{HIGHEST_LEVEL, LOWEST_LEVEL, needs_demand, required_level};
#[doc(hidden)]
pub use machine::presence::Presence;
#[doc(hidden)]
pub use node::coverage::{CoverageState, UNREAD_GPUS_LABEL};
#[doc(hidden)]
pub use node::{agent_version::OLDEST_AGENT, state::NodeState};
pub use node::{
    command::{CommandState, NodeCommand},
    liveness::{LastSeen, Liveness, Loss},
    model::{INSTANCE_LABEL, Node, POOL_LABEL},
    scheduling_state::{Drain, SchedulingState},
    track_record::TRACKED_DAYS,
};
pub use operation::{
    clocks::{Clocks, Countdowns},
    draft::Draft,
    gate::{Denial, Gate, GateRule, Permit},
    hand_over::ReplaceMethod,
    hold::{DrainRequest, HoldOwner, OperatorHold},
    lifecycle::Lifecycle,
    model::{Cause, FinishedStep, Operation, OperationId, OperationState, Step, StepResult},
    need::{Need, preflight_reason},
    projection::DRAIN_LIMIT_MS,
    repair_action::RepairAction,
    repairs::{AT_DEADLINE, REPAIR_LABEL},
    restarts::{BY_PROVIDER, NO_POWER_SWITCH, RestartMethod},
    transition::Transition,
};
pub use outcome::{Applied, ApplyFault};
pub use pause::model::Pause;
#[doc(hidden)]
pub use pool::{
    backoffs::doubled_delay_ms,
    external::EXTERNAL_PROVIDER,
    launch_group::{
        GANG_TIMEOUT_MS, gang_timeout_ms, incomplete_since, launch_group_cost,
        launch_group_deadline,
    },
    mode::Restriction,
};
pub use pool::{
    cooldown::Cooldown,
    metrics::{PoolMetrics, ReportedValue},
    mode::Mode,
    model::{Pool, PoolCounts},
};
pub use provider::model::{Backoff, BackoffKey, Offering};
pub use rollout::{
    expected_driver::version_matches,
    id::RolloutId,
    load::RolloutLoad,
    model::{Member, MemberState, Rollout, RolloutState},
    turn::{AGENT_LABEL, AWAIT_IDLE, PROGRAMS_LABEL, Readiness},
};
#[doc(hidden)]
pub use scheduler::occupancy::{
    dead_work::StoppedGpu,
    jobs::{KnownJob, describe_job, describe_jobs, describe_outcome, is_job_named},
    removal::JobRule,
    scope::{GPU_ORDER_LABEL, GPU_PARAMETER, RepairScope, SINGLE_RESET_LABEL},
    witnesses::{
        AgentTestimony, FRESH_MS, GPU_PROCESSES_LABEL, IDLE_AFTER_SECONDS, Observed, Occupancy,
        Testimony, process_jobs,
    },
};
pub use scheduler::{
    model::SchedulerStatus,
    readiness::{SCHEDULER_RULE, scales_by_demand},
};
pub use state::{FleetState, Session};
pub use text::{shell_command, shell_word, some_of};
pub use time::{DAY_MS, HOUR_MS, LogTime, Now, ms_or_zero};
pub use topology::location::{
    Domain, GUIDS_LABEL, LocationSource, NVLINK_LABEL, TOPOLOGY_LABEL, check_domain_name,
    check_path,
};
