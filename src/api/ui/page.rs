//! The caller's view of the fleet and the layout common to all pages.

use std::{
    collections::HashMap,
    sync::{Arc, OnceLock},
    time::Duration,
};

use maud::{DOCTYPE, Html, html};
use navarch_analysis::{Problem, ProblemKind, breaker_info};
use navarch_fleet::{FleetState, LogTime, Node, NodeNumber, NodeState};
use navarch_store::View;

use super::{
    assets,
    format::{about, number, since, untrusted},
    square::Square,
};
use crate::{
    auth::principal::Principal, call::Api, node_counts::NodeCounts, sentences,
    shown_clauses::ShownClauses,
};

const LOGO: &str = r#"<svg viewBox="0 0 17 15" aria-hidden="true"><path d="M1 15V0h3.8l7.4 10V0H16v15h-3.8L4.8 5v10z"/></svg>"#;

/// A snapshot of the fleet, limited to the caller's scope, from which a page is rendered.
pub(super) struct PageContext {
    pub(super) api: Arc<Api>,
    pub(super) principal: Principal,
    pub(super) fleet: Arc<FleetState>,
    pub(super) index: u64,
    pub(super) now: LogTime,
    /// The state of every node, computed on first use, so that all parts of a page agree.
    states: OnceLock<HashMap<NodeNumber, NodeState>>,
}

impl PageContext {
    pub(super) fn new(api: &Arc<Api>, principal: Principal) -> Self {
        let View { fleet, index, .. } = api.store.view();
        let scope = principal.scope();
        let fleet = if scope.is_all() { fleet } else { Arc::new(fleet.within(&scope)) };
        let now = api.store.log_time();
        Self { api: Arc::clone(api), principal, fleet, index, now, states: OnceLock::new() }
    }

    pub(super) fn state(&self, node: &Node) -> NodeState {
        let states = self.states.get_or_init(|| {
            let now = self.api.watched_until(&self.fleet);
            let state = |node: &Node| self.api.liveness.node_state(&self.fleet, node, now);
            self.fleet.nodes().map(|node| (node.number, state(node))).collect()
        });
        states.get(&node.number).copied().unwrap_or(NodeState::Terminated)
    }

    pub(super) fn counts<'a>(&self, nodes: impl Iterator<Item = &'a Arc<Node>>) -> NodeCounts {
        nodes.map(|node| (self.state(node), 1)).collect()
    }

    pub(super) fn square(&self, node: &Node) -> Square {
        Square::of(node, self)
    }

    /// Returns the mean GPU utilization of a node, in percent.
    pub(super) fn utilization(&self, node: &Node) -> Option<u8> {
        crate::metrics::pool_history::utilization(&self.fleet, &self.api.liveness, node, self.now)
    }

    pub(super) fn last_heartbeat(&self, node: &Node) -> LogTime {
        let seen_ms = self.api.liveness.last_seen_ms(&self.fleet, node.number);
        LogTime::from_ms(seen_ms).max(node.registered_at)
    }

    pub(super) fn can_change(&self) -> bool {
        self.principal.role() >= Some(navarch_proto::api::TokenRole::Operator)
    }

    /// Returns whether a leader is known, which is required to make changes.
    pub(super) fn has_leader(&self) -> bool {
        self.api.replica().leadership().borrow().leader.is_some()
    }

    /// Renders the banners, except those of the breakers that the page lists as problems.
    fn banners(&self, listed: &[Problem]) -> Html {
        let status = self.api.replica().status();
        let open = self.fleet.breakers().filter(|(key, breaker)| {
            let own = Problem::new(ProblemKind::Breaker, &key.to_string(), "", "").key;
            // A problem also stands for the wider breakers that have opened because of it.
            let is_automatic = breaker.force(self.now).is_none();
            breaker.is_open(self.now)
                && !self.fleet.is_part_of_open_domain(key, self.now)
                && !listed
                    .iter()
                    .any(|one| one.kind == ProblemKind::Breaker && (is_automatic || one.key == own))
        });
        html! {
            @if !self.has_leader() {
                p class="banner" role="status" {
                    b { "No leader known" @if let Some(ago) = status.leader_contact { " for " (super::format::span(ago)) } "." }
                    " An election is under way, " (status.name) " is cut off from the other replicas, or the majority is lost."
                    " This page shows the last state known to " (status.name) ", and nothing can be changed here."
                }
            }
            @if self.fleet.adoption().is_some() {
                p class="banner" role="status" {
                    b { "Restored from a snapshot." }
                    " No instances are launched or terminated, and no cordon reaches Slurm or Kubernetes, \
                     until an operator reviews the fleet and runs " code { "navarch snapshot end-adoption" } "."
                }
            }
            (super::pause::banner(self))
            @for (key, breaker) in open {
                p class="banner red" role="status" {
                    b { "Replacements are stopped in " (untrusted(&format!("{key:#}"))) "." } " " (untrusted(breaker.reason(self.now)))
                    (crate::operator::breaker::list_breakers::recovery(&breaker_info(&self.fleet, key, self.now)))
                }
            }
        }
    }
}

/// Renders a complete page with navigation, banners and footer.
pub(super) fn page(ctx: &PageContext, title: &str, current: &str, main: &Html) -> Html {
    page_with_problems(ctx, title, current, main, &[])
}

