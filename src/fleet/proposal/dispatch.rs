//! Passes each kind of proposal to its domain.

use navarch_proto::fleet::{Accepted, proposal::Kind};

use super::{drop_expired, record_observed};
use crate::{
    access::apply::{node_secret, tokens},
    alert,
    breaker::apply::{override_breaker, record_breaker},
    check::apply::sweeps,
    config::apply::apply_fleet_spec,
    event::Context,
    group::apply::{
        adopt_mode, begin_adoption, end_adoption, open_session, record_administration,
        record_backup, set_level, stand_down,
    },
    health::apply::{clear_rule_verdicts, findings, forgive_gpu, record_verdict},
    incident::{self, apply::follow},
    instance::apply::{
        adopt_machine, fail_instance, keep_instance, record_boot, record_orphan, record_purchase,
        record_termination, request_instance, terminate_instance, withdraw_termination,
    },
    machine::apply::{acts, confirmation, listings},
    node::apply::{
        acknowledge_command, clear_lost, declare_lost, expire_commands, forget_node,
        hand_out_commands, mark_delivered, queue_command, record_digest, record_scheduler_labels,
        register_node,
    },
    operation::apply::{
        accept_drain, finish_drain, holds, lifecycle, plans, refuse_drain, requests, stale_drains,
        steps,
    },
    outcome::Refusal,
    pause,
    pool::apply::{
        hold_pool, hold_replacement, hold_scale_down, members, pause_pool, record_launch_groups,
        record_pool_demand, record_pool_metrics, remove_pool, retry_pool, scale_pool,
        set_pool_target, spares,
    },
    provider,
    replay::{self, feature::Feature},
    rollout::apply::{rollout_turns, rollouts},
    scheduler::apply::{jobs, record_claims, record_job_results, record_scheduler_nodes},
    state::FleetState,
    topology,
};

pub(crate) fn apply(
    kind: Kind,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    adopt_mode::check(&kind, state)?;
    if !state.has_operations() {
        return replay::proposals::apply(kind, state, context);
    }
    replay::proposals::check_origin(&kind, context)?;
    let has_countdowns = state.supports(Feature::Occupancy);
    let can_stop_operations = matches!(
        kind,
        Kind::PausePool(_)
            | Kind::PauseFleet(_)
            | Kind::RecordBreaker(_)
            | Kind::OverrideBreaker(_)
            | Kind::ChangeRollout(_)
            | Kind::ApplyFleetSpec(_)
    );
    let is_config = matches!(kind, Kind::ApplyFleetSpec(_));
    let accepted = match kind {
        Kind::RegisterNode(one) if has_countdowns => jobs::register(one, state, context),
        Kind::RecordPurchase(launch) => {
            record_purchase::apply(&launch, state, context).inspect(|_| {
                rollout_turns::assign_successor(state, context, &launch.instance_id);
            })
        }
        kind => dispatch(kind, state, context),
    }?;
    if is_config {
        follow::touch_open(state);
    }
    lifecycle::settle_affected(state, context);
    if has_countdowns && can_stop_operations {
        jobs::recount(state, context);
    }
    Ok(Accepted { changed_nodes: context.take_changed_nodes(), ..accepted })
}

