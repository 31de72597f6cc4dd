use std::sync::Arc;

use bytes::Bytes;
use navarch_proto::fleet::{self, NodeRecord};

use super::{
    inventory,
    liveness::{LastSeen, Liveness, Loss},
    model::Node,
    recent_request_ids::{EarlierRequest, RecentRequestIds},
    scheduling_state::{Drain, SchedulingState},
};
use crate::{
    codec::record::{RecordError, known, optional_id, text_of},
    health::model::{Health, HealthFinding},
    ids::{InstanceId, NodeId, NodeNumber, PoolName, Revision},
    operation,
    scheduler::model::SchedulerStatus,
    text::{SharedTexts, stored},
    time::{LogTime, ms_or_zero},
};

/// Snapshot strings need no limit, because they were truncated when first stored.
const ANY_LENGTH: usize = usize::MAX;

fn to_administrative(state: SchedulingState) -> (fleet::Administrative, Drain) {
    match state {
        SchedulingState::Active => (fleet::Administrative::Active, Drain::default()),
        SchedulingState::Cordoned => (fleet::Administrative::Cordoned, Drain::default()),
        SchedulingState::Draining(drain) => (fleet::Administrative::Draining, drain),
        SchedulingState::Terminated => (fleet::Administrative::Terminated, Drain::default()),
    }
}

pub(crate) fn to_record(node: &Node) -> NodeRecord {
    let (scheduling_state, drain) = to_administrative(node.scheduling_state);
    let loss = if let Liveness::Lost(loss) = &node.liveness { Some(loss) } else { None };
    NodeRecord {
        node_id: node.id.to_string(),
        number: node.number.0,
        provider: node.provider.to_string(),
        region: node.region.to_string(),
        zone: node.zone.to_string(),
        instance_type: node.instance_type.to_string(),
        inventory: node.inventory.to_vec().into(),
        pool: text_of(node.pool.as_ref()),
        pool_since_ms: node.pool_since.as_ms(),
        keeps_pool: node.keeps_pool,
        selected_by: node.selected_by.iter().map(ToString::to_string).collect(),
        is_disputed: node.is_disputed,
        incarnation: node.incarnation,
        revision: node.revision.0,
        registered_ms: node.registered_at.as_ms(),
        last_request_id: node.last_request_id.to_string(),
        earlier_requests: to_earlier(&node.earlier_requests),
        last_report_id: node.last_report_id.to_string(),
        earlier_reports: to_earlier(&node.earlier_reports),
        instance_id: text_of(node.instance_id.as_ref()),
        secret_hash: hash_bytes(node.secret.as_deref()),
        next_secret_hash: hash_bytes(node.next_secret.as_deref()),
        administrative: scheduling_state.into(),
        administrative_reason: node.scheduling_reason.to_string(),
        awaits_preflight: node.awaits_preflight,
        machine_facts: node.machine_facts.to_string(),
        coverage: node.coverage.to_string(),
        scheduler_labels: node.scheduler_labels.to_string(),
        spare_before_drain: node.spare_before_drain,
        joined_scheduler: node.joined_scheduler,
        spare_since_ms: ms_or_zero(node.spare_since),
        scheduler: node.scheduler.as_deref().map(to_scheduler),
        drained: drain.drained,
        drain_deadline_ms: ms_or_zero(drain.deadline),
        cordoned_before: drain.cordoned_before,
        drain_accepted: drain.accepted,
        drain_for_verdict: drain.for_verdict,
        health: node.health.verdict.into(),
        health_latched: node.health.latched,
        health_rule: node.health.rule.to_string(),
        health_reason: node.health.reason.to_string(),
        unhealthy_reports: node.health.unhealthy_reports,
        unhealthy_event_ms: ms_or_zero(node.health.unhealthy_event_at),
        deciding_event: node.health.event.as_deref().cloned(),
        also_found: node.health.also.iter().map(to_finding).collect(),
        health_latched_ms: ms_or_zero(node.health.latched_at),
        lifecycle: node.lifecycle.as_deref().map(operation::codec::to_record),
        location: node.location.as_deref().cloned(),
        track_record: node.track_record.as_deref().cloned(),
        unconfirmed: node.unconfirmed.as_deref().copied(),
        lost: loss.is_some(),
        lost_ms: loss.map_or(0, |loss| loss.at.as_ms()),
        lost_reason: loss.map(|loss| loss.reason.to_string()).unwrap_or_default(),
        lost_seen_ms: loss.map_or(0, |loss| ms_or_zero(loss.last_seen)),
    }
}

