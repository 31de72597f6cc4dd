//! The page that shows the configuration and its history.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderMap, Uri},
    response::Response,
};
use maud::{Html, html};
use navarch_proto::api::{GetConfigRequest, GetConfigResponse};

use super::{
    actions::{OPERATOR, call},
    error_page::failed,
    format::{ago, clean, untrusted},
    page::page,
    state::Ui,
};

const MAX_CHANGES: usize = 5;

pub(super) async fn show(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Html, Response> {
    let principal = ui.page_context(&headers, &uri)?.principal;
    let config =
        call(&ui, &principal, &format!("{OPERATOR}/GetConfig"), "", &GetConfigRequest::default())
            .await;
    let config: GetConfigResponse = config.map_err(|status| failed(&status))?;
    // Reading local state is safe here, because the linearizable `GetConfig` call has brought this
    // replica's state up to date.
    let ctx = ui.page_context(&headers, &uri)?;
    let history: Vec<_> =
        ctx.fleet.spec_history().rev().filter_map(|(_, one)| one.info.as_ref()).collect();
    let main = html! {
        div class="head" id="head" data-static { div {
            h1 { "Configuration" }
            p { "The settings in effect. Change them with " code { "navarch apply" } " or " code { "navarch config rollback" } "." }
        } }
        div class="columns" {
            section class="card command" { pre tabindex="0" { @for line in config.yaml.lines() { (clean(line)) "\n" } } }
            @if !history.is_empty() {
                section class="card" {
                    header { h2 { "History" } }
                    ol class="steps" { @for one in history { li {
                        b { "Revision " (one.revision) }
                        @if let Some(at) = &one.applied_at { span class="soft" { ", " (ago(at, ctx.now)) ", by " (untrusted(&one.actor)) } }
                        p { (untrusted(&one.reason)) }
                        @for change in one.changes.iter().take(MAX_CHANGES) { p class="soft" { code { (untrusted(change)) } } }
                        @if one.changes.len() > MAX_CHANGES { p class="soft" { "and " (one.changes.len() - MAX_CHANGES) " more" } }
                    } } }
                }
            }
        }
    };
    Ok(page(&ctx, "Configuration", "/ui/config", &main))
}