#[expect(clippy::too_many_lines, reason = "a table with one line for each kind of proposal")]
pub(crate) fn dispatch(
    kind: Kind,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    match kind {
        Kind::CreateOperation(proposal) => requests::create(proposal, state, context),
        Kind::AdvanceOperation(proposal) => steps::advance(&proposal, state, context),
        Kind::ChangeOperations(proposal) => plans::apply(&proposal, state, context),
        Kind::WithdrawTermination(proposal) => {
            withdraw_termination::apply(&proposal, state, context)
        }
        Kind::RecordAct(proposal) => acts::record(&proposal, state, context),
        Kind::RecordListings(proposal) => listings::record(&proposal, state),
        Kind::ConfirmNode(proposal) => confirmation::confirm(&proposal, state, context),
        Kind::RefreshNodes(proposal) => requests::refresh(&proposal, state, context),
        Kind::CancelOperation(proposal) => requests::cancel(&proposal, state, context),
        Kind::RetryOperation(proposal) => requests::retry(proposal, state, context),
        Kind::StartRollout(proposal) => rollouts::start(proposal, state, context),
        Kind::ChangeRollout(proposal) => rollouts::change(&proposal, state, context),
        Kind::AdvanceRollout(one) => rollout_turns::advance(&one, state, context),
        Kind::StartSweep(proposal) => sweeps::start(&proposal, state, context),
        Kind::AdvanceSweep(proposal) => sweeps::advance(proposal, state, context),
        Kind::RecordLocations(proposal) => topology::apply::apply(&proposal, state, context),
        Kind::RecordJobResults(proposal) => record_job_results::apply(&proposal, state, context),
        Kind::RecordJobs(proposal) => jobs::apply(&proposal, state, context),
        Kind::RecordClaims(proposal) => Ok(record_claims::apply(&proposal, state, context)),
        Kind::RecordSchedulerLabels(one) => {
            Ok(record_scheduler_labels::apply(&one, state, context))
        }
        Kind::ReopenDrain(proposal) => stale_drains::apply(&proposal, state, context),
        Kind::RecordEvidence(report) => incident::apply::evidence::record(report, state),
        Kind::AnnotateIncident(one) => incident::apply::proposals::annotate(one, state, context),
        Kind::RecordSilence(one) => Ok(incident::apply::proposals::record_silence(&one, state)),
        Kind::OpenSession(proposal) => open_session::apply(proposal, state, context),
        Kind::ApplyFleetSpec(proposal) => apply_fleet_spec::apply(proposal, state, context),
        Kind::BeginAdoption(proposal) => begin_adoption::apply(proposal, state, context),
        Kind::EndAdoption(_) => end_adoption::apply(state, context),
        Kind::StandDown(proposal) => stand_down::apply(&proposal, state, context),
        Kind::SetLevel(proposal) => set_level::apply(&proposal, state, context),
        Kind::RegisterNode(proposal) => register_node::apply(proposal, state, context),
        Kind::RecordVerdict(proposal) => record_verdict::apply(&proposal, state, context),
        Kind::CordonNode(proposal) => holds::cordon(proposal, state, context),
        Kind::DrainNode(proposal) => holds::drain(proposal, state, context),
        Kind::UncordonNode(proposal) => holds::uncordon(proposal, state, context),
        Kind::FinishDrain(proposal) => finish_drain::apply(&proposal, state, context),
        Kind::AcceptDrain(proposal) => accept_drain::apply(&proposal, state, context),
        Kind::RefuseDrain(proposal) => refuse_drain::apply(&proposal, state, context),
        Kind::ForgetNode(proposal) => forget_node::apply(&proposal, state, context),
        Kind::RemoveNodes(proposal) => forget_node::remove_all(&proposal, state, context),
        Kind::RecordDigest(proposal) => record_digest::apply(&proposal, state),
        Kind::DeclareLost(proposal) => declare_lost::apply(&proposal, state, context),
        Kind::ClearLost(proposal) => clear_lost::apply(&proposal, state, context),
        Kind::QueueCommand(proposal) => queue_command::apply(proposal, state, context),
        Kind::HandOutCommands(proposal) => hand_out_commands::apply(&proposal, state, context),
        Kind::MarkDelivered(proposal) => mark_delivered::apply(&proposal, state, context),
        Kind::AcknowledgeCommand(proposal) => acknowledge_command::apply(&proposal, state, context),
        Kind::ExpireCommands(_) => Ok(expire_commands::apply(state, context)),
        Kind::RequestInstance(proposal) => request_instance::apply(proposal, state, context),
        Kind::RecordPurchase(proposal) => record_purchase::apply(&proposal, state, context),
        Kind::FailInstance(proposal) => fail_instance::apply(&proposal, state, context),
        Kind::TerminateInstance(proposal) => terminate_instance::apply(&proposal, state, context),
        Kind::RecordTermination(proposal) => record_termination::apply(&proposal, state, context),
        Kind::RecordOrphan(proposal) => record_orphan::apply(&proposal, state, context),
        Kind::KeepInstance(proposal) => keep_instance::apply(&proposal, state, context),
        Kind::DropExpired(_) => Ok(drop_expired::apply(state, context)),
        Kind::AdoptMachine(proposal) => adopt_machine::apply(&proposal, state, context),
        Kind::ScalePool(proposal) => scale_pool::apply(&proposal, state, context),
        Kind::SetPoolTarget(proposal) => set_pool_target::apply(&proposal, state, context),
        Kind::HoldReplacement(proposal) => hold_replacement::apply(&proposal, state, context),
        Kind::PausePool(proposal) => pause_pool::apply(&proposal, state, context),
        Kind::PauseFleet(proposal) => pause::apply::apply(&proposal, state, context),
        Kind::RetryPool(proposal) => retry_pool::apply(&proposal, state, context),
        Kind::HoldPool(proposal) => hold_pool::apply(&proposal, state, context),
        Kind::RecordObserved(proposal) => record_observed::apply(&proposal, state),
        Kind::ReportFault(report) => findings::report(report, state, context),
        Kind::RecordMachineEnd(end) => findings::record_end(&end, state, context),
        Kind::RecordBoot(proposal) => record_boot::apply(&proposal, state, context),
        Kind::RecordBackup(proposal) => record_backup::apply(proposal, state),
        Kind::ForgiveGpu(proposal) => forgive_gpu::apply(&proposal, state, context),
        Kind::RemovePool(proposal) => remove_pool::apply(&proposal, state, context),
        Kind::RemoveProvider(proposal) => provider::apply::apply(&proposal, state, context),
        Kind::RecordBreaker(proposal) => record_breaker::apply(&proposal, state, context),
        Kind::OverrideBreaker(proposal) => override_breaker::apply(&proposal, state, context),
        Kind::ClearRuleVerdicts(proposal) => clear_rule_verdicts::apply(&proposal, state, context),
        Kind::CreateToken(proposal) => tokens::create(&proposal, state, context),
        Kind::RotateToken(proposal) => tokens::rotate(&proposal, state, context),
        Kind::RevokeToken(proposal) => tokens::revoke(&proposal, state, context),
        Kind::ForgetNodeSecret(proposal) => node_secret::forget(&proposal, state, context),
        Kind::RenewNodeSecret(proposal) => node_secret::renew(&proposal, state),
        Kind::RecordLaunchGroups(proposal) => record_launch_groups::apply(proposal, state, context),
        Kind::RecordMembers(proposal) => members::apply(&proposal, state, context),
        Kind::RecordSchedulerNodes(seen) => record_scheduler_nodes::apply(&seen, state, context),
        Kind::ReserveSpare(proposal) => spares::reserve(&proposal, state, context),
        Kind::ActivateSpare(proposal) => spares::activate(&proposal, state, context),
        Kind::RecordPoolDemand(proposal) => record_pool_demand::apply(proposal, state, context),
        Kind::HoldScaleDown(proposal) => hold_scale_down::apply(&proposal, state, context),
        Kind::RecordProblems(proposal) => alert::problems::apply(&proposal, state),
        Kind::AcknowledgeProblem(one) => alert::acknowledgments::set(&one, state, context),
        Kind::EndAcknowledgments(one) => Ok(alert::acknowledgments::end(&one, state, context)),
        Kind::RecordAlert(proposal) => alert::apply::apply(&proposal, state, context),
        Kind::RecordAdministration(proposal) => {
            record_administration::apply(&proposal, context, state.level())
        }
        Kind::RecordPoolMetrics(proposal) => record_pool_metrics::apply(&proposal, state, context),
    }
}
