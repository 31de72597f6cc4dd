use std::sync::Arc;

use navarch_proto::{api, fleet};

use super::{
    model::{Instance, OrderedLocation},
    state::InstanceState,
};
use crate::{
    codec::record::{RecordError, known, optional_id, text_of},
    ids::{InstanceId, NodeId, PoolName, ProviderName, ProviderRef, Revision},
    text::{SharedTexts, stored},
    time::{LogTime, ms_or_zero},
};

pub(crate) fn to_record(instance: &Instance) -> fleet::InstanceRecord {
    fleet::InstanceRecord {
        instance_id: instance.id.to_string(),
        pool: instance.pool.to_string(),
        provider: instance.provider.to_string(),
        region: instance.region.to_string(),
        zone: instance.zone.to_string(),
        instance_type: instance.instance_type.to_string(),
        market: instance.market.to_string(),
        reservation: instance.reservation.to_string(),
        state: api::InstanceState::from(instance.state).into(),
        provider_ref: text_of(instance.provider_ref.as_ref()),
        node_id: text_of(instance.node_id.as_ref()),
        request_body: instance.request_body.clone(),
        replaces: text_of(instance.replaces.as_ref()),
        revision: instance.revision.0,
        created_ms: instance.created_at.as_ms(),
        booted_ms: ms_or_zero(instance.booted_at),
        ready_ms: ms_or_zero(instance.ready_at),
        state_since_ms: instance.state_since.as_ms(),
        terminated_ms: ms_or_zero(instance.terminated_at),
        status_message: instance.status_message.to_string(),
        price_per_hour: instance.price_per_hour,
        rented_ms: ms_or_zero(instance.rented_at),
        gpu_count: instance.gpu_count,
        failure: instance.failure.into(),
        adopted: instance.adopted,
        is_revocable: instance.is_revocable,
        launched_with: instance.launched_with.as_deref().cloned(),
        act: instance.act.as_deref().cloned(),
        listing: instance.listing,
        billed_until_ms: ms_or_zero(instance.billed_until),
        replaced_by: text_of(instance.replaced_by.as_ref()),
        ordered: instance.ordered.as_ref().map(|ordered| fleet::OrderedLocation {
            region: ordered.region.to_string(),
            zone: ordered.zone.to_string(),
        }),
    }
}

pub(crate) fn from_record(
    record: fleet::InstanceRecord,
    texts: &mut SharedTexts,
) -> Result<Instance, RecordError> {
    Ok(Instance {
        id: InstanceId::new(&record.instance_id)?,
        pool: PoolName::shared(texts.share(&record.pool))?,
        provider: ProviderName::shared(texts.share(&record.provider))?,
        region: texts.share(&record.region),
        zone: texts.share(&record.zone),
        ordered: record.ordered.map(|ordered| {
            let (region, zone) = (texts.share(&ordered.region), texts.share(&ordered.zone));
            Arc::new(OrderedLocation { region, zone })
        }),
        instance_type: texts.share(&record.instance_type),
        market: texts.share(&record.market),
        reservation: texts.share(&record.reservation),
        state: state(record.state)?,
        provider_ref: optional_id(&record.provider_ref, ProviderRef::new)?,
        node_id: optional_id(&record.node_id, NodeId::new)?,
        request_body: record.request_body,
        replaces: optional_id(&record.replaces, InstanceId::new)?,
        replaced_by: optional_id(&record.replaced_by, InstanceId::new)?,
        revision: Revision(record.revision),
        created_at: LogTime::from_ms(record.created_ms),
        booted_at: LogTime::optional(record.booted_ms),
        ready_at: LogTime::optional(record.ready_ms),
        state_since: LogTime::from_ms(record.state_since_ms),
        terminated_at: LogTime::optional(record.terminated_ms),
        status_message: stored(&record.status_message, usize::MAX),
        price_per_hour: record.price_per_hour,
        rented_at: LogTime::optional(record.rented_ms),
        gpu_count: record.gpu_count,
        failure: known("failure", record.failure)?,
        adopted: record.adopted,
        is_revocable: record.is_revocable,
        launched_with: record.launched_with.map(Arc::new),
        act: record.act.map(Arc::new),
        listing: record.listing,
        billed_until: LogTime::optional(record.billed_until_ms),
    })
}

fn state(value: i32) -> Result<InstanceState, RecordError> {
    Ok(match known("state", value)? {
        api::InstanceState::Provisioning => InstanceState::Provisioning,
        api::InstanceState::PendingRegistration => InstanceState::PendingRegistration,
        api::InstanceState::Running => InstanceState::Running,
        api::InstanceState::Terminating => InstanceState::Terminating,
        api::InstanceState::Terminated => InstanceState::Terminated,
        api::InstanceState::Failed => InstanceState::Failed,
        api::InstanceState::Unknown => {
            return Err(RecordError::UnknownValue { field: "state", value });
        }
    })
}
