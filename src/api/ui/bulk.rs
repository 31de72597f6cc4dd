//! Bulk actions on nodes. The review page submits node IDs instead of the filter, so an action
//! never affects a node that starts to match the filter after the review.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use axum::{
    Form,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, Uri},
    response::{IntoResponse as _, Response},
};
use futures::{StreamExt as _, stream};
use maud::{Html, html};
use navarch_proto::api::{
    IssueCommandRequest, IssueCommandResponse, NodeCommandType, RolloutPlan, StartRolloutRequest,
    StartRolloutResponse,
};
use tonic::Status;

use super::{
    actions::{ISSUE_COMMAND, OPERATOR, answer, call, check_origin, check_role, keep_faults},
    error_page::failed,
    form::action_form,
    format::{counted, money, span, untrusted},
    node_filter::NodeFilter,
    page::{PageContext, bare},
    session,
    state::Ui,
};
use crate::sentences::sentence;

/// The form value and label of each bulk action. The last three start a rollout.
pub(super) const ACTIONS: [(&str, &str); 6] = [
    ("cordon", "Cordon"),
    ("uncordon", "Uncordon"),
    ("drain", "Drain"),
    ("reboot", "Reboot in a rollout"),
    ("reset-gpu", "Reset GPUs in a rollout"),
    ("replace", "Replace in a rollout"),
];
const MAX_NODES: usize = 5_000;
const MAX_NAMED: usize = 12;
const CONCURRENT_CALLS: usize = 32;

struct Bulk {
    ui: Arc<Ui>,
    ctx: PageContext,
    filter: NodeFilter,
    fields: Vec<(String, String)>,
}

pub(super) async fn submit(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(filter): Query<NodeFilter>,
    Form(fields): Form<Vec<(String, String)>>,
) -> Response {
    let done = async {
        check_origin(&headers, &uri)?;
        let principal = session::admit(&ui.gate, &headers)?;
        check_role(&principal, ISSUE_COMMAND)?;
        Bulk { ctx: PageContext::new(&ui.api, principal), ui, filter, fields }.run().await
    };
    done.await.unwrap_or_else(|status| failed(&status))
}

impl Bulk {
    fn field(&self, name: &str) -> &str {
        self.fields.iter().find(|(key, _)| key == name).map_or("", |(_, value)| value)
    }

    fn command(&self) -> Option<NodeCommandType> {
        match self.field("action") {
            "cordon" => Some(NodeCommandType::Cordon),
            "uncordon" => Some(NodeCommandType::Uncordon),
            "drain" => Some(NodeCommandType::Drain),
            _ => None,
        }
    }

    async fn run(self) -> Result<Response, Status> {
        let ids: BTreeSet<_> = match self.field("do") {
            "matching" => {
                self.filter.check_size()?;
                self.filter.select(&self.ctx).iter().map(|node| node.id.to_string()).collect()
            }
            _ => self
                .fields
                .iter()
                .filter(|(key, _)| key == "node")
                .map(|(_, id)| id.clone())
                .collect(),
        };
        if !(1..=MAX_NODES).contains(&ids.len()) {
            return Err(Status::invalid_argument(format!(
                "{} nodes are selected; go back and select 1 to {MAX_NODES}",
                ids.len()
            )));
        }
        let ids = Vec::from_iter(ids);
        if self.field("do") != "confirm" {
            return Ok(self.review(ids).await?.into_response());
        }
        if self.field("reason").trim().is_empty() {
            return Err(Status::invalid_argument(
                "enter a reason; it is recorded in the event log",
            ));
        }
        Ok(match self.command() {
            Some(command) => self.issue_all(command, ids).await,
            None => {
                answer(&self.ui, self.rollout(ids, false).await.map(drop), "/ui/operations").await
            }
        })
    }

    async fn rollout(&self, node_ids: Vec<String>, dry_run: bool) -> Result<RolloutPlan, Status> {
        let [action, reason, max_unavailable] =
            ["action", "reason", "max_unavailable"].map(|name| self.field(name).to_owned());
        let request = StartRolloutRequest {
            node_ids,
            action,
            reason,
            max_unavailable,
            dry_run,
            exclude_unsuitable: dry_run,
            ..Default::default()
        };
        let response: StartRolloutResponse = call(
            &self.ui,
            &self.ctx.principal,
            &format!("{OPERATOR}/StartRollout"),
            self.field("request"),
            &request,
        )
        .await?;
        Ok(response.plan.unwrap_or_default())
    }

