//! The card of a node's page that shows the details of its state, and its operation's buttons.

use maud::{Html, html};
use navarch_fleet::{Cause, Mode, Node, Operation, OperationState};
use navarch_proto::api::Finding;

use super::{
    form::action_form,
    format::{node_url, untrusted},
    page::PageContext,
};
use crate::sentences::capitalized;

/// Renders the card, with the same text as `navarch explain node`.
pub(super) fn card(ctx: &PageContext, node: &Node, details: &[Finding]) -> Html {
    // The page has its own cards for these.
    let is_new =
        |one: &&Finding| !matches!(one.topic.as_str(), "instance" | "location" | "incident");
    let details: Vec<_> = details.iter().filter(is_new).cloned().collect();
    html! {
        section class="card" id="operation" data-live hidden[details.is_empty()] {
            header { h2 { "Details" } }
            // The details are refreshed as a separate element, because the page's auto-refresh
            // skips a section whose form is in use.
            div id="steps" data-live { (list(&details)) }
            (actions(ctx, node))
        }
    }
}

pub(super) fn list(findings: &[Finding]) -> Html {
    html! { @if !findings.is_empty() {
        dl class="facts" { @for one in findings { dt { (capitalized(&one.topic)) } dd { (untrusted(&one.text)) } } }
    } }
}

/// Renders the buttons for the node's current operation, or for its last operation if none is in
/// progress.
fn actions(ctx: &PageContext, node: &Node) -> Html {
    let last = || ctx.fleet.finished_operations().rfind(|one| one.node_id == node.id);
    let operation = node.operation().or_else(|| last().map(|one| &**one));
    let is_leaving =
        node.is_gone() || ctx.fleet.instance_of(node).is_some_and(|one| !one.is_live());
    let Some(operation) = operation.filter(|_| !is_leaving) else { return Html::default() };
    let can_cancel = operation.finished_at.is_none()
        && operation.cause != Cause::Interruption
        && ctx.fleet.mode_of(node) != Mode::Observe;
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
