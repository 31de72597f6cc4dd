//! One module per kind of proposal. Each `apply` validates the proposal before it changes any
//! state.
//!
//! These modules are shared helpers:
//!
//! | module | purpose |
//! |---|---|
//! | `lifecycle` | conditions, holds and operations |
//! | `matching` | joins nodes to instances |
//! | `missing_gpus` | compares a node's GPU count with its instance's |
//! | `quarantined_gpus` | GPU quarantine |
//! | `gpu_records` | GPU incident history |
//! | `rule_notices` | hourly notices about shadowed and failed health rules |
//! | `shared`, `commands`, `breaker_changes` | common checks and state changes |
//! | `retirement` | keeps removed pools and providers while they have instances |
//! | `launch_failures`, `relaunches` | launch backoff and the hourly relaunch limit |
//! | `adopt_mode` | the proposals that adopt mode rejects |

mod accept_drain;
mod acknowledge_command;
mod adopt_machine;
mod adopt_mode;
mod adoption_check;
mod apply_fleet_spec;
mod begin_adoption;
mod breaker_changes;
mod clear_lost;
mod clear_rule_verdicts;
mod commands;
mod cordon_node;
mod declare_lost;
mod drain_node;
mod drop_expired;
mod end_adoption;
mod expire_commands;
mod fail_instance;
mod finish_drain;
mod forget_node;
mod forgive_gpu;
mod gpu_records;
mod hand_out_commands;
mod hold_pool;
mod hold_replacement;
mod hold_scale_down;
mod join_token;
mod keep_instance;
mod launch_failures;
mod lifecycle;
mod mark_delivered;
mod matching;
mod missing_gpus;
mod node_secret;
mod open_session;
mod override_breaker;
mod pause_pool;
mod quarantined_gpus;
mod queue_command;
mod record_administration;
mod record_alert;
mod record_backup;
mod record_boot;
mod record_breaker;
mod record_digest;
mod record_job_results;
mod record_locations;
mod record_observed;
mod record_orphan;
mod record_pool_demand;
mod record_pool_metrics;
mod record_purchase;
mod record_scheduler_nodes;
mod record_termination;
mod record_verdict;
mod refuse_drain;
mod register_node;
mod relaunches;
mod remove_pool;
mod remove_provider;
mod request_instance;
mod retirement;
mod retry_pool;
mod rule_notices;
mod scale_pool;
mod set_level;
mod set_pool_target;
mod shared;
mod spares;
mod spec_check;
mod stand_down;
mod terminate_instance;
mod tokens;
mod uncordon_node;
mod user_sessions;

use navarch_proto::fleet::{Accepted, proposal::Kind};

use crate::{event::Context, feature::Feature, outcome::Refusal, state::FleetState};

pub(crate) fn apply(
    kind: Kind,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    adopt_mode::check(&kind, state)?;
    if !state.has_operations() {
        return dispatch(kind, state, context);
    }
    lifecycle::check_origin(&kind, context)?;
    let has_countdowns = state.supports(Feature::Occupancy);
    let can_stop_operations = matches!(
        kind,
        Kind::PausePool(_)
            | Kind::RecordBreaker(_)
            | Kind::OverrideBreaker(_)
            | Kind::ChangeRollout(_)
            | Kind::ApplyFleetSpec(_)
    );
    let accepted = match kind {
        Kind::RegisterNode(one) if has_countdowns => lifecycle::jobs::register(one, state, context),
        Kind::CordonNode(proposal) => lifecycle::holds::cordon(proposal, state, context),
        Kind::DrainNode(proposal) => lifecycle::holds::drain(proposal, state, context),
        Kind::UncordonNode(proposal) => lifecycle::holds::uncordon(proposal, state, context),
        Kind::RecordPurchase(launch) => {
            record_purchase::apply(&launch, state, context).inspect(|_| {
                lifecycle::rollout_turns::assign_successor(state, context, &launch.instance_id);
            })
        }
        kind => dispatch(kind, state, context),
    }?;
    lifecycle::settle_affected(state, context);
    if has_countdowns && can_stop_operations {
        lifecycle::jobs::recount(state, context);
    }
    Ok(accepted)
}

