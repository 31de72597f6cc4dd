//! What all pages have in common: the fleet as the caller may see it, and the frame around the page.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use maud::{DOCTYPE, Markup, PreEscaped, html};
use navarch_fleet::{FleetState, LogTime, Node, NodeNumber};
use navarch_store::{View, liveness::timeout_ms};

use super::{
    assets,
    square::Square,
    words::{foreign, number, since},
};
use crate::{auth::principal::Principal, call::Api};

const LOGO: &str = r#"<svg viewBox="0 0 17 15" aria-hidden="true"><path d="M1 15V0h3.8l7.4 10V0H16v15h-3.8L4.8 5v10z"/></svg>"#;
/// A digest tells a follower of heartbeats so much later at most.
const DIGEST_MS: u64 = 10_000;

/// The fleet as one caller sees it now.
pub(super) struct Seen {
    pub(super) api: Arc<Api>,
    pub(super) principal: Principal,
    pub(super) fleet: Arc<FleetState>,
    pub(super) index: u64,
    pub(super) now: LogTime,
    /// How all machines are, for pages that ask more than once.
    squares: OnceLock<HashMap<NodeNumber, Square>>,
}

impl Seen {
    pub(super) fn new(api: &Arc<Api>, principal: Principal) -> Self {
        let View { fleet, index, .. } = api.store.view();
        let scope = principal.scope();
        let fleet = if scope.is_all() { fleet } else { Arc::new(fleet.within(&scope)) };
        let now = LogTime::from_ms(api.store.log_time_ms());
        Self { api: Arc::clone(api), principal, fleet, index, now, squares: OnceLock::new() }
    }

    /// The same as [`Square::of`], reckoned once for all machines.
    pub(super) fn square(&self, node: &Node) -> Square {
        let all = || self.fleet.nodes().map(|node| (node.number, Square::of(node, self))).collect();
        let known = self.squares.get_or_init(all).get(&node.number).copied();
        known.unwrap_or_else(|| Square::of(node, self))
    }

    /// The mean use of a node's GPUs, in percent.
    pub(super) fn utilization(&self, node: &Node) -> Option<u8> {
        self.api.liveness.last_seen(&self.fleet, node.number)?.utilization
    }

    pub(super) fn heard_at(&self, node: &Node) -> LogTime {
        let seen_ms = self.api.liveness.last_seen_ms(&self.fleet, node.number);
        LogTime::from_ms(seen_ms).max(node.registered_at)
    }

    /// Whether a node that is not lost yet has been silent for longer than it should.
    pub(super) fn is_silent(&self, node: &Node) -> bool {
        let settings = self.fleet.settings();
        let interval_ms =
            navarch_store::liveness::interval_hint_ms(settings, self.fleet.node_count());
        let limit_ms = timeout_ms(settings, interval_ms) + DIGEST_MS;
        !node.is_gone() && self.heard_at(node).plus_ms(limit_ms) < self.now
    }

    /// Whether anything can be changed: there is a leader.
    pub(super) fn is_led(&self) -> bool {
        self.api.replica().leadership().borrow().leader.is_some()
    }

    fn banners(&self) -> Markup {
        let status = self.api.replica().status();
        let open = self.fleet.breakers().filter(|(_, breaker)| breaker.is_open(self.now));
        html! {
            @if !self.is_led() {
                p class="banner" role="status" {
                    b { "No leader known" @if let Some(ago) = status.leader_contact { " for " (super::words::span(ago)) } "." }
                    " An election is under way, " (status.name) " is cut off from the other replicas, or the majority is lost."
                    " This page shows what " (status.name) " last knew, and nothing can be changed here."
                }
            }
            @if self.fleet.adoption().is_some() {
                p class="banner" role="status" {
                    b { "Restored from a snapshot." }
                    " Nothing is bought or given back until somebody has looked and runs " code { "navarch snapshot end-adoption" } "."
                }
            }
            @for (key, breaker) in open {
                p class="banner red" role="status" {
                    b { "Nothing is replaced in " (foreign(&key.to_string())) "." } " " (foreign(breaker.reason(self.now)))
                }
            }
        }
    }
}

