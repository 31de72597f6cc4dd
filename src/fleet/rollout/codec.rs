use std::sync::Arc;

use navarch_proto::fleet::{RolloutMemberRecord, RolloutRecord};

use super::{
    id::RolloutId,
    model::{Member, MemberState, Rollout, RolloutState},
};
use crate::{
    codec::record::{RecordError, optional_id, parse, text_of},
    ids::{InstanceId, NodeId, PoolName},
    time::{LogTime, ms_or_zero},
};

pub(crate) fn to_record(rollout: &Rollout) -> RolloutRecord {
    let members = rollout.members().map(|(id, member)| RolloutMemberRecord {
        node_id: id.to_string(),
        pool: text_of(member.pool.as_ref()),
        state: member.state.to_string(),
        message: member.message.to_string(),
        since_ms: member.since.as_ms(),
        successor: text_of(member.successor.as_ref()),
        is_retry: member.is_retry,
    });
    RolloutRecord {
        id: rollout.id.0,
        spec: Some(rollout.spec.clone()),
        actor: rollout.actor.to_string(),
        state: rollout.state.to_string(),
        message: rollout.message.to_string(),
        created_ms: rollout.created_at.as_ms(),
        finished_ms: ms_or_zero(rollout.finished_at),
        has_passed_canary: rollout.has_passed_canary,
        failures: rollout.failures,
        members: members.collect(),
    }
}

pub(crate) fn from_record(record: RolloutRecord) -> Result<Rollout, RecordError> {
    let (id, spec) = (RolloutId(record.id), record.spec.unwrap_or_default());
    let mut rollout =
        Rollout::new(id, spec, Arc::from(record.actor), LogTime::from_ms(record.created_ms));
    rollout.state = parse("rollout state", &record.state, RolloutState::named)?;
    rollout.message = Arc::from(record.message);
    rollout.finished_at = LogTime::optional(record.finished_ms);
    (rollout.has_passed_canary, rollout.failures) = (record.has_passed_canary, record.failures);
    for one in record.members {
        let member = Member {
            pool: optional_id(&one.pool, PoolName::new)?,
            state: parse("state of a rollout's node", &one.state, MemberState::named)?,
            message: Arc::from(one.message),
            since: LogTime::from_ms(one.since_ms),
            successor: optional_id(&one.successor, InstanceId::new)?,
            is_retry: one.is_retry,
        };
        rollout.put(NodeId::new(&one.node_id)?, member);
    }
    Ok(rollout)
}
