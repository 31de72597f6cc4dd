//! The cards that show rollouts on the fleet's page and on a pool's page.

use maud::{Html, html};
use navarch_fleet::{Rollout, RolloutState};
use navarch_proto::api::RolloutNode;
use navarch_rollout::{info, nodes_info, progress};

use super::{
    chart::bar,
    form::action_form,
    format::{node_url, untrusted},
    page::PageContext,
};

/// How long a rollout is shown after its end: one day.
const SHOWN_FOR_MS: u64 = 86_400_000;
/// The maximum number of nodes that a card lists.
const MAX_NODES: usize = 12;

/// Renders the current and recent rollouts of a pool, or of the whole fleet.
pub(super) fn cards(ctx: &PageContext, pool: Option<&str>) -> Html {
    let newest =
        ctx.fleet.rollouts().rev().filter(|one| pool.is_none_or(|pool| one.has_pool(pool)));
    let shown = newest.enumerate().filter(|(place, one)| {
        let is_recent = one.finished_at.is_some_and(|at| ctx.now < at.plus_ms(SHOWN_FOR_MS));
        one.is_at_work() || (*place == 0 && is_recent)
    });
    html! { div id="rollouts" data-live { @for (_, rollout) in shown { (card(ctx, rollout)) } } }
}

fn card(ctx: &PageContext, rollout: &Rollout) -> Html {
    let info = info(&ctx.fleet, rollout, ctx.api.store.now());
    let (done, all) = progress(&info);
    let mut nodes = nodes_info(&ctx.fleet, rollout, ctx.now);
    let place = |node: &RolloutNode| {
        ["failed", "in-progress", "skipped"].iter().position(|one| *one == node.state)
    };
    nodes.retain(|node| place(node).is_some());
    nodes.sort_by_key(place);
    let is_stopped = matches!(rollout.state, RolloutState::Paused | RolloutState::Failed);
    html! {
        section class="card rollout" {
            header {
                h2 { "Rollout " (info.id) ": " (untrusted(&info.action)) }
                span class=(if is_stopped { "pill warn" } else { "pill" }) { (info.state) }
            }
            // The rollout's progress is refreshed as a separate element, because the page's
            // auto-refresh skips a section whose form is in use.
            div id=(format!("progress-{}", info.id)) data-live {
                dl class="facts" {
                    dt { "Progress" }
                    dd {
                        (done) " of " (all) " nodes processed" (bar(done * 100 / all.max(1)))
                    }
                    dt { "Selection" } dd { (untrusted(&info.selection)) }
                    @if let Some(unavailable) = info.unavailable {
                        dt { "Unavailable" } dd { (unavailable) ", with a limit of " (info.max_unavailable) }
                    }
                    dt { "Status" } dd { (untrusted(&info.message)) }
                    @for node in nodes.iter().take(MAX_NODES) {
                        dt { (crate::sentences::capitalized(&node.state.replace('-', " "))) }
                        dd { a href=(node_url(&node.node_id)) { (untrusted(&node.node_id)) } ": " (untrusted(&node.message)) }
                    }
                }
                @if nodes.len() > MAX_NODES {
                    p class="more soft" { code { "navarch rollout status " (info.id) } " lists " (nodes.len() - MAX_NODES) " more." }
                }
            }
            @if rollout.is_open() { div class="more" { (actions(ctx, rollout)) } }
        }
    }
}

fn actions(ctx: &PageContext, rollout: &Rollout) -> Html {
    let (action, label) = match rollout.state {
        RolloutState::Running => ("pause", "Pause"),
        _ => ("resume", "Resume"),
    };
    let id = rollout.id;
    action_form(
        ctx,
        &format!("change-{id}"),
        &format!("/ui/rollout?id={id}"),
        &html! {
            label { "Reason" input name="reason" required maxlength="500" autocomplete="off" placeholder="Recorded in the event log"; }
            button name="do" value=(action) { (label) " " (id) }
            button name="do" value="cancel" { "Cancel " (id) }
        },
    )
}
