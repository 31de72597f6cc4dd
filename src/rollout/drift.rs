//! Starts and cancels the automatic rollouts that replace machines whose settings have drifted from
//! their pool's configuration.

use std::sync::Arc;

use navarch_fleet::{FleetState, LogTime, Readiness, Rollout, RolloutId, RolloutState, limits};
use navarch_proto::{
    api::{PoolDrift, StartRolloutRequest},
    fleet::{
        ChangeRollout, FleetSpec, PoolSpec, StartRollout, change_rollout::Change, proposal::Kind,
    },
};
use navarch_provider::drift::Drift;
use prost::Message as _;

use crate::{count, request};

pub(crate) fn plan(fleet: &FleetState, now: LogTime) -> Vec<Kind> {
    let is_suspended = fleet.adoption().is_some() || fleet.superseded().is_some();
    let Some(spec) = fleet.spec().filter(|_| !is_suspended) else { return Vec::new() };
    let step = |pool: &PoolSpec| match fleet.last_automatic_rollout(&pool.name) {
        Some(last) if last.is_open() => cancellation(spec, pool, last).map(Kind::ChangeRollout),
        _ => start(fleet, spec, pool, now).map(Kind::StartRollout),
    };
    spec.pools.iter().filter_map(step).collect()
}

/// Cancels an automatic rollout whose configuration has changed, so that the next rollout tries the
/// new settings on a canary. New settings do not cancel a rollout that an operator has paused.
fn cancellation(spec: &FleetSpec, pool: &PoolSpec, rollout: &Rollout) -> Option<ChangeRollout> {
    let is_own = rollout.state == RolloutState::Running || rollout.has_too_many_failures();
    let reason = match pool.drift {
        None => "the pool no longer replaces drifted machines",
        Some(_) if is_own && rollout.spec.drift_digest != digest(spec, pool) => {
            "the pool's configuration changed after the rollout started"
        }
        Some(_) => return None,
    };
    Some(ChangeRollout {
        rollout_id: rollout.id.0,
        change: Change::Cancel.into(),
        reason: reason.to_owned(),
        ..ChangeRollout::default()
    })
}

/// Returns whether the last automatic rollout for these settings has failed, or an operator has
/// canceled it.
fn is_abandoned(fleet: &FleetState, spec: &FleetSpec, pool: &PoolSpec) -> bool {
    fleet.last_automatic_rollout(&pool.name).is_some_and(|last| {
        matches!(last.state, RolloutState::Failed | RolloutState::Canceled)
            && last.spec.drift_digest == digest(spec, pool)
    })
}

fn start(
    fleet: &FleetState,
    spec: &FleetSpec,
    pool: &PoolSpec,
    now: LogTime,
) -> Option<StartRollout> {
    let policy = pool.drift.as_ref().filter(|_| !is_abandoned(fleet, spec, pool))?;
    let drifted = Drift::new(fleet, spec, &pool.name).filter(Drift::is_launchable)?.instances();
    let is_full = fleet.rollouts().filter(|one| one.is_open()).count() >= limits::MAX_OPEN_ROLLOUTS;
    let request = StartRolloutRequest {
        pool: pool.name.clone(),
        drifted: true,
        action: "replace".to_owned(),
        reason: "the machines differ from the pool's configuration".to_owned(),
        ..StartRolloutRequest::default()
    };
    let mut rollout =
        Rollout::new(RolloutId(0), request::spec(&request).ok()?, Arc::default(), now);
    let nodes = drifted.iter().filter_map(|one| fleet.node_of_instance(one.id.as_str()));
    let free = nodes.filter(|node| {
        fleet.check_unclaimed([node.id.as_str()], None).is_ok()
            && request::obstacle(fleet, &rollout, node).is_none()
    });
    for node in free.take(limits::MAX_ROLLOUT_NODES).collect::<Vec<_>>() {
        rollout.add(node);
    }
    let is_ready = |(id, member)| fleet.readiness(&rollout, id, member) == Readiness::Ready;
    if is_full || !rollout.members().any(is_ready) {
        return None;
    }
    request::set_limits(fleet, &mut rollout, &policy.max_unavailable, &policy.max_surge).ok()?;
    rollout.spec.drift_digest = digest(spec, pool).into();
    let node_ids = rollout.members().map(|(id, _)| id.to_string()).collect();
    Some(StartRollout { spec: Some(rollout.spec), node_ids })
}

/// Returns a hash of everything that decides which of a pool's machines have drifted, and how they
/// are replaced.
fn digest(spec: &FleetSpec, pool: &PoolSpec) -> Vec<u8> {
    let relevant = PoolSpec {
        providers: pool.providers.clone(),
        instance_type: pool.instance_type.clone(),
        region: pool.region.clone(),
        zones: pool.zones.clone(),
        boot_disk: pool.boot_disk.clone(),
        launch_options: pool.launch_options.clone(),
        user_data: pool.user_data.clone(),
        join_script: pool.join_script.clone(),
        agent_package: pool.agent_package.clone(),
        bootstrap: pool.bootstrap.clone(),
        drift: pool.drift.clone(),
        ..PoolSpec::default()
    };
    let mut hasher = blake3::Hasher::new();
    hasher.update(&relevant.encode_to_vec());
    let is_used = |name: &str| pool.providers.iter().any(|entry| entry.name == name);
    for provider in spec.providers.iter().filter(|one| is_used(&one.name)) {
        let options = provider.options.iter();
        let options = options.filter(|(key, _)| {
            key.starts_with("image")
                || key.starts_with("disk")
                || navarch_fleet::LAUNCH_OPTIONS.contains(&key.as_str())
        });
        for text in options.flat_map(|(key, value)| [key, value]).chain([&provider.region]) {
            hasher.update(text.as_bytes()).update(&[0]);
        }
    }
    hasher.finalize().as_bytes()[..16].to_vec()
}

/// Returns the pools that have drifted machines once the configuration `wanted` is applied.
pub fn drift_changes(fleet: &FleetState, wanted: &FleetSpec) -> Vec<PoolDrift> {
    let change = |pool: &PoolSpec| {
        let after = Drift::new(fleet, wanted, &pool.name)?;
        let (drifted, before) = (after.instances(), Drift::current(fleet, &pool.name)?);
        let newly = drifted.iter().filter(|one| before.difference(one).is_none()).count();
        (!drifted.is_empty()).then(|| PoolDrift {
            pool: pool.name.clone(),
            machines: count(drifted.len()),
            newly: count(newly),
            is_replaced: pool.drift.is_some()
                && after.is_launchable()
                && !is_abandoned(fleet, wanted, pool),
            obstacle: drift_obstacle(fleet, wanted, pool).unwrap_or_default().to_owned(),
        })
    };
    wanted.pools.iter().filter_map(change).collect()
}

fn drift_obstacle(fleet: &FleetState, wanted: &FleetSpec, pool: &PoolSpec) -> Option<&'static str> {
    let observes =
        |name: &str| wanted.providers.iter().any(|one| one.name == name && one.observes());
    if fleet.adoption().is_some() || fleet.superseded().is_some() {
        Some("the control plane is suspended after a snapshot restore")
    } else if let Some(pause) = fleet.pause_of(&pool.name) {
        Some(pause.cause())
    } else if navarch_fleet::Mode::of(pool) < navarch_fleet::Mode::Repair {
        Some("the pool is not in repair mode")
    } else {
        pool.providers
            .iter()
            .all(|one| observes(&one.name))
            .then_some("the pool is in observe mode")
    }
}
