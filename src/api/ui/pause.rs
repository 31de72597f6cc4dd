//! The banner and the button of the fleet-wide pause.

use maud::{Html, html};

use super::{
    form::action_form,
    format::{date_and_time, untrusted},
    page::PageContext,
};

/// Renders the banner that every page has while the fleet is paused.
pub(super) fn banner(ctx: &PageContext) -> Html {
    html! {
        @if let Some(pause) = ctx.fleet.fleet_pause() {
            p class="banner" role="status" {
                b { "The fleet is paused." }
                " Launches, repairs, rollouts and scaling wait until an operator runs "
                code { "navarch resume" }
                @if let Some((date, time, _)) = pause.until.as_ref().map(date_and_time) {
                    " or the pause expires on " (date) " at " (time) " UTC"
                }
                "."
                @if !pause.actor.is_empty() { " Paused by " (untrusted(&pause.actor)) }
                @if !pause.reason.is_empty() { ": " (untrusted(&pause.reason)) }
            }
        }
    }
}

/// Renders the form that pauses or resumes the fleet, for a caller that may do so.
pub(super) fn button(ctx: &PageContext) -> Html {
    let is_paused = ctx.fleet.fleet_pause().is_some();
    let (action, label) = if is_paused { ("resume", "Resume") } else { ("pause", "Pause") };
    let fields = html! {
        label {
            "Reason"
            input name="reason" required maxlength="500" autocomplete="off"
                placeholder="Recorded in the event log";
        }
        @if !is_paused {
            label {
                "Duration"
                select name="hours" {
                    option value="0" { "Until resumed" }
                    @for hours in [1, 4, 24] { option value=(hours) { (hours) " h" } }
                }
            }
        }
        button class="main" name="do" value=(action) { (label) " now" }
    };
    html! {
        @if ctx.can_change() && ctx.principal.scope().is_all() {
            details id="fleet-pause" data-live {
                summary { (label) " the fleet" }
                (action_form(ctx, "pause-fleet", "/ui/pause", &fields))
            }
        }
    }
}
