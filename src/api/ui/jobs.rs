//! The page of a job, and the jobs on a node's page.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    http::{HeaderMap, Uri},
    response::Response,
};
use maud::{Html, html};
use navarch_fleet::describe_job;
use navarch_proto::api::{
    ExplainRequest, ExplainResponse, GetOccupancyRequest, GetOccupancyResponse,
};
use tonic::Status;

use super::{
    actions::call,
    error_page::failed,
    form::Named,
    format::{in_query, untrusted},
    lifecycle,
    page::{PageContext, page},
    state::Ui,
};

pub(super) fn url(id: &str) -> String {
    format!("/ui/job?id={}", in_query(id))
}

pub(super) async fn explain(
    ui: &Ui,
    ctx: &PageContext,
    id: &str,
) -> Result<ExplainResponse, Status> {
    let request = ExplainRequest { subject: format!("job/{id}") };
    call(ui, &ctx.principal, "/navarch.OperatorService/Explain", "", &request).await
}

pub(super) async fn show(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(Named { id, .. }): Query<Named>,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let explained = explain(&ui, &ctx, &id).await.map_err(|status| failed(&status))?;
    let main = html! {
        // Kubernetes is asked about a Pod that has ended, so the page does not refresh itself.
        div class="head of-one" id="head" data-static {
            div {
                div class="title" { h1 { (untrusted(&id)) } }
                p class="why" { (untrusted(&explained.summary)) }
                (lifecycle::list(&explained.findings))
                p class="more" { a href=(format!("/ui/nodes?q={}", in_query(&id))) { "Search the nodes for this text" } }
            }
        }
    };
    Ok(page(&ctx, &id, "/ui/nodes", &main))
}

/// Renders the jobs of a node, as the leader last saw them.
pub(super) async fn of_node(ui: &Ui, ctx: &PageContext, id: &str) -> Html {
    let (path, request) = (
        "/navarch.OperatorService/GetOccupancy",
        GetOccupancyRequest { node_ids: vec![id.to_owned()] },
    );
    let answer: Option<GetOccupancyResponse> = match ctx.has_leader() {
        true => call(ui, &ctx.principal, path, "", &request).await.ok(),
        false => None,
    };
    let node = answer.and_then(|mut one| one.nodes.pop());
    html! {
        section class="card" id="jobs" data-live {
            header { h2 { "Jobs" } }
            @match &node {
                None => p class="more soft" { "Unknown: the leader has not answered." },
                Some(node) if node.jobs.is_empty() && node.message.is_empty() => p class="more soft" { "None." },
                Some(node) if node.jobs.is_empty() => p class="more soft" { "Unknown: " (untrusted(&node.message)) "." },
                Some(node) => @for job in &node.jobs {
                    // Only a scheduler's jobs have attempts, and a page.
                    p class="more" {
                        @if job.attempt.is_empty() { (untrusted(&describe_job(job))) }
                        @else { a href=(url(&job.id)) { (untrusted(&describe_job(job))) } }
                    }
                },
            }
        }
    }
}
