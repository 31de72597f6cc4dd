//! What follows from the fleet's state: the leader's plans, problems, reports and API views.
//!
//! Everything here is a pure function of a [`navarch_fleet::FleetState`]. Apply cannot call it, so
//! a change needs no feature level. The rules are those of the highest level, whatever the state's.
//!
//! | module | contents |
//! |---|---|
//! | `plan` | the changes of operations that the leader proposes, and the right to end work |
//! | `problem` | everything that needs an operator |
//! | `report` | reliability, nodes that keep failing, and the forecast after a restore |
//! | `view` | API messages and descriptions of records |

mod plan;
mod problem;
mod report;
mod view;

pub use plan::{
    changes::{awaits_plan, due_changes, needs_refresh},
    clearance::{Clearance, clear_call, clear_for_operator, clear_step},
    command_permit::{CommandPermit, command_permit},
    decision::{Decision, Obstacle, Wait, decide},
    need::{is_reset_refused, may_replace_reset},
    permission::{Permission, dead_work_permission, deadline_advice, permissions},
    remedy::Remedy,
    step_results::awaits_only_scheduler,
    untested::{test_obstacle, test_wait},
};
pub use problem::{
    acknowledged::{named_problems, plan_acknowledgment},
    breakers::{breaker_problem_key, overlapping_breakers},
    list::{is_listed, list_problems, node_problems, problems_with},
    model::{Problem, ProblemKind},
    recorded::last_known_problem,
    severity::Severity,
};
pub use report::{
    forecast::forecast,
    hardware::{node_record, ranked_suspects},
    incident_text,
    reliability::{ReliabilityGroup, reliability},
    suspects::suspects,
};
pub use view::{
    breaker::{breaker_info, breakers_to_show},
    instance::{instance_info, termination_wait},
    membership::{dispute, member_source, selection_gap},
    names::find_nodes,
    node::{basic_node_info, command_info, node_info},
    operation::{conditions_info, holds_info, operation_info},
    pool::pool_info,
    spares::{spares_info, spares_shortfall, spares_summary},
};
