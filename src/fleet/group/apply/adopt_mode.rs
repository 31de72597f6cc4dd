use navarch_proto::fleet::proposal::Kind;

use crate::{outcome::Refusal, state::FleetState, wording::wording};

/// Rejects launches, terminations and instance failures while a restored fleet awaits review or
/// after another replica group took over. Every new proposal kind must be classified here.
pub(crate) fn check(kind: &Kind, state: &FleetState) -> Result<(), Refusal> {
    if let (RequiredMode::Normal, Some(reason)) = (required_mode(kind), state.superseded()) {
        return Err(Refusal::precondition(reason));
    }
    match (required_mode(kind), state.adoption.is_some()) {
        (RequiredMode::Normal, true) => {
            Err(Refusal::precondition(wording!(state.level(), paused_in_adopt_mode())))
        }
        (RequiredMode::Adopt, false) => Err(Refusal::precondition(
            "the fleet is not in adopt mode; there is nothing to adopt or end",
        )),
        (RequiredMode::Normal, false) | (RequiredMode::Adopt, true) | (RequiredMode::Any, _) => {
            Ok(())
        }
    }
}

/// Whether a kind of proposal is allowed in adopt mode, the review period after a restore.
enum RequiredMode {
    /// The proposal launches, terminates, fails or autoscales, so it needs normal operation.
    Normal,
    /// The proposal is valid only while a restored fleet awaits review (adopt mode).
    Adopt,
    Any,
}

#[expect(clippy::too_many_lines, reason = "a table with one line for each kind of proposal")]
fn required_mode(kind: &Kind) -> RequiredMode {
    match kind {
        Kind::AdoptMachine(adopt) if adopt.by_operator => RequiredMode::Any,
        Kind::DeclareLost(_)
        | Kind::RequestInstance(_)
        | Kind::RecordPurchase(_)
        | Kind::FailInstance(_)
        | Kind::TerminateInstance(_)
        | Kind::RecordTermination(_)
        | Kind::RecordOrphan(_)
        | Kind::RemoveNodes(_)
        // Pool removal must wait, because unrecorded machines may yet be adopted into the pool.
        | Kind::RemovePool(_)
        | Kind::RemoveProvider(_)
        | Kind::StartRollout(_)
        | Kind::StartSweep(_)
        | Kind::ReserveSpare(_)
        | Kind::ActivateSpare(_)
        | Kind::SetPoolTarget(_) => RequiredMode::Normal,
        Kind::EndAdoption(_) | Kind::AdoptMachine(_) => RequiredMode::Adopt,
        // These proposals, including operator actions, are allowed even while a restored fleet
        // awaits review (adopt mode). A new pool size takes effect only after that mode ends.
        Kind::OpenSession(_)
        | Kind::ApplyFleetSpec(_)
        | Kind::BeginAdoption(_)
        | Kind::SetLevel(_)
        | Kind::StandDown(_)
        | Kind::RegisterNode(_)
        | Kind::RecordVerdict(_)
        | Kind::CordonNode(_)
        | Kind::UncordonNode(_)
        | Kind::DrainNode(_)
        | Kind::FinishDrain(_)
        | Kind::AcceptDrain(_)
        | Kind::RefuseDrain(_)
        | Kind::ForgetNode(_)
        | Kind::ForgiveGpu(_)
        | Kind::RecordDigest(_)
        | Kind::ClearLost(_)
        | Kind::QueueCommand(_)
        | Kind::HandOutCommands(_)
        | Kind::MarkDelivered(_)
        | Kind::AcknowledgeCommand(_)
        | Kind::ExpireCommands(_)
        | Kind::DropExpired(_)
        | Kind::KeepInstance(_)
        | Kind::RecordPoolMetrics(_)
        | Kind::ScalePool(_)
        | Kind::PausePool(_) | Kind::PauseFleet(_)
        | Kind::RetryPool(_)
        | Kind::CreateToken(_)
        | Kind::RotateToken(_)
        | Kind::RevokeToken(_)
        | Kind::RecordAdministration(_)
        | Kind::ForgetNodeSecret(_)
        | Kind::RenewNodeSecret(_)
        | Kind::HoldPool(_)
        | Kind::HoldReplacement(_)
        | Kind::RecordBreaker(_)
        | Kind::OverrideBreaker(_)
        | Kind::ClearRuleVerdicts(_)
        | Kind::RecordObserved(_)
        | Kind::RecordAlert(_)
        | Kind::RecordProblems(_)
        | Kind::AcknowledgeProblem(_)
        | Kind::EndAcknowledgments(_)
        | Kind::RecordSchedulerNodes(_)
        | Kind::RecordMembers(_)
        | Kind::RecordLaunchGroups(_)
        | Kind::HoldScaleDown(_)
        | Kind::RecordPoolDemand(_)
        | Kind::RecordBoot(_)
        | Kind::RecordMachineEnd(_)
        | Kind::ReportFault(_)
        // Node operations, such as repairs, may be proposed while a restored fleet awaits review,
        // because a separate safety check decides whether each step may start.
        | Kind::CreateOperation(_)
        | Kind::AdvanceOperation(_)
        | Kind::RefreshNodes(_)
        | Kind::ChangeOperations(_)
        | Kind::WithdrawTermination(_) | Kind::RecordAct(_) | Kind::RecordListings(_) | Kind::ConfirmNode(_)
        | Kind::CancelOperation(_)
        | Kind::RetryOperation(_)
        | Kind::AdvanceRollout(_)
        | Kind::AdvanceSweep(_)
        | Kind::RecordLocations(_)
        | Kind::RecordJobResults(_)
        | Kind::RecordJobs(_)
        | Kind::RecordClaims(_)
        | Kind::RecordSchedulerLabels(_)
        | Kind::ReopenDrain(_) | Kind::AnnotateIncident(_)
        | Kind::RecordEvidence(_) | Kind::RecordSilence(_)
        | Kind::ChangeRollout(_)
        | Kind::RecordBackup(_) => RequiredMode::Any,
    }
}
