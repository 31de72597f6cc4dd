//! The repairs that a node allows, and the page that previews one.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    http::{HeaderMap, Uri},
    response::Response,
};
use maud::{Html, html};
use navarch_fleet::{Cause, Condition, Node, RepairAction, Step};
use serde::Deserialize;
use tonic::Status;

use super::{
    error_page::{failed, not_found_page},
    form::action_form,
    format::{in_query, node_url, untrusted},
    page::{PageContext, bare},
    state::Ui,
};
use crate::{operator::preview_repair, sentences::sentence};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Request {
    id: String,
    action: String,
}

/// Returns the repairs that an operator's request would start, mildest first.
pub(super) fn allowed(ctx: &PageContext, node: &Node) -> Vec<RepairAction> {
    let is_allowed = |action: &RepairAction| {
        (*action != RepairAction::RepairHost || ctx.fleet.repairs_host_of(node))
            && (*action != RepairAction::Restart
                || node.instance_id.is_none()
                || is_next(ctx, node))
            && preview_repair(&ctx.fleet, node, *action, ctx.now).is_ok()
    };
    RepairAction::ALL.into_iter().filter(is_allowed).collect()
}

/// Returns whether a fault calls for a power cycle. Not every provider has one.
fn is_next(ctx: &PageContext, node: &Node) -> bool {
    node.faults().any(|fault| ctx.fleet.next_repair(node, fault) == Some(Step::Restart))
}

/// Returns the repair that Navarch would choose for the node's faults, if it can be requested.
pub(super) fn chosen(ctx: &PageContext, node: &Node) -> Option<RepairAction> {
    let planned = node.operation().filter(|one| one.cause == Cause::Fault);
    let planned = planned.map(|one| match one.goal {
        Step::Restart => RepairAction::Restart,
        goal => goal.repair().unwrap_or(RepairAction::Replace),
    });
    let least = node.faults().map(Condition::least_repair).max()?;
    let mut enough = allowed(ctx, node);
    enough.retain(|action| planned.map_or(*action >= least, |planned| *action == planned));
    enough.retain(|action| *action != RepairAction::Restart || is_next(ctx, node));
    // The pool's own repairs come first. If it allows none, the mildest one is left.
    let goal = |action: RepairAction| ctx.fleet.goal_for(node, Step::of_repair(action));
    enough.into_iter().min_by_key(|action| (!ctx.fleet.offers(node, goal(*action)), *action))
}

fn label(node: &Node, action: RepairAction) -> &'static str {
    match action {
        RepairAction::ResetGpu => "Reset the GPUs",
        RepairAction::Reboot => "Reboot",
        RepairAction::Restart => "Power-cycle",
        RepairAction::RepairHost => "Repair the host",
        RepairAction::Replace if node.instance_id.is_none() => "Hand over",
        RepairAction::Replace => "Replace",
    }
}

/// Renders the button that opens a repair's preview.
pub(super) fn button(node: &Node, action: RepairAction, is_main: bool) -> Html {
    let url = format!("/ui/repair?id={}&action={}", in_query(node.id.as_str()), action.name());
    html! { a class={ "button" @if is_main { " main" } } href=(url) { (label(node, action)) "…" } }
}

pub(super) async fn show(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(request): Query<Request>,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let node = ctx.fleet.node(&request.id).ok_or_else(|| not_found_page("node", &request.id))?;
    let action = RepairAction::named(&request.action).ok_or_else(|| {
        let text = format!("{:?} is not a repair; use a button on the node's page", request.action);
        failed(&Status::invalid_argument(text))
    })?;
    let preview = preview_repair(&ctx.fleet, node, action, ctx.now);
    let preview = preview.map_err(|why| failed(&Status::failed_precondition(why)))?;
    let (id, label) = (node.id.as_str(), label(node, action));
    let work = node.scheduler.as_ref().map_or("", |status| &status.waits_for);
    let fields = html! {
        h1 { (label) ": " (untrusted(id)) }
        @if node.health.latched { ul class="faults" { li { (untrusted(&sentence(&node.health.description()))) } } }
        p {
            "Nothing has been changed yet. If you confirm, " (untrusted(&preview)) "."
            @if !work.is_empty() { " The node runs " (untrusted(work)) "." }
        }
        label { "Reason" input name="reason" required maxlength="500" autocomplete="off"; }
        label class="check" { input type="checkbox" name="sure" value="yes" required; " Yes, this may end the jobs on the node" }
        div class="choice" {
            button class="main" name="do" value=(action.name()) { (label) }
            a href=(node_url(id)) { "Cancel" }
        }
    };
    let form = action_form(&ctx, "repair", &node_url(id), &fields);
    Ok(bare("Confirm the repair", &html! { section class="card enter" { (form) } }))
}
