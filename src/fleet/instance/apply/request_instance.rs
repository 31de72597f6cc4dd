use std::sync::Arc;

use navarch_proto::fleet::{Accepted, RequestInstance, Witness};

use super::{instances, launch_failures, relaunches};
use crate::{
    breaker::apply::breaker_changes,
    event::{Context, Event, EventKind, Subject},
    ids::{InstanceId, PoolName, ProviderName, check_text},
    instance::{
        model::{Instance, InstanceLocation},
        state::InstanceState,
    },
    limits::{MAX_REASON_BYTES, MAX_REQUEST_BODY_BYTES},
    operation::model::Step,
    outcome::Refusal,
    pool::model::Pool,
    proposal::shared,
    provider::model::{BackoffKey, Offering},
    rollout::apply::rollout_turns,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Records a launch request before it is sent. The instance occupies a slot in its pool until the
/// provider gives a final response.
pub(crate) fn apply(
    proposal: RequestInstance,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let id = InstanceId::new(&proposal.instance_id)?;
    if state.instances.get(id.as_str()).is_some() {
        return Err(Refusal::already_exists(wording!(state.level(), duplicate_instance_id(id))));
    }
    let pool = shared::pool(state, &proposal.pool)?;
    shared::check_resizable(state, &pool)?;
    check_request(state, &proposal)?;
    let provider = provider(state, &proposal, context)?;
    let replaces = replaced(state, &proposal, &pool.name)?;
    if let Some(replaced) = replaces.as_ref().and_then(|id| state.instances.get(id.as_str())) {
        check_replacement(state, context, replaced)?;
    }
    check_room(state, &pool.name)?;
    if proposal.within_target && replaces.is_none() {
        check_wanted(state, &pool)?;
    }
    let place = InstanceLocation {
        provider: provider.clone(),
        region: state.texts.share(&proposal.region),
        zone: state.texts.share(&proposal.zone),
        instance_type: state.texts.share(&proposal.instance_type),
    };
    let begun = InstanceState::Provisioning;
    let order = Instance::begin(id.clone(), pool.name.clone(), place, begun, context.now);
    launch_failures::check(state, &pool, &order, context.now)?;
    let counted = match replaces {
        Some(_) => Pool { choices: pool.choices.saturating_add(1), ..(*pool).clone() },
        None => relaunches::with_launch(state, &pool, context.now)?,
    };
    if let Some(replaced) = &replaces {
        mark_replaced(state, replaced, &id);
    }
    let event = Event::new(EventKind::InstanceRequested, Subject::Instance(id.as_str()))
        .reason(&proposal.reason)
        .change("state", "", InstanceState::Provisioning)
        .change("pool", "", &pool.name)
        .change("provider", "", &provider)
        .change("region", "", &proposal.region)
        .change("instance_type", "", &proposal.instance_type)
        .change("replaces", "", replaces.as_ref().map_or("", InstanceId::as_str));
    context.emit(event);
    state.pools.insert(pool.name.clone(), Arc::new(counted));
    let [market, reservation] =
        [&proposal.market, &proposal.reservation].map(|text| state.texts.share(text));
    state.instances.insert(Instance {
        market,
        reservation,
        request_body: proposal.request_body,
        replaces,
        status_message: stored(&proposal.reason, MAX_REASON_BYTES),
        ..order
    });
    rollout_turns::assign_successor(state, context, id.as_str());
    Ok(shared::accepted_instance(state, id.as_str()))
}

/// Checks that nothing blocks the replacement of an instance.
fn check_replacement(
    state: &FleetState,
    context: &Context<'_>,
    replaced: &Instance,
) -> Result<(), Refusal> {
    if !state.has_operations() || !context.is_by_controller() {
        return breaker_changes::check_instance(state, replaced, context.now);
    }
    let node =
        state.node_of_instance(replaced.id.as_str()).filter(|node| state.wants_replacement(node));
    let node = node.ok_or_else(|| {
        Refusal::stale(format!("instance {} no longer needs a replacement", replaced.id))
    })?;
    // Launching a replacement kills no jobs, so the safety check may treat the old node as idle.
    let permit = state.gate(context.now).check(node, Step::LaunchReplacement, Witness::Idle);
    permit.map(drop).map_err(|denial| Refusal::stale(denial.reason))
}

fn check_request(state: &FleetState, proposal: &RequestInstance) -> Result<(), Refusal> {
    // A machine launched with outdated settings would wrongly appear to match the configuration.
    if ![0, state.spec_revision].contains(&proposal.spec_revision) {
        return Err(Refusal::stale("the configuration has changed since the launch was planned"));
    }
    check_text("region", &proposal.region)?;
    check_text("zone", &proposal.zone)?;
    check_text("instance type", &proposal.instance_type)?;
    check_text("market", &proposal.market)?;
    check_text("reservation", &proposal.reservation)?;
    if proposal.request_body.len() > MAX_REQUEST_BODY_BYTES {
        return Err(Refusal::invalid(format!(
            "the request body takes {} bytes; the limit is {MAX_REQUEST_BODY_BYTES}",
            proposal.request_body.len()
        )));
    }
    instances::check_provider(state, &proposal.provider)?;
    // A provider that is being removed accepts no launches. Nothing would drain the new machine
    // from a pool that stays, so it would block the provider's removal forever.
    match state.provider_spec(&proposal.provider) {
        Some(provider) if provider.retiring => Err(Refusal::precondition(wording!(
            state.level(),
            launch_on_retiring_provider(&provider.name)
        ))),
        Some(_) | None => Ok(()),
    }
}

/// Returns the provider's name, unless launches of this type and location are in backoff.
fn provider(
    state: &mut FleetState,
    proposal: &RequestInstance,
    context: &Context<'_>,
) -> Result<ProviderName, Refusal> {
    let name = ProviderName::shared(state.texts.share(&proposal.provider))?;
    let key = BackoffKey {
        provider: name.clone(),
        region: state.texts.share(&proposal.region),
        instance_type: state.texts.share(&proposal.instance_type),
    };
    let [zone, market, reservation, pool] =
        [&proposal.zone, &proposal.market, &proposal.reservation, &proposal.pool]
            .map(|text| text.as_str().into());
    match state.backoff_of(&Offering { key, zone, market, reservation, pool }).map(|(_, one)| one) {
        Some(backoff) if backoff.until > context.now => Err(Refusal::precondition(wording!(
            state.level(),
            provider_in_backoff(
                &name,
                &proposal.instance_type,
                &proposal.region,
                backoff.failures,
                backoff.until
            )
        ))),
        Some(_) | None => Ok(name),
    }
}

fn replaced(
    state: &FleetState,
    proposal: &RequestInstance,
    pool: &PoolName,
) -> Result<Option<InstanceId>, Refusal> {
    if proposal.replaces.is_empty() {
        return Ok(None);
    }
    let replaced = shared::instance(state, &proposal.replaces)?;
    if replaced.pool != *pool {
        return Err(Refusal::invalid(wording!(
            state.level(),
            replaced_in_other_pool(&replaced.id, &replaced.pool, pool)
        )));
    }
    if let Some(other) = replaced.replaced_by.as_ref().filter(|_| replaced.is_being_replaced()) {
        return Err(Refusal::precondition(format!(
            "instance {} is being replaced by {other} already",
            replaced.id
        )));
    }
    // Only running instances get a replacement: the pool makes up for others by normal scale-up.
    if replaced.state != InstanceState::Running {
        return Err(Refusal::stale(format!(
            "instance {} is {}; only a running instance can be replaced",
            replaced.id, replaced.state
        )));
    }
    Ok(Some(replaced.id.clone()))
}

/// Links an instance to its replacement, so that the pair counts as one.
fn mark_replaced(state: &mut FleetState, replaced: &InstanceId, by: &InstanceId) {
    state.instances.update(replaced.as_str(), |record| record.replaced_by = Some(by.clone()));
}

/// Checks that the pool is still below its desired size, because the proposer's view may be
/// outdated.
fn check_wanted(state: &FleetState, pool: &Pool) -> Result<(), Refusal> {
    let size = state.instances.counts(pool.name.as_str()).size();
    if size < state.wanted_size(pool) {
        return Ok(());
    }
    Err(Refusal::stale(format!(
        "pool {} has {size} machines, and its target is {}",
        pool.name, pool.target
    )))
}

/// Checks that one more launch keeps the pool's occupancy within `max_nodes`.
fn check_room(state: &FleetState, pool: &PoolName) -> Result<(), Refusal> {
    let limit = state.pool_spec(pool.as_str()).map_or(0, |spec| spec.max_nodes);
    let occupancy = state.instances.counts(pool.as_str()).occupancy();
    if occupancy < limit {
        return Ok(());
    }
    Err(Refusal::exhausted(wording!(state.level(), pool_is_full(pool, occupancy, limit))))
}
