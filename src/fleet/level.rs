//! Feature levels, which select the rules for applying log entries.
//!
//! Builds differ in which proposals they know and how they apply them. Replicas of different builds
//! stay identical because the log selects the rules: [`FleetState::level`] changes with a
//! `SetLevel` entry, at the same index on every replica. Write a changed rule as
//! `if state.supports(Feature::Name) { new } else { old }`. Each release has one level, which
//! covers everything new in that release.

use navarch_proto::fleet::{
    ApplyFleetSpec, Autoscaling, BreakerScope::Domain, FailureKind, PoolProvider, PoolSpec,
    ProviderSpec, RecordVerdict, RegisterNode, Witness, autoscaling::Strategy, proposal::Kind,
};

use crate::instance::machine_settings::LAUNCH_OPTIONS;

use crate::state::FleetState;

/// The lowest feature level that this build can apply.
pub const LOWEST_LEVEL: u32 = 0;
/// The highest feature level that this build can apply, which is the level of its release.
pub const HIGHEST_LEVEL: u32 = 3;

/// Returns the feature level that the group needs before `kind` may be proposed.
///
/// An older replica would stop at an unknown kind and silently drop an unknown field. The match is
/// exhaustive, so every new kind needs a decision. New fields of existing kinds must be added here
/// too, which `tests/fleet/level_fields.rs` checks.
#[expect(clippy::too_many_lines, reason = "a table with one line for each kind of proposal")]
pub fn required_level(kind: &Kind) -> u32 {
    match kind {
        Kind::RecordSchedulerNodes(seen) if !seen.joined.is_empty() => 3,
        Kind::RecordJobs(_) | Kind::ReopenDrain(_) => 3,
        Kind::AcknowledgeCommand(answer) if answer.program_started => 3,
        Kind::AdvanceOperation(one)
            if one.observed_ms > 0 || !one.jobs.is_empty() || one.witness() == Witness::Dead =>
        {
            3
        }
        Kind::TerminateInstance(one) if one.witness != 0 || !one.jobs.is_empty() => 3,
        Kind::ApplyFleetSpec(apply) if has_level_three_setting(apply) => 3,
        Kind::AdoptMachine(adopt) if adopt.by_operator => 2,
        Kind::CreateToken(create) if create.sign_in.is_some() => 2,
        Kind::ApplyFleetSpec(apply) if apply.if_unchanged || !apply.reason.is_empty() => 2,
        Kind::RecordOrphan(orphan) if !orphan.node_id.is_empty() => 2,
        Kind::RequestInstance(request) if request.spec_revision > 0 => 2,
        Kind::RequestInstance(one) if !one.market.is_empty() || !one.reservation.is_empty() => 2,
        Kind::RecordBreaker(one) if one.scope() == Domain || !one.unreachable.is_empty() => 2,
        Kind::OverrideBreaker(one) if one.scope() == Domain => 2,
        Kind::CordonNode(cordon) if cordon.until_ms > 0 => 2,
        Kind::AcknowledgeCommand(answer) if answer.could_not_run => 2,
        Kind::RecordVerdict(verdict)
            if verdict.lists_notices
                || !verdict.observations.is_empty()
                || verdict.machine_facts.is_some() =>
        {
            2
        }
        Kind::RecordSchedulerNodes(seen)
            if seen.nodes.iter().any(|node| node.is_automatic || node.not_ready.is_some()) =>
        {
            2
        }
        Kind::FailInstance(fail)
            if fail.kind() == FailureKind::NotJoined || fail.lacked_capacity =>
        {
            2
        }
        // The proposal that raises the feature level is applied while the group is still one level
        // lower. Replica support for the new level is checked separately.
        Kind::SetLevel(raise) => raise.level.saturating_sub(1),
        Kind::PausePool(pause) => u32::from(pause.until_ms != 0 || pause.pool_revision != 0),
        Kind::ScalePool(scale) => u32::from(!scale.reason.is_empty()),
        Kind::ApplyFleetSpec(apply) if has_level_two_setting(apply) => 2,
        Kind::ApplyFleetSpec(apply) => u32::from(is_new(apply)),
        Kind::RecordPurchase(purchase) => {
            u32::from(purchase.gpu_count > 0 || purchase.created_ms > 0)
        }
        Kind::UncordonNode(uncordon) => u32::from(uncordon.keep_cordon),
        Kind::RecordVerdict(verdict) => u32::from(names_action(verdict)),
        Kind::FailInstance(fail) => u32::from(is_new_failure(fail.kind()) || fail.ended_ms > 0),
        Kind::RecordTermination(end) => u32::from(end.ended_ms > 0),
        Kind::AdoptMachine(adopt) => u32::from(!adopt.reason.is_empty() || adopt.created_ms > 0),
        Kind::RegisterNode(register) => u32::from(brings_secret(register)),
        Kind::SetPoolTarget(set) => {
            u32::from(set.inputs.as_ref().is_some_and(|inputs| inputs.demand.is_some()))
        }
        Kind::OpenSession(_)
        | Kind::BeginAdoption(_)
        | Kind::EndAdoption(_)
        | Kind::CordonNode(_)
        | Kind::DrainNode(_)
        | Kind::FinishDrain(_)
        | Kind::AcceptDrain(_)
        | Kind::RefuseDrain(_)
        | Kind::ForgetNode(_)
        | Kind::RecordDigest(_)
        | Kind::DeclareLost(_)
        | Kind::ClearLost(_)
        | Kind::QueueCommand(_)
        | Kind::HandOutCommands(_)
        | Kind::MarkDelivered(_)
        | Kind::AcknowledgeCommand(_)
        | Kind::ExpireCommands(_)
        | Kind::RequestInstance(_)
        | Kind::TerminateInstance(_)
        | Kind::DropExpired(_)
        | Kind::RecordOrphan(_)
        | Kind::KeepInstance(_)
        | Kind::HoldPool(_)
        | Kind::RecordPoolMetrics(_)
        | Kind::HoldReplacement(_)
        | Kind::RecordObserved(_)
        | Kind::RemovePool(_)
        | Kind::RemoveProvider(_)
        | Kind::ForgiveGpu(_)
        | Kind::RecordBreaker(_)
        | Kind::OverrideBreaker(_)
        | Kind::ClearRuleVerdicts(_) => 0,
        Kind::RecordBackup(_)
        | Kind::RetryPool(_)
        | Kind::StandDown(_)
        | Kind::CreateToken(_)
        | Kind::RotateToken(_)
        | Kind::RevokeToken(_)
        | Kind::RecordAdministration(_)
        | Kind::ForgetNodeSecret(_)
        | Kind::RenewNodeSecret(_)
        | Kind::RecordAlert(_)
        | Kind::RecordSchedulerNodes(_)
        | Kind::HoldScaleDown(_)
        | Kind::ReserveSpare(_)
        | Kind::ActivateSpare(_) => 1,
        Kind::RecordBoot(_)
        | Kind::RecordMachineEnd(_)
        | Kind::RecordPoolDemand(_)
        | Kind::CreateOperation(_)
        | Kind::AdvanceOperation(_)
        | Kind::RefreshNodes(_)
        | Kind::CancelOperation(_)
        | Kind::RetryOperation(_)
        | Kind::StartRollout(_)
        | Kind::AdvanceRollout(_)
        | Kind::StartSweep(_)
        | Kind::AdvanceSweep(_)
        | Kind::RecordLocations(_)
        | Kind::RecordJobResults(_)
        | Kind::ChangeRollout(_) => 2,
    }
}