/// A whole page.
pub(super) fn page(seen: &Seen, (title, current): (&str, &str), main: &Markup) -> Markup {
    let status = seen.api.replica().status();
    let link = |path: &str, name: &str| {
        let is_current = (path == current).then_some("page");
        html! { a href=(path) aria-current=[is_current] { (name) } }
    };
    let can_sign_out = !matches!(seen.principal, Principal::Operator) || !seen.api.is_open();
    let (_, time, whole) = super::words::date_and_time(&seen.now.to_timestamp());
    let cluster = status.cluster_id.unwrap_or_default();
    html! {
        (head(title))
        body {
            a class="skip" href="#main" { "Skip to the page" }
            header class="top" {
                div {
                    a class="brand" href="/ui/" { (PreEscaped(LOGO)) "Navarch" }
                    nav aria-label="Pages" {
                        (link("/ui/", "Fleet")) (link("/ui/journal", "Journal")) (link("/ui/replicas", "Replicas"))
                    }
                    form class="find" role="search" action="/ui/" method="get" {
                        input type="search" id="find" name="find" aria-label="Find a node, pool or GPU"
                            placeholder="Find a node, pool or GPU \u{a0} /";
                    }
                    div class="who" {
                        span class="live" id="live" { "from " (status.name) }
                        span class="name" { (foreign(seen.principal.name())) }
                        @if can_sign_out {
                            form action="/ui/sign-out" method="post" { button class="link" { "Sign out" } }
                        }
                    }
                }
            }
            main id="main" {
                div id="banners" data-live { (seen.banners()) }
                (main)
            }
            footer class="foot" data-index=(seen.index) {
                span {
                    "Fleet of cluster " (cluster.get(..8).unwrap_or(&cluster)) ", as of "
                    time datetime=(whole) { (time) " UTC" } ", log index " (number(seen.index))
                }
                span { "Navarch " (env!("CARGO_PKG_VERSION")) }
            }
        }
    }
}

/// A page without the group's own parts.
pub(super) fn bare(title: &str, main: &Markup) -> Markup {
    html! {
        (head(title))
        body {
            header class="top" { div { a class="brand" href="/ui/" { (PreEscaped(LOGO)) "Navarch" } } }
            main id="main" { (main) }
        }
    }
}

fn head(title: &str) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en";
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            title { (super::words::clean(title)) " · Navarch" }
            link rel="stylesheet" href=(assets::style_url());
            script src=(assets::script_url()) defer {}
        }
    }
}

/// The newest events, as people read them.
pub(super) fn news(seen: &Seen, subject: &str, most: usize) -> Markup {
    const EVERY_DAY: [&str; 4] =
        ["session-opened", "node-registered", "node-joined", "pool-decided"];
    let events: Vec<_> = seen.fleet.events_since(0, usize::MAX).collect();
    let scope = seen.principal.scope();
    let wanted = events.iter().rev().filter(|event| {
        scope.has(&event.pool)
            && !EVERY_DAY.contains(&event.kind.as_str())
            && match subject {
                // What happens to a machine is told of its node as well.
                "" => !event.subject.starts_with("instance/"),
                subject => event.subject == subject,
            }
    });
    html! {
        ol class="news" {
            @for event in wanted.take(most) {
                @let (date, time, whole) = super::words::date_and_time(&event.time.unwrap_or_default());
                li {
                    time datetime=(whole) title=(date) { (time.get(..5).unwrap_or(&time)) }
                    div { (super::journal::about(&event.subject)) " " (super::journal::what(event)) p { (foreign(&event.reason)) } }
                }
            }
        }
    }
}

/// `for 5 min`
pub(super) fn lasting(since_when: LogTime, now: LogTime) -> String {
    format!("for {}", since(since_when, now))
}

/// How long answers of other replicas are waited for.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
