//! The page of all rollouts, repairs and other operations.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderMap, Uri},
    response::Response,
};
use maud::{Html, html};
use navarch_analysis::operation_info;
use navarch_fleet::{Operation, OperationState};
use navarch_proto::api::OperationInfo;

use super::{
    error_page::failed,
    format::{ago, counted, node_url, untrusted},
    page::{PageContext, page},
    rollouts,
    state::Ui,
};
use crate::sentences::sentence;

const MAX_ROWS: usize = 50;

pub(super) async fn show(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    ui.dispatcher.run_offloaded(move || render(&ctx)).await.map_err(|status| failed(&status))
}

fn render(ctx: &PageContext) -> Html {
    let mut current: Vec<_> = ctx.fleet.operations().map(|(_, one)| one).collect();
    current.sort_by_key(|one| (one.state != OperationState::Blocked, one.id));
    let finished: Vec<_> = ctx.fleet.finished_operations().rev().map(|one| &**one).collect();
    let main = html! {
        div class="head" id="head" data-live { div {
            h1 { (counted(current.len(), "operation is", "operations are")) " in progress" }
            p { "Repairs, replacements and rollouts. To start a rollout, select nodes on the Nodes page." }
        } }
        (rollouts::cards(ctx, None))
        (table(ctx, "current", "In progress", &current))
        (table(ctx, "finished", "Finished", &finished))
    };
    page(ctx, "Operations", "/ui/operations", &main)
}

fn table(ctx: &PageContext, id: &str, title: &str, operations: &[&Operation]) -> Html {
    let mut gate = ctx.fleet.gate(ctx.now);
    html! {
        section class="card" id=(id) data-live {
            header { h2 { (title) } }
            @if operations.is_empty() { p class="more soft" { "None." } } @else {
                table class="operations" {
                    thead { tr { @for name in ["Operation", "Node", "State", "Created", "Steps", "Reason"] { th scope="col" { (name) } } } }
                    tbody { @for one in operations.iter().take(MAX_ROWS) { (row(ctx, &operation_info(&ctx.fleet, one, &mut gate))) } }
                }
            }
            @if operations.len() > MAX_ROWS {
                p class="more soft" { code { "navarch operation list --all" } " lists " (operations.len() - MAX_ROWS) " more." }
            }
        }
    }
}

fn row(ctx: &PageContext, info: &OperationInfo) -> Html {
    html! {
        tr class=[matches!(&*info.state, "blocked" | "failed").then_some("hot")] {
            td { b { (info.id) } }
            td class="half" { a href=(node_url(&info.node_id)) { (untrusted(&info.node_id)) } }
            td { (info.state) }
            td { @if let Some(at) = &info.created_at { (ago(at, ctx.now)) } }
            td class="full" { ol class="track" {
                @for step in &info.steps { li class=(step.state) title=(step.state) { (step.name) span class="hidden" { ": " (step.state) } } }
            } }
            td class="full" { (untrusted(&sentence(&info.reason))) p class="soft" { (untrusted(&sentence(&info.message))) } }
        }
    }
}
