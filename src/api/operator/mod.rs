//! Handlers for `navarch.OperatorService`: pools, breakers, quarantined GPUs, fleet configuration,
//! node commands, the event log and status.

mod adopt_instance;
mod adopt_mode;
mod apply_fleet;
mod backup_status;
mod check_provider;
mod clear_rule_verdicts;
mod config_access;
mod dropped_workloads;
mod end_adoption;
mod explain;
mod fabric;
mod forget_node;
mod forgive_gpu;
mod get_command;
mod get_config;
mod get_costs;
mod get_fleet_status;
mod get_gpu_history;
mod get_node_metrics;
mod get_occupancy;
mod get_pool;
#[cfg(test)]
mod held_machines_test;
pub(crate) mod list_breakers;
mod list_commands;
mod list_events;
mod list_given_up_gpus;
mod list_pools;
mod long_maintenance;
mod moved_providers;
mod observe_mode;
mod operations;
mod override_breaker;
mod pause_pool;
mod providers;
mod repair_node;
mod report_pool_metrics;
mod retry_pool;
mod rollouts;
#[cfg(test)]
mod scale_down_test;
mod scale_pool;
mod sign_in;
mod terminate_instance;
mod tokens;
#[cfg(test)]
mod upper_bound_test;
mod watch_events;

pub(super) use self::{
    adopt_instance::adopt_instance,
    apply_fleet::apply_fleet,
    check_provider::check_provider,
    clear_rule_verdicts::clear_rule_verdicts,
    end_adoption::end_adoption,
    explain::{condition_findings, explain, operation_findings},
    fabric::{cancel_sweep, get_sweep, import_topology, list_suspects, list_sweeps, start_sweep},
    forget_node::{forget_node, reset_node_secret},
    forgive_gpu::forgive_gpu,
    get_command::get_command,
    get_costs::get_costs,
    get_fleet_status::get_fleet_status,
    get_gpu_history::get_gpu_history,
    get_node_metrics::get_node_metrics,
    get_occupancy::get_occupancy,
    get_pool::get_pool,
    list_breakers::list_breakers,
    list_commands::list_commands,
    list_events::list_events,
    list_given_up_gpus::list_given_up_gpus,
    list_pools::list_pools,
    operations::{cancel_operation, get_operation, list_operations, retry_operation},
    override_breaker::{override_breaker, reset_breaker},
    pause_pool::{level_of_pause, pause_pool},
    providers::list_instance_types,
    repair_node::{level_of_repair, repair_node},
    report_pool_metrics::report_pool_metrics,
    retry_pool::retry_pool,
    rollouts::{
        cancel_rollout, current_rollouts, get_rollout, list_rollouts, pause_rollout,
        resume_rollout, start_rollout,
    },
    scale_pool::{level_of_scale, scale_pool},
    terminate_instance::{level_of_termination, terminate_instance, terminate_orphans},
    tokens::{create_token, list_tokens, revoke_token, rotate_token, who_am_i},
    watch_events::{watch_event_frames, watch_events},
};
pub(crate) use self::{
    adopt_mode::cluster_id,
    apply_fleet::level_of_apply,
    get_config::{get_config, list_config_revisions},
    sign_in::{begin_sign_in, sign_in, sign_out},
};
