//! Handlers for `navarch.OperatorService`: pools, breakers, quarantined GPUs, fleet configuration,
//! node commands, the event log and status.

mod access;
mod acknowledge_problem;
pub(crate) mod breaker;
mod check;
mod config;
mod cost;
mod event;
mod explain;
mod get_fleet_status;
mod health;
pub(crate) mod incident;
pub(crate) mod instance;
mod node;
mod operation;
mod pause;
mod pool;
mod provider;
mod rollout;
mod scheduler;

pub(crate) use self::{
    access::sign_in::{begin_sign_in, sign_in, sign_out},
    config::get_config::{get_config, list_config_revisions},
    instance::adopt_mode::cluster_id,
};
pub(super) use self::{
    access::tokens::{create_token, list_tokens, revoke_token, rotate_token, who_am_i},
    acknowledge_problem::acknowledge_problem,
    breaker::{
        list_breakers::list_breakers,
        override_breaker::{override_breaker, reset_breaker},
    },
    check::{cancel_sweep, get_sweep, import_topology, list_suspects, list_sweeps, start_sweep},
    config::apply_fleet::apply_fleet,
    cost::get_costs::get_costs,
    event::{
        list_events::list_events,
        watch_events::{watch_event_frames, watch_events},
    },
    explain::{explain, explain_node},
    get_fleet_status::get_fleet_status,
    health::{
        clear_rule_verdicts::clear_rule_verdicts, forgive_gpu::forgive_gpu,
        get_gpu_history::get_gpu_history, list_given_up_gpus::list_given_up_gpus,
        report_fault::report_fault,
    },
    instance::{
        adopt_instance::adopt_instance,
        end_adoption::end_adoption,
        terminate_instance::{terminate_instance, terminate_orphans},
    },
    node::{
        forget_node::{forget_node, reset_node_secret},
        get_command::get_command,
        get_node_metrics::get_node_metrics,
        list_commands::list_commands,
        resolve_nodes::resolve_nodes,
    },
    operation::{
        operations::{cancel_operation, get_operation, list_operations, retry_operation},
        repair_node::{preview_repair, repair_node},
    },
    pause::pause_fleet,
    pool::{
        get_pool::get_pool, list_pools::list_pools, pause_pool::pause_pool,
        report_pool_metrics::report_pool_metrics, retry_pool::retry_pool, scale_pool::scale_pool,
    },
    provider::{check_provider::check_provider, providers::list_instance_types},
    rollout::{
        cancel_rollout, current_rollouts, get_rollout, list_rollouts, pause_rollout,
        resume_rollout, start_rollout,
    },
    scheduler::get_occupancy,
};
