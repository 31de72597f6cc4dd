//! The common markup of forms that make changes, and the query that names their subject.

use maud::{Html, html};
use serde::Deserialize;

use super::page::PageContext;

/// Returns a form that posts to `url`. It is disabled while no leader is known.
///
/// Pressing Enter in a field clicks the form's first submit button (HTML Standard, "Implicit
/// submission"), so the first button is a hidden no-op: the method `dialog` sends no request ("Form
/// submission algorithm"). A disabled button would not be enough, because Chromium skips it when
/// Enter is pressed on a checkbox.
pub(super) fn action_form(ctx: &PageContext, id: &str, url: &str, fields: &Html) -> Html {
    html! {
        form class="stack" id=(id) action=(url) method="post" {
            button class="hidden" formmethod="dialog" formnovalidate tabindex="-1" aria-hidden="true" {}
            // The request id makes a repeated submission idempotent.
            input type="hidden" name="request" value=(ctx.api.new_id());
            (fieldset(ctx, fields))
        }
    }
}

/// Wraps `fields` in a fieldset that is disabled for viewers, and while no leader is known.
pub(super) fn fieldset(ctx: &PageContext, fields: &Html) -> Html {
    html! { fieldset disabled[!ctx.has_leader() || !ctx.can_change()] { (fields) } }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Named {
    pub(super) id: String,
    pub(super) name: String,
    /// How a pool's page groups its nodes.
    pub(super) by: String,
}
