use std::sync::Arc;

use navarch_proto::fleet::{Accepted, AdoptMachine, RecordPurchase, ScalePool};

use super::{adoption_check, instances, matching, record_purchase, relaunches};
use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::{InstanceId, ProviderRef},
    instance::{model::Instance, state::InstanceState},
    limits::MAX_REASON_BYTES,
    outcome::Refusal,
    pool::{apply::scale_pool, cooldown::Cooldown, model::Pool},
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    text::stored,
    time::{LogTime, ms_or_zero},
    wording::wording,
};

/// Records a machine that is already running. An operator's adoption must fit the pool. A machine
/// found by its labels after a restore joins its original pool regardless of `max_nodes`, or
/// completes its pending launch request.
pub(crate) fn apply(
    proposal: &AdoptMachine,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let id = InstanceId::new(&proposal.instance_id)?;
    let before = state.instances.get(id.as_str()).map(|known| known.revision);
    match before {
        Some(_) if proposal.by_operator => {
            return Err(Refusal::already_exists(format!("instance {id} exists already")));
        }
        Some(_) => drop(record_purchase::apply(&launch(proposal), state, context)?),
        None => insert(&id, proposal, state, context)?,
    }
    let after = state.instances.get(id.as_str()).map(|known| known.revision);
    if before != after
        && let Some(adoption) = &mut state.adoption
    {
        adoption.adopted = adoption.adopted.saturating_add(1);
    }
    Ok(shared::accepted_instance(state, id.as_str()))
}

fn launch(proposal: &AdoptMachine) -> RecordPurchase {
    RecordPurchase {
        instance_id: proposal.instance_id.clone(),
        provider_ref: proposal.provider_ref.clone(),
        region: proposal.region.clone(),
        zone: proposal.zone.clone(),
        price_per_hour: proposal.price_per_hour,
        created_ms: proposal.created_ms,
        ..RecordPurchase::default()
    }
}

fn insert(
    id: &InstanceId,
    proposal: &AdoptMachine,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<(), Refusal> {
    let target = proposal.by_operator.then(|| adoption_check::target(state, proposal));
    let target = target.transpose()?;
    let instance = checked(id, proposal, state, context)?;
    if let Some(target) = target {
        make_room(proposal, target, state, context)?;
    }
    let reason = instance.status_message.clone();
    let event = Event::new(EventKind::InstanceAdopted, Subject::Instance(id.as_str()))
        .reason(&reason)
        .change("state", "", instance.state)
        .change("pool", "", &instance.pool)
        .change("provider", "", &instance.provider)
        .change("provider_ref", "", &proposal.provider_ref);
    context.emit(event);
    state.instances.insert(instance.clone());
    relaunches::count_known(state, instance.pool.as_str());
    // The agent may have registered before the machine was adopted.
    if let Some(node_id) = matching::waiting_node(state, &instance) {
        matching::join(state, context, &node_id, &instance);
    }
    Ok(())
}

/// Sets the pool's target, and starts its scale-down cooldown so that the autoscaler does not
/// immediately undo the adoption.
fn make_room(
    proposal: &AdoptMachine,
    target: u32,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<(), Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    if target != pool.target {
        let scale = ScalePool {
            pool: proposal.pool.clone(),
            target,
            hold_until_ms: ms_or_zero(pool.hold_until),
            reason: format!("machine {} was adopted", proposal.provider_ref),
        };
        scale_pool::apply(&scale, state, context)?;
    }
    let pool = shared::pool(state, &proposal.pool)?;
    let spec = state.pool_spec(&proposal.pool);
    let down = spec.and_then(|spec| Cooldown::begin(spec, context.now).down);
    let cooldown = Cooldown { down: down.max(pool.cooldown.down), ..pool.cooldown };
    let after = Pool { cooldown, revision: pool.revision.next(), ..(*pool).clone() };
    state.pools.insert(pool.name.clone(), Arc::new(after));
    Ok(())
}

fn checked(
    id: &InstanceId,
    proposal: &AdoptMachine,
    state: &mut FleetState,
    context: &Context<'_>,
) -> Result<Instance, Refusal> {
    let pool = shared::pool(state, &proposal.pool)?;
    let provider_ref = ProviderRef::new(&proposal.provider_ref)?;
    record_purchase::check_price(proposal.price_per_hour, state.level())?;
    instances::check_provider(state, &proposal.provider)?;
    let place = instances::checked_location(
        state,
        &proposal.provider,
        proposal.region.as_str(),
        proposal.zone.as_str(),
        &proposal.instance_type,
    )?;
    if let Some(known) = state.instances.by_ref(&proposal.provider, provider_ref.as_str())
        && known.may_have_machine()
    {
        return Err(Refusal::already_exists(wording!(
            state.level(),
            mislabeled_machine(&provider_ref, &known.id, id)
        )));
    }
    let reason = match proposal.reason.as_str() {
        "" => wording!(state.level(), adopted_after_restore()),
        given => given,
    };
    let begun = InstanceState::PendingRegistration;
    Ok(Instance {
        provider_ref: Some(provider_ref),
        status_message: stored(reason, MAX_REASON_BYTES),
        price_per_hour: proposal.price_per_hour,
        rented_at: LogTime::optional(proposal.created_ms)
            .filter(|_| state.supports(Feature::Costs))
            .map(|at| at.min(context.now)),
        adopted: state.supports(Feature::Adoption),
        ..Instance::begin(id.clone(), pool.name.clone(), place, begun, context.now)
    })
}