pub(crate) fn from_record(
    record: &NodeRecord,
    texts: &mut SharedTexts,
) -> Result<Node, RecordError> {
    let inventory = inventory::unpack(&record.inventory)
        .map_err(|error| RecordError::Other(format!("cannot decode the inventory: {error}")))?;
    Ok(Node {
        id: NodeId::new(&record.node_id)?,
        number: NodeNumber(record.number),
        provider: texts.share(&record.provider),
        region: texts.share(&record.region),
        zone: texts.share(&record.zone),
        instance_type: texts.share(&record.instance_type),
        inventory: Arc::from(&*record.inventory),
        gpu_count: u32::try_from(inventory.gpus.len()).unwrap_or(u32::MAX),
        pool: optional_id(&record.pool, |name| PoolName::shared(texts.share(name)))?,
        pool_since: LogTime::from_ms(record.pool_since_ms),
        keeps_pool: record.keeps_pool,
        selected_by: pool_names(&record.selected_by, texts)?,
        is_disputed: record.is_disputed,
        instance_id: optional_id(&record.instance_id, InstanceId::new)?,
        incarnation: record.incarnation,
        revision: Revision(record.revision),
        registered_at: LogTime::from_ms(record.registered_ms),
        last_request_id: stored(&record.last_request_id, ANY_LENGTH),
        earlier_requests: from_earlier(&record.earlier_requests),
        last_report_id: stored(&record.last_report_id, ANY_LENGTH),
        earlier_reports: from_earlier(&record.earlier_reports),
        secret: secret(record, &record.secret_hash)?,
        next_secret: secret(record, &record.next_secret_hash)?,
        scheduling_state: scheduling_state(record)?,
        scheduling_reason: stored(&record.administrative_reason, ANY_LENGTH),
        awaits_preflight: record.awaits_preflight,
        machine_facts: texts.share(&record.machine_facts),
        coverage: texts.share(&record.coverage),
        scheduler_labels: stored(&record.scheduler_labels, ANY_LENGTH),
        spare_before_drain: record.spare_before_drain,
        joined_scheduler: record.joined_scheduler,
        spare_since: LogTime::optional(record.spare_since_ms),
        scheduler: record.scheduler.as_ref().and_then(SchedulerStatus::of_record),
        health: Health {
            verdict: known("health", record.health)?,
            latched: record.health_latched,
            rule: stored(&record.health_rule, ANY_LENGTH),
            reason: stored(&record.health_reason, ANY_LENGTH),
            event: record.deciding_event.clone().map(Arc::new),
            also: also(&record.also_found),
            unhealthy_reports: record.unhealthy_reports,
            unhealthy_event_at: LogTime::optional(record.unhealthy_event_ms),
            latched_at: LogTime::optional(record.health_latched_ms),
        },
        location: record.location.clone().map(Arc::new),
        track_record: record.track_record.clone().map(Arc::new),
        unconfirmed: record.unconfirmed.map(Arc::new),
        liveness: liveness(record),
        lifecycle: record
            .lifecycle
            .as_ref()
            .map(operation::codec::from_record)
            .transpose()?
            .map(Arc::new),
    })
}

fn pool_names(names: &[String], texts: &mut SharedTexts) -> Result<Arc<[PoolName]>, RecordError> {
    match names {
        [] => Ok(Arc::default()),
        _ => names.iter().map(|name| Ok(PoolName::shared(texts.share(name))?)).collect(),
    }
}

fn hash_bytes(hash: Option<&[u8; 32]>) -> Bytes {
    hash.map(|hash| hash.to_vec()).unwrap_or_default().into()
}

fn secret(record: &NodeRecord, hash: &[u8]) -> Result<Option<Arc<[u8; 32]>>, RecordError> {
    if hash.is_empty() {
        return Ok(None);
    }
    let hash = <[u8; 32]>::try_from(hash);
    hash.map(|hash| Some(Arc::new(hash))).map_err(|_| {
        RecordError::Other(format!(
            "the secret hash of node {} is not 32 bytes long",
            record.node_id
        ))
    })
}

