use std::{fmt, sync::Arc};

use imbl::OrdMap;
use navarch_proto::{
    api::{FleetPause, Sweep},
    fleet::{FleetSpec, RecordBackup, Settings, SpecRevision},
};

use crate::{
    access::model::Token,
    alert::model::Alert,
    audit::Audit,
    breaker::model::{Breaker, BreakerKey},
    config::settings::default_settings,
    cost::model::SpendingKey,
    group::adoption::Adoption,
    health::{
        gpu_record_table::GpuRecordTable,
        history_table::HistoryTable,
        quarantined_gpu::Quarantine,
        rule_notice::{RuleNotice, RuleNoticeKey},
    },
    idempotency_table::IdempotencyTable,
    ids::{PoolName, SessionId},
    incident::table::IncidentTable,
    instance::table::InstanceTable,
    journal::Journal,
    node::{command_table::CommandTable, table::NodeTable},
    operation::model::{Operation, OperationId},
    pool::{metrics::PoolMetrics, model::Pool},
    provider::model::{Backoff, Offering},
    replay::feature::Feature,
    rollout::{id::RolloutId, model::Rollout},
    scheduler::{claims::ClaimTable, job_table::JobTable},
    text::SharedTexts,
    time::LogTime,
};

/// A leader session: the period during which one replica acts as the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Session {
    /// The log index of the session's opening entry, or 0 if no session was ever opened.
    pub id: SessionId,
    /// The name of the leader replica.
    pub replica: Arc<str>,
    /// Distinguishes process starts of the same replica.
    pub boot_id: Arc<str>,
    /// The time at which the session was opened.
    pub opened_at: LogTime,
}

/// The replicated state. Clones share structure and are cheap, so readers and snapshots never block
/// writes.
#[derive(Clone)]
pub struct FleetState {
    pub(crate) log_time: LogTime,
    pub(crate) session: Session,
    /// The feature level, which selects the rules for applying entries.
    pub(crate) level: u32,
    /// The cluster ID that labels every machine of the fleet. Empty means the group ID.
    pub(crate) machine_tag: Arc<str>,
    /// Set while the fleet is in adopt mode, awaiting an operator's review.
    pub(crate) adoption: Option<Adoption>,
    /// Set while the whole fleet is paused.
    pub(crate) pause: Option<Arc<FleetPause>>,
    /// The time of the last restore from a snapshot, by the restoring host's wall clock, or 0.
    pub(crate) restored_ms: u64,
    /// The restore time of another group that has taken over the machines, or 0 if there is none.
    pub(crate) superseded_ms: u64,
    pub(crate) spec: Option<Arc<FleetSpec>>,
    /// The specification's settings with defaults filled in.
    pub(crate) settings: Arc<Settings>,
    pub(crate) spec_revision: u64,
    /// The most recent configurations, by revision. Empty below feature level 2.
    pub(crate) spec_history: OrdMap<u64, Arc<SpecRevision>>,
    pub(crate) policy_revision: u64,
    pub(crate) nodes: NodeTable,
    pub(crate) instances: InstanceTable,
    pub(crate) pools: OrdMap<PoolName, Arc<Pool>>,
    /// Pushed metrics, for configured pools only.
    pub(crate) pool_metrics: OrdMap<PoolName, PoolMetrics>,
    pub(crate) commands: CommandTable,
    pub(crate) backoffs: OrdMap<Offering, Backoff>,
    /// Quarantined GPUs, by UUID.
    pub(crate) quarantined_gpus: OrdMap<Arc<str>, Quarantine>,
    /// The entries of GPU histories that belong to no incident. Empty at feature level 0.
    pub(crate) gpu_records: GpuRecordTable,
    /// API tokens, by id (the public part of the token).
    pub(crate) tokens: OrdMap<Arc<str>, Arc<Token>>,
    /// Breakers that were opened or overridden.
    pub(crate) breakers: OrdMap<BreakerKey, Arc<Breaker>>,
    /// Health events of known nodes.
    pub(crate) histories: HistoryTable,
    /// Recently logged errors and dry-run matches of health rules, kept to suppress duplicates.
    pub(crate) rule_notices: OrdMap<RuleNoticeKey, RuleNotice>,
    pub(crate) requests: IdempotencyTable,
    pub(crate) journal: Journal,
    /// The audit log. Empty at feature level 0.
    pub(crate) audit: Audit,
    /// The index of the last fleet event delivered to observers, or 0 if none was.
    pub(crate) observed_event_index: u64,
    /// The newest successful scheduled backup.
    pub(crate) last_backup: Option<Arc<RecordBackup>>,
    /// Costs of terminated instances, in nanodollars (USD). Empty at feature level 0.
    pub(crate) spending: OrdMap<SpendingKey, u64>,
    /// Firing alerts, by key. Empty at feature level 0.
    pub(crate) alerts: OrdMap<Arc<str>, Arc<Alert>>,
    /// The problems that leaders have detected, by key. Empty below feature level 3.
    pub(crate) problems: OrdMap<Arc<str>, Arc<navarch_proto::fleet::ProblemRecord>>,
    /// The acknowledgments of problems, by the problem's key. Empty below feature level 4.
    pub(crate) acknowledgments: OrdMap<Arc<str>, Arc<navarch_proto::fleet::AcknowledgmentRecord>>,
    /// The number of the last operation. Current operations are stored with their nodes.
    pub(crate) last_operation: u64,
    pub(crate) finished_operations: OrdMap<OperationId, Arc<Operation>>,
    /// The ID of the most recently created rollout.
    pub(crate) last_rollout: u64,
    pub(crate) rollouts: OrdMap<RolloutId, Arc<Rollout>>,
    /// The ID of the most recently created health check sweep.
    pub(crate) last_sweep: u64,
    pub(crate) sweeps: OrdMap<u64, Arc<Sweep>>,
    /// What happened to jobs. Empty below feature level 3.
    pub(crate) jobs: JobTable,
    pub(crate) claims: ClaimTable,
    pub(crate) incidents: IncidentTable,
    pub(crate) texts: SharedTexts,
}

