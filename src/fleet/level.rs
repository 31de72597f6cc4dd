//! Feature levels, which select the rules for applying log entries.
//!
//! Builds differ in which proposals they know and how they apply them. Replicas of different builds
//! stay identical because the log selects the rules: [`FleetState::level`] changes with a
//! `SetLevel` entry, at the same index on every replica. Write a changed rule as
//! `if state.supports(Feature::Name) { new } else { old }`. Each release has one level, which
//! covers everything new in that release.

use navarch_proto::{
    fleet::{ApplyFleetSpec, Autoscaling, autoscaling::Strategy, proposal::Kind},
    levels,
};

use crate::{
    instance::machine_settings::LAUNCH_OPTIONS, operation::repair_action::RepairAction,
    replay::feature::Feature, state::FleetState,
};

/// The lowest feature level that this build can apply.
pub const LOWEST_LEVEL: u32 = 0;
/// The highest feature level that this build can apply, which is the level of its release.
pub const HIGHEST_LEVEL: u32 = 5;

/// Returns the feature level that the group needs before `kind` may be proposed.
///
/// An older replica would stop at an unknown kind and silently drop an unknown field. A field
/// states its level in its `.proto` file, as in `[(navarch.level) = 3]`, and
/// `tests/fleet/group/level_fields.rs` checks that every new field does.
pub fn required_level(kind: &Kind) -> u32 {
    kind_level(kind).max(levels::of_proposal_kind(kind))
}

/// Returns the feature level of a kind of proposal. The match is exhaustive, so every new kind
/// needs a decision.
#[expect(clippy::too_many_lines, reason = "a table with one line for each kind of proposal")]
fn kind_level(kind: &Kind) -> u32 {
    match kind {
        // The proposal that raises the feature level is applied while the group is still one level
        // lower. Replica support for the new level is checked separately.
        Kind::SetLevel(raise) => raise.level.saturating_sub(1),
        Kind::ApplyFleetSpec(apply) if has_severity_placeholder(apply) => 4,
        Kind::ApplyFleetSpec(apply) if has_level_two_option(apply) => 2,
        Kind::OpenSession(_)
        | Kind::ApplyFleetSpec(_)
        | Kind::PausePool(_)
        | Kind::ScalePool(_)
        | Kind::RecordPurchase(_)
        | Kind::UncordonNode(_)
        | Kind::RecordVerdict(_)
        | Kind::FailInstance(_)
        | Kind::RecordTermination(_)
        | Kind::AdoptMachine(_)
        | Kind::RegisterNode(_)
        | Kind::SetPoolTarget(_)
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
        // These name their repair in a text, which cannot state a level.
        Kind::CreateOperation(one) if one.action == RepairAction::Restart.name() => 5,
        Kind::StartRollout(one)
            if one
                .spec
                .as_ref()
                .is_some_and(|spec| spec.action == RepairAction::Restart.name()) =>
        {
            5
        }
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
        Kind::PauseFleet(_)
        | Kind::RecordMembers(_)
        | Kind::RecordLaunchGroups(_)
        | Kind::RemoveNodes(_)
        | Kind::RecordProblems(_)
        | Kind::RecordJobs(_)
        | Kind::ReopenDrain(_)
        | Kind::AnnotateIncident(_)
        | Kind::RecordEvidence(_)
        | Kind::RecordSilence(_) => 3,
        Kind::AcknowledgeProblem(_) | Kind::EndAcknowledgments(_) => 4,
        Kind::ChangeOperations(_) | Kind::WithdrawTermination(_) => 4,
        Kind::RecordAct(_) | Kind::RecordListings(_) | Kind::ConfirmNode(_) => 5,
        Kind::RecordClaims(_) | Kind::RecordSchedulerLabels(_) | Kind::ReportFault(_) => 5,
    }
}

/// Returns whether a provider has an option that a leader below level 2 would store but ignore.
/// Options are entries of a map, so they have no field that could state a level.
fn has_level_two_option(apply: &ApplyFleetSpec) -> bool {
    let providers = apply.spec.iter().flat_map(|spec| &spec.providers);
    providers.flat_map(|provider| provider.options.keys()).any(|key| {
        LAUNCH_OPTIONS.contains(&key.as_str())
            || ["proxy", "ssh_address"].contains(&key.as_str())
            || (key.starts_with("prices.") && key.contains(':'))
    })
}

/// Returns whether the webhook's template has a placeholder with which a leader below level 4 would
/// send no alerts.
fn has_severity_placeholder(apply: &ApplyFleetSpec) -> bool {
    let settings = apply.spec.as_ref().and_then(|spec| spec.settings.as_ref());
    settings.and_then(|one| one.notifications.as_ref()).is_some_and(|webhook| {
        webhook.template.split("{{").skip(1).any(|rest| rest.trim_start().starts_with("severity"))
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

    /// Returns whether the log holds acts, listings and confirmations, which needs feature level 5.
    #[doc(hidden)]
    pub fn records_machines(&self) -> bool {
        self.supports(Feature::Machines)
    }
}
