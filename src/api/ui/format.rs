//! Formatting of numbers, times and untrusted text for the web UI.

use std::time::Duration;

use maud::{Html, html};
use navarch_fleet::LogTime;
use navarch_util::{one_line, plural};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

pub(super) use crate::durations::span;

/// The characters to percent-encode: all except the unreserved characters of RFC 3986.
const IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Renders untrusted text with control characters removed and its text direction isolated.
pub(super) fn untrusted(text: &str) -> Html {
    html! { bdi { (clean(text)) } }
}

pub(super) fn clean(text: &str) -> String {
    one_line(text)
}

pub(super) fn in_query(text: &str) -> String {
    utf8_percent_encode(text, IN_QUERY).to_string()
}

/// Returns the URL of a node's page.
pub(super) fn node_url(id: &str) -> String {
    format!("/ui/node?id={}", in_query(id))
}

pub(super) fn incident_url(id: &str) -> String {
    format!("/ui/incident?id={}", in_query(id))
}

pub(super) fn pool_url(name: &str) -> String {
    format!("/ui/pool?name={}", in_query(name))
}

/// Formats a number with thousands separators, such as `1,234`.
pub(super) fn number(number: u64) -> String {
    let digits = number.to_string();
    let mut grouped = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// Formats dollars, such as `$1,234`, or `$1.71 M` from a million up.
#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "costs are never negative"
)]
pub(super) fn money(dollars: f64) -> String {
    if dollars >= 1e6 {
        return format!("${:.2} M", dollars / 1e6);
    }
    format!("${}", number(dollars.max(0.0).round() as u64))
}

/// Formats the time elapsed from `then` to `now`.
pub(super) fn since(then: LogTime, now: LogTime) -> String {
    span(Duration::from_millis(now.as_ms().saturating_sub(then.as_ms())))
}

/// Formats a count with a singular or plural noun. Counts below ten are spelled out and
/// capitalized.
pub(super) fn counted(count: usize, one: &str, more: &str) -> String {
    const WORDS: [&str; 10] =
        ["No", "One", "Two", "Three", "Four", "Five", "Six", "Seven", "Eight", "Nine"];
    let word = WORDS.get(count).map_or_else(|| number(count as u64), |word| (*word).to_owned());
    format!("{word} {}", plural(count, one, more))
}

/// Returns a UTC timestamp's date (`2026-12-24`), its time (`03:47:09`) and its full text.
pub(super) fn date_and_time(at: &prost_types::Timestamp) -> (String, String, String) {
    let text = at.to_string();
    let (date, time) = text.split_once('T').unwrap_or((&text, ""));
    (date.to_owned(), time.get(..8).unwrap_or(time).to_owned(), text.clone())
}

/// Formats a time relative to `now`, such as `5 min ago`.
pub(super) fn ago(at: &prost_types::Timestamp, now: LogTime) -> String {
    format!("{} ago", since(LogTime::from_ms(navarch_proto::timestamp::to_unix_ms(at)), now))
}

/// Renders an event subject as a link to its page or to its events.
pub(super) fn about(subject: &str) -> Html {
    match subject.split_once('/') {
        Some(("node", id)) => html! { a href=(node_url(id)) { (untrusted(id)) } },
        Some(("incident", id)) => html! { a href=(incident_url(id)) { (untrusted(id)) } },
        Some(("pool", name)) => html! { a href=(pool_url(name)) { (untrusted(name)) } },
        // Instance ids have 32 hex digits and differ most at the end, so only the last digits are
        // shown.
        Some(("instance", id)) if id.len() > 20 && id.is_ascii() => {
            let (href, end) = (in_query(subject), &id[id.len() - 8..]);
            html! { a href={ "/ui/journal?subject=" (href) } title=(clean(id)) { "i-…" (clean(end)) } }
        }
        Some((_, name)) => {
            html! { a href={ "/ui/journal?subject=" (in_query(subject)) } { (untrusted(name)) } }
        }
        None => html! { (untrusted(subject)) },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn untrusted_text_is_escaped_and_numbers_are_formatted() {
        assert_eq!(untrusted("<b>\u{1b}[2J").into_string(), "<bdi>&lt;b&gt; [2J</bdi>");
        assert_eq!(node_url("a/..?x=\"&"), "/ui/node?id=a%2F..%3Fx%3D%22%26");
        assert_eq!(
            (number(1_234_567), money(1_712_000.0), money(999.6)),
            ("1,234,567".into(), "$1.71 M".into(), "$1,000".into())
        );
        assert_eq!(
            [41, 300, 10_000, 600_000].map(|s| span(Duration::from_secs(s))),
            ["41 s", "5 min", "3 h", "7 days"]
        );
        assert_eq!(counted(1, "thing", "things"), "One thing");
    }
}
