//! The fleet's records and their state transitions.
//!
//! | module | main type |
//! |---|---|
//! | `node` | [`Node`]: a GPU machine as its agent registered it |
//! | `recent_request_ids` | [`RecentRequestIds`]: ids of a node's recent registrations and reports |
//! | `inventory` | a node's GPUs and metadata, packed |
//! | `scheduling_state` | [`SchedulingState`]: cordon and drain state, with its transition table |
//! | `scheduler_status` | [`SchedulerStatus`]: a node's status in its scheduler |
//! | `health` | [`Health`]: a node's health verdict and latch |
//! | `node_history` | [`NodeHistory`]: a node's recent health events |
//! | `gpu_record` | [`GpuRecord`]: a GPU's incident history |
//! | `rule_notice` | [`RuleNotice`]: a notice about a shadowed or failed health rule |
//! | `liveness` | [`Liveness`]: whether a node is lost; [`LastSeen`] is stored separately |
//! | `instance` | [`Instance`]: a cloud machine, from its launch request on |
//! | `instance_state` | [`InstanceState`] with its transition table |
//! | `cooldown` | [`Cooldown`]: a pool's scale-up and scale-down cooldowns |
//! | `quarantined_gpu` | [`QuarantinedGpu`]: a GPU that is rejected in new machines |
//! | `pool` | [`Pool`]: desired capacity; [`PoolCounts`]: actual capacity |
//! | `pool_metrics` | [`PoolMetrics`]: metrics pushed by external systems |
//! | `node_command` | [`NodeCommand`]: a command for an agent, with its transition table |
//! | `spending_key` | [`SpendingKey`]: the day, pool and provider of a cost |
//! | `alert` | [`Alert`]: a condition that needs an operator's attention |
//! | `token` | [`Token`]: an API token |
//! | `adoption` | [`Adoption`]: adopt mode after a restore |
//! | `backoff` | [`Backoff`]: a pause after capacity failures |
//! | `breaker` | [`Breaker`]: blocks loss declarations and replacements in a [`BreakerScope`] |

mod adoption;
mod alert;
mod backoff;
mod breaker;
mod cooldown;
mod gpu_record;
mod health;
mod instance;
mod instance_state;
pub(crate) mod inventory;
mod launch_failures;
mod liveness;
mod node;
mod node_command;
mod node_history;
mod pool;
mod pool_metrics;
mod quarantined_gpu;
mod recent_request_ids;
mod rule_notice;
mod scheduler_status;
mod scheduling_state;
mod spending_key;
mod token;

pub use adoption::Adoption;
pub use alert::Alert;
pub use backoff::{Backoff, BackoffKey, Offering};
pub use breaker::{
    Breaker, BreakerCounts, BreakerKey, BreakerOverride, BreakerScope, BreakerTrip, Zone,
};
pub use cooldown::Cooldown;
pub use gpu_record::{GpuIncident, GpuRecord};
pub(crate) use health::Report;
pub use health::{Health, HealthFinding};
pub(crate) use health::{kept_event, verdict_word};
pub(crate) use instance::InstanceLocation;
pub use instance::{Instance, OrderedLocation};
pub use instance_state::InstanceState;
pub(crate) use instance_state::InstanceStep;
pub use launch_failures::{LaunchFailures, LaunchPlace};
pub use liveness::{LastSeen, Liveness, Loss};
pub(crate) use node::status_word;
pub use node::{INSTANCE_LABEL, Node, POOL_LABEL};
pub(crate) use node_command::CommandStep;
pub(crate) use node_command::type_word;
pub use node_command::{CommandState, NodeCommand};
pub use node_history::{NodeHistory, RememberedEvent};
pub use pool::{Pool, PoolCounts};
pub use pool_metrics::{PoolMetrics, ReportedValue};
#[allow(deprecated, reason = "the old names stay available")]
pub use quarantined_gpu::GivenUpGpu;
pub(crate) use quarantined_gpu::Quarantine;
pub use quarantined_gpu::QuarantinedGpu;
pub(crate) use recent_request_ids::{EarlierRequest, RecentRequestIds};
pub use rule_notice::{RuleNotice, RuleNoticeKey};
pub use scheduler_status::SchedulerStatus;
#[allow(deprecated, reason = "the old names stay available")]
pub use scheduling_state::Administrative;
pub(crate) use scheduling_state::SchedulingStep;
pub use scheduling_state::{Drain, SchedulingState};
pub use spending_key::SpendingKey;
pub(crate) use spending_key::cost_by_day;
pub use token::role_word;
pub use token::{JoinTerms, OldSecret, Token};
