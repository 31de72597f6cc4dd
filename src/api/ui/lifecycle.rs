//! The cards of a node's page that show its conditions, why it is unschedulable, and its repair or
//! other operation.

use maud::{Markup, html};
use navarch_fleet::{Cause, Node, Operation, OperationState};
use navarch_proto::api::Finding;

use super::{
    form::action_form,
    format::{node_url, untrusted},
    page::PageContext,
};
use crate::operator::{condition_findings, operation_findings};

/// Renders the cards for a node's conditions, holds (reasons why it is unschedulable) and current
/// operation, with the same text as `navarch explain node`.
pub(super) fn cards(ctx: &PageContext, node: &Node) -> Markup {
    if !ctx.fleet.has_operations() {
        return Markup::default();
    }
    let conditions = condition_findings(&ctx.fleet, node, ctx.now);
    let operation = operation_findings(&ctx.fleet, node, ctx.now);
    html! {
        section class="card" id="conditions" data-live {
            header { h2 { "Conditions and holds" } }
            (list(&conditions))
        }
        section class="card" id="operation" data-live {
            header { h2 { "Operation" } }
            // The operation's steps are refreshed as a separate element, because the page's
            // auto-refresh skips a section whose form is in use.
            div id="steps" data-live { (list(&operation)) }
            (actions(ctx, node))
        }
    }
}

fn list(findings: &[Finding]) -> Markup {
    html! {
        @if findings.is_empty() { p class="more soft" { "None." } } @else {
            dl class="facts" { @for one in findings { dt { (one.topic) } dd { (untrusted(&one.text)) } } }
        }
    }
}

/// Renders the buttons for the node's current operation, or for its last operation if none is in
/// progress.
fn actions(ctx: &PageContext, node: &Node) -> Markup {
    let last = || ctx.fleet.finished_operations().rfind(|one| one.node_id == node.id);
    let operation = node.operation().or_else(|| last().map(|one| &**one));
    let is_leaving =
        node.is_gone() || ctx.fleet.instance_of(node).is_some_and(|one| !one.is_live());
    let Some(operation) = operation.filter(|_| !is_leaving) else { return Markup::default() };
    let can_cancel = operation.finished_at.is_none() && operation.cause != Cause::Interruption;
    let url = node_url(node.id.as_str());
    let id = html! { input type="hidden" name="operation" value=(operation.id); };
    html! {
        @if can_retry(operation) {
            div class="more" { (action_form(ctx, "retry", &url, &html! {
                (id) button name="do" value="retry" { "Retry " (operation.id) " now" }
            })) }
        }
        @if can_cancel {
            div class="more" { (action_form(ctx, "cancel", &url, &html! {
                (id)
                label { "Reason for canceling" input name="reason" required maxlength="500" autocomplete="off"; }
                @if !matches!(operation.cause, Cause::Operator | Cause::Planned | Cause::Check) { p { "Canceling puts the node into maintenance, which suspends automatic repairs." } }
                button name="do" value="cancel" { "Cancel " (operation.id) }
            })) }
        }
    }
}

fn can_retry(operation: &Operation) -> bool {
    match operation.state {
        OperationState::Failed => operation.rollout.is_none(),
        OperationState::Succeeded | OperationState::Canceled => false,
        OperationState::Running | OperationState::Blocked => {
            operation.attempts > 0 && operation.started_at.is_none()
        }
    }
}
