//! The frame of every form that changes something.

use maud::{Markup, html};

use super::page::Seen;

/// Returns a form that posts to `url`. It is disabled while no leader is known.
///
/// Enter in a field clicks the form's first submit button (HTML Standard, "Implicit submission"),
/// so that button is one that does nothing: the method `dialog` sends no request ("Form submission
/// algorithm"). A disabled button would not be enough, because Chromium skips it when Enter is
/// pressed on a checkbox.
pub(super) fn action_form(seen: &Seen, (id, url): (&str, &str), fields: &Markup) -> Markup {
    html! {
        form class="stack" id=(id) action=(url) method="post" {
            button class="hidden" formmethod="dialog" formnovalidate tabindex="-1" aria-hidden="true" {}
            // A form that is sent twice is one call.
            input type="hidden" name="request" value=(seen.api.new_id());
            (fieldset(seen, fields))
        }
    }
}

/// Returns controls that are disabled while no leader is known.
pub(super) fn fieldset(seen: &Seen, fields: &Markup) -> Markup {
    html! { fieldset disabled[!seen.is_led()] { (fields) } }
}