#[expect(clippy::too_many_lines, reason = "a table with one line for each kind of proposal")]
fn dispatch(
    kind: Kind,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    match kind {
        Kind::CreateOperation(proposal) => lifecycle::requests::create(proposal, state, context),
        Kind::AdvanceOperation(proposal) => lifecycle::steps::advance(&proposal, state, context),
        Kind::RefreshNodes(proposal) => lifecycle::requests::refresh(&proposal, state, context),
        Kind::CancelOperation(proposal) => lifecycle::requests::cancel(&proposal, state, context),
        Kind::RetryOperation(proposal) => lifecycle::requests::retry(proposal, state, context),
        Kind::StartRollout(proposal) => lifecycle::rollouts::start(proposal, state, context),
        Kind::ChangeRollout(proposal) => lifecycle::rollouts::change(&proposal, state, context),
        Kind::AdvanceRollout(one) => lifecycle::rollout_turns::advance(&one, state, context),
        Kind::StartSweep(proposal) => lifecycle::sweeps::start(&proposal, state, context),
        Kind::AdvanceSweep(proposal) => lifecycle::sweeps::advance(proposal, state, context),
        Kind::RecordLocations(proposal) => record_locations::apply(&proposal, state, context),
        Kind::RecordJobResults(proposal) => record_job_results::apply(&proposal, state, context),
        Kind::RecordJobs(proposal) => lifecycle::jobs::apply(&proposal, state, context),
        Kind::ReopenDrain(proposal) => lifecycle::stale_drains::apply(&proposal, state, context),
        Kind::OpenSession(proposal) => open_session::apply(proposal, state, context),
        Kind::ApplyFleetSpec(proposal) => apply_fleet_spec::apply(proposal, state, context),
        Kind::BeginAdoption(proposal) => begin_adoption::apply(proposal, state, context),
        Kind::EndAdoption(_) => end_adoption::apply(state, context),
        Kind::StandDown(proposal) => stand_down::apply(&proposal, state, context),
        Kind::SetLevel(proposal) => set_level::apply(&proposal, state, context),
        Kind::RegisterNode(proposal) => register_node::apply(proposal, state, context),
        Kind::RecordVerdict(proposal) => record_verdict::apply(&proposal, state, context),
        Kind::CordonNode(proposal) => cordon_node::apply(proposal, state, context),
        Kind::UncordonNode(proposal) => uncordon_node::apply(proposal, state, context),
        Kind::DrainNode(proposal) => drain_node::apply(proposal, state, context),
        Kind::FinishDrain(proposal) => finish_drain::apply(&proposal, state, context),
        Kind::AcceptDrain(proposal) => accept_drain::apply(&proposal, state, context),
        Kind::RefuseDrain(proposal) => refuse_drain::apply(&proposal, state, context),
        Kind::ForgetNode(proposal) => forget_node::apply(&proposal, state, context),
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
        Kind::RetryPool(proposal) => retry_pool::apply(&proposal, state, context),
        Kind::HoldPool(proposal) => hold_pool::apply(&proposal, state, context),
        Kind::RecordObserved(proposal) => record_observed::apply(&proposal, state),
        Kind::RecordMachineEnd(end) => lifecycle::findings::record_end(&end, state, context),
        Kind::RecordBoot(proposal) => record_boot::apply(&proposal, state, context),
        Kind::RecordBackup(proposal) => record_backup::apply(proposal, state),
        Kind::ForgiveGpu(proposal) => forgive_gpu::apply(&proposal, state, context),
        Kind::RemovePool(proposal) => remove_pool::apply(&proposal, state, context),
        Kind::RemoveProvider(proposal) => remove_provider::apply(&proposal, state, context),
        Kind::RecordBreaker(proposal) => record_breaker::apply(&proposal, state, context),
        Kind::OverrideBreaker(proposal) => override_breaker::apply(&proposal, state, context),
        Kind::ClearRuleVerdicts(proposal) => clear_rule_verdicts::apply(&proposal, state, context),
        Kind::CreateToken(proposal) => tokens::create(&proposal, state, context),
        Kind::RotateToken(proposal) => tokens::rotate(&proposal, state, context),
        Kind::RevokeToken(proposal) => tokens::revoke(&proposal, state, context),
        Kind::ForgetNodeSecret(proposal) => node_secret::forget(&proposal, state, context),
        Kind::RenewNodeSecret(proposal) => node_secret::renew(&proposal, state),
        Kind::RecordSchedulerNodes(seen) => record_scheduler_nodes::apply(&seen, state, context),
        Kind::ReserveSpare(proposal) => spares::reserve(&proposal, state, context),
        Kind::ActivateSpare(proposal) => spares::activate(&proposal, state, context),
        Kind::RecordPoolDemand(proposal) => record_pool_demand::apply(proposal, state, context),
        Kind::HoldScaleDown(proposal) => hold_scale_down::apply(&proposal, state, context),
        Kind::RecordAlert(proposal) => record_alert::apply(&proposal, state, context),
        Kind::RecordAdministration(proposal) => {
            record_administration::apply(&proposal, context, state.level())
        }
        Kind::RecordPoolMetrics(proposal) => record_pool_metrics::apply(&proposal, state, context),
    }
}
