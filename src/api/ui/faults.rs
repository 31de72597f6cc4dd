//! The active faults of a node, and the page that asks for confirmation before they are cleared.

use maud::{Html, html};
use navarch_fleet::{Liveness, LogTime, Node, Step};
use navarch_proto::api::HealthStatus;

use super::{
    form::action_form,
    format::{node_url, untrusted},
    page::{PageContext, bare},
};

struct Fault {
    kind: &'static str,
    rule: String,
    since: Option<LogTime>,
    reason: String,
}

pub(super) struct Faults(Vec<Fault>);

impl Faults {
    pub(super) fn of(node: &Node) -> Self {
        let fault = |kind, rule: &str, since, reason: &str| Fault {
            kind,
            rule: rule.to_owned(),
            since,
            reason: reason.to_owned(),
        };
        let health = &node.health;
        let mut faults = Vec::new();
        if health.latched {
            faults.push(fault("Unhealthy", &health.rule, health.latched_at, &health.description()));
            let others = health.also.iter();
            faults.extend(
                others.map(|one| fault("Unhealthy", &one.rule, Some(one.at), &one.description())),
            );
        } else if health.verdict == HealthStatus::Degraded {
            faults.push(fault("Degraded", &health.rule, None, &health.description()));
        }
        if let Liveness::Lost(loss) = &node.liveness {
            faults.push(fault("Lost", "", Some(loss.at), &loss.reason));
        }
        Self(faults)
    }

    /// Returns whether `confirmed`, the value of the confirmation checkbox, covers all faults.
    pub(super) fn are_confirmed_by(&self, confirmed: &str) -> bool {
        self.0.iter().all(|fault| confirmed.split('.').any(|id| id == fault.id()))
    }

    fn ids(&self) -> String {
        // The value is never empty, because a node may be out of service without a listed fault.
        ["yes".to_owned()]
            .into_iter()
            .chain(self.0.iter().map(Fault::id))
            .collect::<Vec<_>>()
            .join(".")
    }
}

impl Fault {
    /// Identifies one occurrence of a fault. The reason is excluded, because a degraded node's
    /// reason can contain a measurement that changes with each report.
    fn id(&self) -> String {
        let since_ms = self.since.map_or(0, LogTime::as_ms);
        let text = format!("{} {since_ms} {}", self.kind, self.rule);
        blake3::hash(text.as_bytes()).to_hex().chars().take(16).collect()
    }
}

/// Renders the confirmation page that lists the faults. It has no live updates, so it does not
/// change while the operator reads it.
pub(super) fn confirmation(ctx: &PageContext, node: &Node, reason: &str) -> Html {
    let (id, faults) = (node.id.as_str(), Faults::of(node));
    let fields = html! {
        h1 { (untrusted(id)) @if faults.0.is_empty() { " is out of service" } @else { " has an active fault" } }
        ul class="faults" {
            @for fault in &faults.0 { li { b class="bad" { (fault.kind) ": " } (untrusted(&fault.reason)) } }
        }
        p {
            "Nothing has been changed yet. Clearing repairs nothing, ends any cordon, and lets jobs be scheduled on this node."
            @if node.health.latched { " A fault that is still reported is ignored, and counts again only if it clears and then recurs." }
            @if let Some(operation) = node.operation() {
                " Operation " (operation.id) " is canceled."
                @if operation.started_at.is_some() && operation.step().is_some_and(Step::ends_work) { " The operation's current step has started, and can still end jobs on the node." }
            }
            @if node.is_lost() { " The node stays lost until it sends a heartbeat, so its machine can still be restarted or replaced." }
        }
        label { "Reason" input name="reason" required maxlength="500" autocomplete="off" value=(reason); }
        label class="check" { input type="checkbox" name="confirmed" value=(faults.ids()) required; " Return the node to service despite the fault" }
        div class="choice" {
            button name="do" value="clear-faults" { "Clear faults" }
            a href=(node_url(id)) { "Cancel" }
        }
    };
    let main = html! {
        section class="card enter" { (action_form(ctx, "confirm", &node_url(id), &fields)) }
    };
    bare("Clear faults", &main)
}
