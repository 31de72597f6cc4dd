//! The pure state machine of a GPU fleet: `(state, proposal, time) -> outcome + fleet events`.
//!
//! No clock, no randomness, no files, no tasks: time, ids and verdicts enter through the log entry, so that
//! every replica comes to the same state from the same log.
//!
//! | file | holds |
//! |---|---|
//! | `state` | [`FleetState`]: everything that the replicas agree on, and `apply`, the only way to change it |
//! | `view` | its read-only queries |
//! | `tokens` | what admits people and programs |
//! | `spending` | what machines cost |
//! | `breakers` | what the breakers stop, and how they are shown |
//! | `repairs` | how far the repair of a node has come |
//! | `restarts` | how far the restart of a lost machine by its provider has come |
//! | `forecast` | what would follow if adopt mode ended now |
//! | `wire` | the records as the public interface shows them |
//! | `model/` | nodes, instances, pools, node commands, with their transition tables |
//! | `table/` | the records with the indexes that find them |
//! | `proposal/` | one verb a file: check, then change |
//! | `codec/` | log entries and snapshots, versioned; the state hash |
//! | `request_table` | outcomes remembered under request ids |
//! | `spares`, `host_repairs` | when a spare steps in; when a provider is asked to repair a host |
//! | `gpu_driver` | how many GPUs a node should have while its driver shows none |
//! | `journal` | the last fleet events |
//! | `event` | [`EventKind`]: what the journal tells of |
//! | `level` | [`required_level`]: which builds can apply what |
//! | `outcome` | [`Applied`], [`ApplyFault`] |
//! | `ids`, `time`, `limits`, `settings`, `text` | identifiers, [`LogTime`], bounds, defaults, shared texts |

mod audit;
mod breakers;
mod codec;
mod configuration;
mod due;
mod event;
mod forecast;
mod gpu_driver;
mod host_repairs;
mod ids;
mod journal;
mod launches;
mod level;
pub mod limits;
mod model;
mod outcome;
mod proposal;
mod repairs;
mod request_table;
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
mod view;
mod wire;

#[cfg(test)]
mod fleet_test;

pub use audit::is_audited;
pub use codec::{ENVELOPE_FORMAT, SNAPSHOT_FORMAT, SnapshotError};
pub use event::EventKind;
pub use gpu_driver::{EARLIER_GPUS_LABEL, GPU_DRIVER_CHECK, REPAIR_WAIT_LABEL};
pub use ids::{
    CommandId, IdError, InstanceId, NodeId, NodeNumber, PoolName, ProviderName, ProviderRef,
    Revision, SessionId,
};
pub use level::{HIGHEST_LEVEL, LOWEST_LEVEL, needs_demand, required_level};
#[allow(deprecated, reason = "programs that use the old names go on working")]
pub use model::{Administrative, GivenUpGpu};
pub use model::{
    Adoption, Alert, Backoff, BackoffKey, Breaker, BreakerCounts, BreakerKey, BreakerOverride,
    BreakerScope, CommandState, Cooldown, Drain, GpuIncident, GpuRecord, Health, HealthFinding,
    INSTANCE_LABEL, Instance, InstanceState, JoinTerms, LastSeen, LaunchFailures, LaunchPlace,
    Liveness, Loss, Node, NodeCommand, NodeHistory, OldSecret, Opening, OrderedLocation,
    POOL_LABEL, Pool, PoolCounts, PoolMetrics, QuarantinedGpu, RememberedEvent, RuleRemark,
    RuleRemarkKey, SchedulerStatus, SchedulingState, SpendingKey, Token, Told, Zone, role_word,
};
pub use outcome::{Applied, ApplyFault};
pub use repairs::{REPAIR_LABEL, Repair, RepairAction, RepairStep};
pub use restarts::BY_PROVIDER;
pub use scope::Scope;
pub use spares::spares_summary;
pub use spending::dollars;
pub use state::{FleetState, Session};
pub use time::LogTime;