fn is_new_failure(kind: FailureKind) -> bool {
    let new =
        [FailureKind::Withdrawn, FailureKind::Refused, FailureKind::Preflight, FailureKind::Ended];
    new.contains(&kind)
}

fn brings_secret(register: &RegisterNode) -> bool {
    let request = register.request.as_ref();
    register.drops_secret || request.is_some_and(|request| !request.secret_hash.is_empty())
}

/// Returns whether any event in the verdict has a repair action, a requester or a termination time.
fn names_action(verdict: &RecordVerdict) -> bool {
    let others = verdict.also_found.iter().filter_map(|finding| finding.event.as_ref());
    verdict.deciding_event.iter().chain(others).any(|event| {
        !event.action.is_empty() || !event.requested_by.is_empty() || event.leaves_at.is_some()
    })
}

fn has_level_three_setting(apply: &ApplyFleetSpec) -> bool {
    let pools = apply.spec.iter().flat_map(|spec| &spec.pools);
    pools
        .filter_map(|pool| pool.workload.as_ref())
        .any(|one| one.fatal_deadline_ms > 0 || one.keeps_dead_jobs || one.ignores_gpu_processes)
}

fn has_level_two_setting(apply: &ApplyFleetSpec) -> bool {
    let settings = apply.spec.as_ref().and_then(|spec| spec.settings.as_ref());
    let of_pool = |pool: &PoolSpec| {
        pool.boot_disk.is_some()
            || pool.providers.iter().any(|entry| entry.boot_disk.is_some())
            || pool.providers.iter().any(|entry| !entry.launch_options.is_empty())
            || !pool.launch_options.is_empty()
            || pool.single_zone
            || pool.spares_per_nvlink_domain
            || !pool.active_checks.is_empty()
            || pool.topology.is_some()
            || pool.machine_checks.is_some()
            || !pool.maintenance_windows.is_empty()
            || pool.drift.is_some()
            || pool.workload.as_ref().is_some_and(|one| one.join_timeout_ms > 0)
    };
    // These provider options need a higher feature level, because a leader of an earlier release
    // would store but ignore them.
    let is_new_option = |key: &String| {
        LAUNCH_OPTIONS.contains(&key.as_str())
            || ["proxy", "ssh_address"].contains(&key.as_str())
            || (key.starts_with("prices.") && key.contains(':'))
    };
    let of_provider = |provider: &ProviderSpec| {
        provider.options.keys().any(is_new_option)
            || provider
                .hosts
                .iter()
                .any(|host| [&host.bmc_fingerprint, &host.topology, &host.nvlink_domain] != [""; 3])
    };
    apply.spec.iter().flat_map(|spec| &spec.pools).any(of_pool)
        || apply.spec.iter().flat_map(|spec| &spec.providers).any(of_provider)
        || settings.is_some_and(|one| {
            one.boot_timeout_ms > 0
                || one.interruption_lead_ms > 0
                || one.maintenance_limit_ms > 0
                || !one.standalone_repairs.is_empty()
                || !one.issuers.is_empty()
        })
}