impl Default for FleetState {
    fn default() -> Self {
        Self {
            log_time: LogTime::default(),
            session: Session::default(),
            level: 0,
            machine_tag: Arc::default(),
            adoption: None,
            pause: None,
            restored_ms: 0,
            superseded_ms: 0,
            spec: None,
            settings: Arc::new(default_settings()),
            spec_revision: 0,
            spec_history: OrdMap::new(),
            policy_revision: 0,
            nodes: NodeTable::default(),
            instances: InstanceTable::default(),
            pools: OrdMap::new(),
            pool_metrics: OrdMap::new(),
            commands: CommandTable::default(),
            backoffs: OrdMap::new(),
            quarantined_gpus: OrdMap::new(),
            gpu_records: GpuRecordTable::default(),
            tokens: OrdMap::new(),
            breakers: OrdMap::new(),
            histories: HistoryTable::default(),
            rule_notices: OrdMap::new(),
            requests: IdempotencyTable::default(),
            journal: Journal::default(),
            audit: Audit::default(),
            observed_event_index: 0,
            last_backup: None,
            spending: OrdMap::new(),
            alerts: OrdMap::new(),
            problems: OrdMap::new(),
            acknowledgments: OrdMap::new(),
            last_operation: 0,
            finished_operations: OrdMap::new(),
            last_rollout: 0,
            rollouts: OrdMap::new(),
            last_sweep: 0,
            sweeps: OrdMap::new(),
            jobs: JobTable::default(),
            claims: ClaimTable::default(),
            incidents: IncidentTable::default(),
            texts: SharedTexts::default(),
        }
    }
}

impl fmt::Debug for FleetState {
    /// Prints a summary only, because the records are too large for a log line.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("FleetState")
            .field("log_time", &self.log_time)
            .field("session", &self.session)
            .field("spec_revision", &self.spec_revision)
            .field("nodes", &self.nodes.len())
            .field("instances", &self.instances.len())
            .field("next_event", &self.journal.next_index())
            .finish_non_exhaustive()
    }
}

impl FleetState {
    /// Returns whether the group's feature level has `feature`.
    pub(crate) fn supports(&self, feature: Feature) -> bool {
        feature.is_in(self.level)
    }
}