/// Renders a page whose `main` part lists `problems`.
pub(super) fn page_with_problems(
    ctx: &PageContext,
    title: &str,
    current: &str,
    main: &Html,
    problems: &[Problem],
) -> Html {
    let status = ctx.api.replica().status();
    let link = |path: &str, name: &str| {
        let is_current = (path == current).then_some("page");
        html! { a href=(path) aria-current=[is_current] { (name) } }
    };
    let can_sign_out = !matches!(ctx.principal, Principal::Operator) || !ctx.api.auth.is_open();
    let (_, time, whole) = super::format::date_and_time(&ctx.now.to_timestamp());
    let cluster = crate::operator::cluster_id(&ctx.api, &ctx.fleet);
    html! {
        (head(title))
        body {
            a class="skip" href="#main" { "Skip to content" }
            header class="top" {
                div {
                    a class="brand" href="/ui/" { (Html::from_already_escaped_const(LOGO)) "Navarch" }
                    nav aria-label="Main navigation" {
                        (link("/ui/", "Fleet")) (link("/ui/nodes", "Nodes")) (link("/ui/operations", "Operations"))
                    (link("/ui/incidents", "Incidents")) (link("/ui/reliability", "Reliability"))
                    (link("/ui/journal", "Events")) (link("/ui/replicas", "Replicas"))
                    @if ctx.can_change() { (link("/ui/config", "Configuration")) }
                    }
                    form class="find" role="search" action="/ui/" method="get" {
                        input type="search" id="find" name="find" aria-label="Find a node, pool, job or GPU"
                            placeholder="Find a node, pool, job or GPU \u{a0} /";
                    }
                    div class="who" {
                        span class="live" id="live" { "served by " (status.name) }
                        span class="name" { (untrusted(ctx.principal.name())) }
                        @if can_sign_out {
                            form action="/ui/sign-out" method="post" { button class="link" { "Sign out" } }
                        }
                    }
                }
            }
            main id="main" {
                div id="banners" data-live { (ctx.banners(problems)) }
                (main)
            }
            footer class="foot" data-index=(ctx.index) {
                span {
                    "Fleet of cluster " (cluster.get(..8).unwrap_or(&cluster)) ", as of "
                    time datetime=(whole) { (time) " UTC" } ", log index " (number(ctx.index))
                }
                span { "Navarch " (env!("CARGO_PKG_VERSION")) }
            }
        }
    }
}

/// Renders a page without navigation or fleet data, for sign-in, confirmations and errors.
pub(super) fn bare(title: &str, main: &Html) -> Html {
    html! {
        (head(title))
        body {
            header class="top" { div { a class="brand" href="/ui/" { (Html::from_already_escaped_const(LOGO)) "Navarch" } } }
            main id="main" { (main) }
        }
    }
}

fn head(title: &str) -> Html {
    html! {
        (DOCTYPE)
        html lang="en";
        head {
            meta charset="utf-8";
            meta name="viewport" content="width=device-width, initial-scale=1";
            title { (super::format::clean(title)) " · Navarch" }
            link rel="stylesheet" href=(assets::style_url());
            script src=(assets::script_url()) defer {}
        }
    }
}

/// Renders the latest notable events about `subject`, or about the whole fleet if it is empty.
pub(super) fn recent_events(ctx: &PageContext, subject: &str, most: usize) -> Html {
    let events: Vec<_> = ctx.fleet.events_since(0, usize::MAX).collect();
    let scope = ctx.principal.scope();
    let (today, ..) = super::format::date_and_time(&ctx.now.to_timestamp());
    let wanted = events.iter().rev().filter(|event| {
        // Instance events are skipped, because the corresponding node events report the same change.
        let is_related = match subject.strip_prefix("pool/") {
            Some(pool) => event.pool == pool,
            None => subject.is_empty(),
        };
        scope.has(&event.pool)
            && !sentences::is_routine(event)
            && (event.subject == subject || is_related && !event.subject.starts_with("instance/"))
    });
    let (mut clauses, mut shown) = (HashMap::<&str, ShownClauses>::new(), Vec::new());
    for event in wanted.take(most).collect::<Vec<_>>().into_iter().rev() {
        // The pages of the fleet and of a node have already given a node's current fault.
        let id = event.subject.strip_prefix("node/").filter(|_| !subject.starts_with("pool/"));
        let fault =
            || id.and_then(|id| ctx.fleet.node(id)).map(|node| ShownClauses::fault_of(node));
        let clauses = clauses.entry(&event.subject).or_insert_with(|| fault().unwrap_or_default());
        shown.push((event, clauses.once(&event.reason)));
    }
    html! {
        ol class="news" {
            @for (event, reason) in shown.iter().rev() {
                @let (date, time, whole) = super::format::date_and_time(&event.time.unwrap_or_default());
                li {
                    time datetime=(whole) title=(date) { (if date == today { time.get(..5) } else { date.get(5..) }.unwrap_or_default()) }
                    div { @if event.subject != subject { (about(&event.subject)) " " (untrusted(&sentences::what(event))) }
                        @else {
                            span class="actor" { (untrusted(&event.actor)) }
                            b { (untrusted(&sentences::capitalized(&sentences::what(event)))) }
                        }
                        p { (untrusted(&sentences::details(event, reason))) } }
                }
            }
        }
    }
}

/// Formats the time elapsed since `since_when`, such as `for 5 min`.
pub(super) fn lasting(since_when: LogTime, now: LogTime) -> String {
    format!("for {}", since(since_when, now))
}

/// The timeout for API calls and linearizable reads made by the web UI.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