/// Returns whether a configuration uses fields that the first release does not support.
fn is_new(apply: &ApplyFleetSpec) -> bool {
    let spec = apply.spec.as_ref();
    let settings = spec.and_then(|spec| spec.settings.as_ref());
    let of_pool = |pool: &PoolSpec| {
        let metrics = pool.metrics.as_ref();
        let prometheus = metrics.and_then(|metrics| metrics.prometheus.as_ref());
        let has_terms = |entry: &PoolProvider| {
            !entry.market.is_empty() || !entry.reservation.is_empty() || entry.on_demand_base > 0
        };
        pool.max_repurchases_per_hour > 0
            || pool.budget.is_some()
            || pool.notifier.is_some()
            || pool.workload.is_some()
            || pool.spares > 0
            || !pool.spares_from.is_empty()
            || pool.host_repair_timeout_ms > 0
            || pool.autoscaling.as_ref().is_some_and(needs_demand)
            || !pool.user_data.is_empty()
            || !pool.agent_delivery.is_empty()
            || !pool.agent_package.is_empty()
            || pool.providers.iter().any(has_terms)
            || !pool.repair.is_empty()
            || !pool.preflight.is_empty()
            || prometheus.is_some_and(|spec| !spec.username.is_empty())
    };
    !apply.changes.is_empty()
        || settings.is_some_and(|one| {
            one.min_ready_ms > 0
                || one.launch_backoff_ms > 0
                || one.shared_agent_token_refused
                || one.notifications.is_some()
                || one.notifier.as_ref().is_some_and(|spec| spec.is_scheduler())
        })
        || spec.is_some_and(|spec| {
            spec.pools.iter().any(of_pool)
                || spec
                    .providers
                    .iter()
                    .any(|provider| !provider.options.is_empty() || !provider.hosts.is_empty())
        })
}

/// Returns whether any part of an autoscaling strategy uses demand reported by a scheduler.
pub fn needs_demand(autoscaling: &Autoscaling) -> bool {
    match &autoscaling.strategy {
        Some(Strategy::Demand(_)) => true,
        Some(Strategy::Scheduled(one)) => one.fallback.as_deref().is_some_and(needs_demand),
        Some(Strategy::Predictive(one)) => one.fallback.as_deref().is_some_and(needs_demand),
        Some(Strategy::Composite(one)) => one.autoscalers.iter().any(needs_demand),
        Some(Strategy::Reactive(_) | Strategy::Queue(_)) | None => false,
    }
}

impl FleetState {
    /// Returns the group's feature level.
    pub fn level(&self) -> u32 {
        self.level
    }
}