fn to_scheduler(status: &SchedulerStatus) -> fleet::SchedulerNodeRecord {
    fleet::SchedulerNodeRecord {
        node_id: String::new(),
        activity: status.activity.into(),
        cordoned_by_us: status.cordoned_by_us,
        cordoned_by_others: status.cordoned_by_others.to_string(),
        is_automatic: status.is_automatic,
        taken_over_ms: status.taken_over_ms,
        spares_jobs_outside: status.spares_jobs_outside.into(),
        not_ready: status.not_ready.clone(),
        waits_for: status.waits_for.to_string(),
    }
}

fn to_earlier(requests: &RecentRequestIds) -> Vec<fleet::EarlierRequest> {
    let record = |earlier: &EarlierRequest| fleet::EarlierRequest {
        hash: earlier.hash,
        at_ms: earlier.at.as_ms(),
    };
    requests.iter().map(record).collect()
}

fn from_earlier(records: &[fleet::EarlierRequest]) -> RecentRequestIds {
    let earlier = |record: &fleet::EarlierRequest| EarlierRequest {
        hash: record.hash,
        at: LogTime::from_ms(record.at_ms),
    };
    RecentRequestIds::restored(records.iter().map(earlier).collect())
}

fn to_finding(finding: &HealthFinding) -> fleet::HealthFinding {
    fleet::HealthFinding {
        rule: finding.rule.to_string(),
        reason: finding.reason.to_string(),
        event: finding.event.as_deref().cloned(),
        at_ms: finding.at.as_ms(),
    }
}

fn also(findings: &[fleet::HealthFinding]) -> Arc<[HealthFinding]> {
    match findings {
        // Most nodes have no additional health findings, so avoid allocating a list.
        [] => Arc::default(),
        findings => findings.iter().map(from_finding).collect(),
    }
}

fn from_finding(record: &fleet::HealthFinding) -> HealthFinding {
    HealthFinding {
        rule: stored(&record.rule, ANY_LENGTH),
        reason: stored(&record.reason, ANY_LENGTH),
        event: record.event.clone().map(Arc::new),
        at: LogTime::from_ms(record.at_ms),
    }
}

fn scheduling_state(record: &NodeRecord) -> Result<SchedulingState, RecordError> {
    Ok(match known("administrative", record.administrative)? {
        fleet::Administrative::Active => SchedulingState::Active,
        fleet::Administrative::Cordoned => SchedulingState::Cordoned,
        fleet::Administrative::Draining => SchedulingState::Draining(Drain {
            deadline: LogTime::optional(record.drain_deadline_ms),
            cordoned_before: record.cordoned_before,
            accepted: record.drain_accepted,
            drained: record.drained,
            for_verdict: record.drain_for_verdict,
        }),
        fleet::Administrative::Terminated => SchedulingState::Terminated,
        fleet::Administrative::Unspecified => {
            return Err(RecordError::UnknownValue { field: "administrative", value: 0 });
        }
    })
}

fn liveness(record: &NodeRecord) -> Liveness {
    if !record.lost {
        return Liveness::Beating;
    }
    Liveness::Lost(Loss {
        at: LogTime::from_ms(record.lost_ms),
        last_seen: LogTime::optional(record.lost_seen_ms),
        reason: stored(&record.lost_reason, ANY_LENGTH),
    })
}

const UNKNOWN_UTILIZATION: u32 = 255;

pub(crate) fn to_last_seen(number: NodeNumber, seen: LastSeen) -> fleet::LastSeen {
    fleet::LastSeen {
        number: number.0,
        seen_ms: seen.at.as_ms(),
        utilization: seen.utilization.map_or(UNKNOWN_UTILIZATION, u32::from),
    }
}

pub(crate) fn from_last_seen(record: fleet::LastSeen) -> (NodeNumber, LastSeen) {
    let utilization = u8::try_from(record.utilization).ok().filter(|percent| *percent <= 100);
    (NodeNumber(record.number), LastSeen { at: LogTime::from_ms(record.seen_ms), utilization })
}