    async fn review(&self, mut ids: Vec<String>) -> Result<Html, Status> {
        let (action, label) = ACTIONS
            .into_iter()
            .find(|(action, _)| *action == self.field("action"))
            .ok_or_else(|| Status::invalid_argument("choose an action"))?;
        let mut left_out = Vec::new();
        let plan = if self.command().is_none() {
            Some(self.rollout(ids.clone(), true).await?)
        } else {
            None
        };
        if let Some(plan) = &plan {
            ids = plan.nodes.iter().map(|node| node.node_id.clone()).collect();
            left_out.extend(
                plan.excluded.iter().map(|node| format!("{}: {}", node.node_id, node.note)),
            );
        }
        let fields = html! {
            h1 { (label) ": " (counted(ids.len(), "node", "nodes").to_lowercase()) }
            (list("ids", &ids))
            @if !left_out.is_empty() { h2 { "Left out" } (list("faults", &left_out)) }
            input type="hidden" name="action" value=(action);
            @for id in &ids { input type="hidden" name="node" value=(id); }
            @if !ids.is_empty() {
                @if let Some(plan) = &plan { (estimate(plan)) }
                @if action == "uncordon" { p { "A node with a fault keeps it, and stays out of service." } }
                @if action == "drain" { p class="warn" { "All of these nodes drain at the same time, which may evict their jobs." } }
                label { "Reason" input name="reason" required maxlength="500" autocomplete="off" placeholder="Recorded in the event log"; }
            }
            div class="choice" {
                @if !ids.is_empty() { button class="main" name="do" value="confirm" { (label) } }
                a href=(self.filter.url()) { "Cancel" }
            }
        };
        let form = action_form(&self.ctx, "review", &self.filter.url(), &fields);
        Ok(bare(label, &html! { section class="card enter wide" { (form) } }))
    }

    async fn issue(&self, command: NodeCommandType, id: String) -> Result<(), String> {
        let mut request = IssueCommandRequest {
            node_id: id.clone(),
            command_type: command.into(),
            parameters: [("reason".to_owned(), self.field("reason").to_owned())].into(),
        };
        if command == NodeCommandType::Uncordon {
            request.parameters.extend([keep_faults()]);
        }
        let request_id = match self.field("request") {
            "" => String::new(),
            form => blake3::hash(format!("{form}/{id}").as_bytes()).to_string(),
        };
        let done = call(&self.ui, &self.ctx.principal, ISSUE_COMMAND, &request_id, &request).await;
        done.map(drop::<IssueCommandResponse>)
            .map_err(|status| format!("{id}: {}", status.message()))
    }

    async fn issue_all(&self, command: NodeCommandType, ids: Vec<String>) -> Response {
        let count = ids.len();
        let results: Vec<_> = stream::iter(ids)
            .map(|id| self.issue(command, id))
            .buffered(CONCURRENT_CALLS)
            .collect()
            .await;
        let errors: Vec<_> = results.into_iter().filter_map(Result::err).collect();
        if errors.is_empty() {
            return answer(&self.ui, Ok(()), &self.filter.url()).await;
        }
        let title = format!("Confirmed for {} of {count} nodes", count - errors.len());
        let main = html! {
            section class="card enter wide" { form class="stack" {
                h1 { (title) } (list("faults", &errors)) a href=(self.filter.url()) { "Back to the nodes" }
            } }
        };
        (StatusCode::CONFLICT, bare(&title, &main)).into_response()
    }
}

fn list(class: &str, items: &[String]) -> Html {
    html! {
        ul class=(class) {
            @for item in items.iter().take(MAX_NAMED) { li { (untrusted(item)) } }
            @if items.len() > MAX_NAMED { li { "and " (items.len() - MAX_NAMED) " more" } }
        }
    }
}

fn estimate(plan: &RolloutPlan) -> Html {
    html! {
        p {
            "Each node is drained first. The rollout starts with a single canary node. "
            "With a limit of " (plan.max_unavailable) ", this takes about "
            (span(Duration::from_secs(plan.expected_seconds))) ", plus the waits for jobs and maintenance windows."
            @if let Some(cents) = plan.expected_cents { " The idle time costs about " (money(cents as f64 / 100.0)) "." }
        }
        @for note in &plan.notes { p { (untrusted(&sentence(note))) } }
        label {
            "Maximum unavailable nodes " span { "a number or a percentage" }
            input name="max_unavailable" required value=(plan.max_unavailable) autocomplete="off";
        }
    }
}
