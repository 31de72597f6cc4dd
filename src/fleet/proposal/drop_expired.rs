use std::sync::Arc;

use navarch_proto::fleet::Accepted;

use crate::{
    breaker::model::BreakerKey,
    event::{Context, Event, EventKind, Subject},
    health::apply::{quarantined_gpus, rule_notices},
    ids::{CommandId, InstanceId, NodeId, PoolName},
    incident::apply::follow,
    limits::{MAX_EXPIRED, RETAIN_COMMANDS_MS},
    node::{apply::forget_node, model::Node},
    pool::metrics::PoolMetrics,
    provider::model::Offering,
    state::FleetState,
    wording::wording,
};

/// Drops up to [`MAX_EXPIRED`] expired records, oldest first: finished instances with their nodes,
/// lost standalone nodes, commands, backoffs, pool metrics, breakers, GPU quarantines and
/// incidents, health events, rule notices and request outcomes.
pub(super) fn apply(state: &mut FleetState, context: &mut Context<'_>) -> Accepted {
    let mut count = drop_instances(state, context, MAX_EXPIRED);
    count += drop_lost_nodes(state, context, MAX_EXPIRED - count);
    count += drop_commands(state, context, MAX_EXPIRED - count);
    count += drop_backoffs(state, context, MAX_EXPIRED - count);
    count += drop_pool_metrics(state, context, MAX_EXPIRED - count);
    count += drop_breakers(state, context, MAX_EXPIRED - count);
    count += quarantined_gpus::drop_expired(state, context, MAX_EXPIRED - count);
    count += state.histories.drop_expired(context.now, MAX_EXPIRED - count);
    count += state.gpu_records.drop_expired(context.now, MAX_EXPIRED - count);
    count += follow::drop_expired(state, MAX_EXPIRED - count);
    count += rule_notices::drop_expired(state, context, MAX_EXPIRED - count);
    count += state.requests.drop_expired(context.now, MAX_EXPIRED - count);
    Accepted { count: count as u64, ..Accepted::default() }
}

fn drop_instances(state: &mut FleetState, context: &mut Context<'_>, limit: usize) -> usize {
    let retain_ms = state.settings.retain_terminated_ms;
    let due: Vec<InstanceId> = state
        .instances
        .finished()
        .take_while(|(at, _)| at.plus_ms(retain_ms) <= context.now)
        .take(limit)
        .map(|(_, id)| id.clone())
        .collect();
    for id in &due {
        let Some(instance) = state.instances.get(id.as_str()).cloned() else {
            continue;
        };
        let event = Event::new(EventKind::InstanceDropped, Subject::Instance(id.as_str()))
            .of_pool(Some(&instance.pool))
            .reason(wording!(state.level(), retention_expired()))
            .change("state", instance.state, "");
        context.emit(event);
        state.instances.remove(id.as_str());
        if let Some(node_id) = &instance.node_id
            && let Some(node) = state.nodes.get(node_id.as_str())
            && node.instance_id.as_ref() == Some(id)
        {
            forget_node::remove(
                state,
                context,
                node_id.as_str(),
                wording!(state.level(), instance_record_deleted()),
            );
        }
    }
    due.len()
}

/// Drops standalone nodes that have been lost for longer than `retain_terminated_ms`. A node that
/// returns registers as new.
fn drop_lost_nodes(state: &mut FleetState, context: &mut Context<'_>, limit: usize) -> usize {
    let is_over = |node: &&Arc<Node>| state.drop_time(node).is_some_and(|at| at <= context.now);
    let due: Vec<NodeId> =
        state.nodes.inactive().filter(is_over).take(limit).map(|node| node.id.clone()).collect();
    for id in &due {
        forget_node::release_and_remove(
            state,
            context,
            id.as_str(),
            wording!(state.level(), lost_node_expired()),
        );
    }
    due.len()
}

fn drop_commands(state: &mut FleetState, context: &Context<'_>, limit: usize) -> usize {
    let due: Vec<CommandId> = state
        .commands
        .ends()
        .take_while(|(at, _)| at.plus_ms(RETAIN_COMMANDS_MS) <= context.now)
        .take(limit)
        .map(|(_, id)| id.clone())
        .collect();
    for id in &due {
        state.commands.remove(id.as_str());
    }
    due.len()
}

fn drop_backoffs(state: &mut FleetState, context: &Context<'_>, limit: usize) -> usize {
    let due: Vec<Offering> = state
        .backoffs
        .iter()
        .filter(|(_, backoff)| backoff.forgotten_at() <= context.now)
        .take(limit)
        .map(|(key, _)| key.clone())
        .collect();
    for key in &due {
        state.backoffs.remove(key);
    }
    due.len()
}

fn drop_breakers(state: &mut FleetState, context: &Context<'_>, limit: usize) -> usize {
    let due: Vec<BreakerKey> = state
        .breakers
        .iter()
        .filter(|(_, breaker)| breaker.forgotten_at().is_some_and(|at| at <= context.now))
        .take(limit)
        .map(|(key, _)| key.clone())
        .collect();
    for key in &due {
        state.breakers.remove(key);
    }
    due.len()
}

fn drop_pool_metrics(state: &mut FleetState, context: &Context<'_>, limit: usize) -> usize {
    let is_due = |metrics: &PoolMetrics| metrics.next_expiry().is_some_and(|at| at <= context.now);
    let due: Vec<(PoolName, PoolMetrics)> = state
        .pool_metrics
        .iter()
        .filter(|(_, metrics)| is_due(metrics))
        .take(limit)
        .map(|(pool, metrics)| (pool.clone(), metrics.without_expired(context.now)))
        .collect();
    for (pool, left) in &due {
        if left.is_empty() {
            state.pool_metrics.remove(pool);
        } else {
            state.pool_metrics.insert(pool.clone(), *left);
        }
    }
    due.len()
}
