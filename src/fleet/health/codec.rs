use std::sync::Arc;

use navarch_proto::{
    api::{self, HealthEventType},
    fleet,
    timestamp::to_unix_ms,
};

use super::{
    gpu_record::{GpuIncident, GpuRecord},
    node_history::{NodeHistory, RememberedEvent},
    quarantined_gpu::{Quarantine, QuarantinedGpu},
    rule_notice::{RuleNotice, RuleNoticeKey},
};
use crate::{
    codec::record::{RecordError, known, text_of},
    ids::{NodeId, PoolName},
    text::{SharedTexts, stored},
    time::{LogTime, ms_or_zero},
};

pub(crate) fn to_history(node: &NodeId, history: &NodeHistory) -> fleet::NodeHistory {
    let event = |event: &RememberedEvent| fleet::RememberedEvent {
        event: Some(fleet::ReportedEvent {
            identity: event.identity,
            kind: event.kind.into(),
            code: event.code,
            gpu_index: event.gpu_index,
        }),
        at_ms: event.at.as_ms(),
    };
    fleet::NodeHistory {
        node_id: node.to_string(),
        revision: history.revision,
        events: history.events().iter().map(event).collect(),
    }
}

pub(crate) fn from_history(
    record: &fleet::NodeHistory,
) -> Result<(NodeId, NodeHistory), RecordError> {
    let events: Result<Vec<_>, _> = record.events.iter().map(event).collect();
    let events = events?;
    if events.is_empty() || !events.is_sorted_by_key(|event| event.at) {
        return Err(RecordError::Other(format!(
            "the health event history of node {:?} is empty or out of order",
            record.node_id
        )));
    }
    Ok((NodeId::new(&record.node_id)?, NodeHistory::new(record.revision, events)))
}

fn event(record: &fleet::RememberedEvent) -> Result<RememberedEvent, RecordError> {
    let event = record.event.unwrap_or_default();
    Ok(RememberedEvent {
        at: LogTime::from_ms(record.at_ms),
        identity: event.identity,
        kind: known::<HealthEventType>("kind", event.kind)?,
        code: event.code,
        gpu_index: event.gpu_index,
    })
}

pub(crate) fn to_gpu_record(gpu: &str, record: &GpuRecord) -> fleet::GpuRecord {
    let incidents = record.incidents().iter().map(GpuIncident::to_message).collect();
    fleet::GpuRecord { gpu: gpu.to_owned(), incidents }
}

pub(crate) fn from_gpu_record(
    record: &fleet::GpuRecord,
) -> Result<(Arc<str>, GpuRecord), RecordError> {
    let time = |at: Option<_>| LogTime::from_ms(at.map_or(0, |at| to_unix_ms(&at)));
    let incident = |incident: &api::GpuIncident| {
        Ok(GpuIncident {
            kind: known("kind", incident.kind)?,
            at: time(incident.at),
            last_at: time(incident.last_at),
            count: incident.count,
            node_id: stored(&incident.node_id, usize::MAX),
            text: stored(&incident.text, usize::MAX),
        })
    };
    let incidents: Result<Vec<_>, RecordError> = record.incidents.iter().map(incident).collect();
    Ok((Arc::from(record.gpu.as_str()), GpuRecord::new(incidents?)))
}

pub(crate) fn to_rule_notice_record(
    key: &RuleNoticeKey,
    notice: &RuleNotice,
) -> fleet::RuleRemarkRecord {
    fleet::RuleRemarkRecord {
        kind: key.kind.into(),
        rule: key.rule.to_string(),
        node_id: notice.node_id.to_string(),
        at_ms: notice.at.as_ms(),
        text: notice.text.to_string(),
    }
}

pub(crate) fn from_rule_notice_record(
    record: &fleet::RuleRemarkRecord,
    texts: &mut SharedTexts,
) -> Result<(RuleNoticeKey, RuleNotice), RecordError> {
    let kind = known("kind", record.kind)?;
    let node_id: Arc<str> = Arc::from(record.node_id.as_str());
    let key = RuleNoticeKey {
        kind,
        rule: texts.share(&record.rule),
        node_id: match kind {
            fleet::RuleRemarkKind::Failed => Arc::default(),
            fleet::RuleRemarkKind::Shadowed | fleet::RuleRemarkKind::Unspecified => {
                Arc::clone(&node_id)
            }
        },
    };
    let text = stored(&record.text, usize::MAX);
    Ok((key, RuleNotice { at: LogTime::from_ms(record.at_ms), node_id, text }))
}

pub(crate) fn to_quarantine_record(uuid: &str, quarantine: &Quarantine) -> fleet::GivenUpGpu {
    let Quarantine { gpu, pool } = quarantine;
    fleet::GivenUpGpu {
        uuid: uuid.to_owned(),
        until_ms: gpu.until.as_ms(),
        instance_id: gpu.instance_id.to_string(),
        reason: gpu.reason.to_string(),
        given_up_ms: ms_or_zero(gpu.at),
        pool: text_of(pool.as_ref()),
    }
}

pub(crate) fn from_quarantine_record(
    record: &fleet::GivenUpGpu,
    texts: &mut SharedTexts,
) -> Result<(Arc<str>, Quarantine), RecordError> {
    let gpu = QuarantinedGpu {
        instance_id: Arc::from(record.instance_id.as_str()),
        reason: stored(&record.reason, usize::MAX),
        at: LogTime::optional(record.given_up_ms),
        until: LogTime::from_ms(record.until_ms),
    };
    let pool = (!record.pool.is_empty()).then(|| PoolName::shared(texts.share(&record.pool)));
    Ok((Arc::from(record.uuid.as_str()), Quarantine { gpu, pool: pool.transpose()? }))
}

impl GpuIncident {
    /// Converts the incident to the message used by the API and by snapshots.
    pub fn to_message(&self) -> navarch_proto::api::GpuIncident {
        navarch_proto::api::GpuIncident {
            kind: self.kind.into(),
            at: Some(self.at.to_timestamp()),
            last_at: Some(self.last_at.to_timestamp()),
            count: self.count,
            node_id: self.node_id.to_string(),
            text: self.text.to_string(),
            gpu: String::new(),
        }
    }
}
