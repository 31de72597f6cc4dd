use maud::{Html, html};
use navarch_fleet::LogTime;
use navarch_proto::api::{ListReplicasRequest, ListReplicasResponse, ReplicaInfo};

use super::{
    actions,
    format::{counted, number, since, span, untrusted},
    page::{PageContext, page},
    state::Ui,
};
use crate::redundancy::{self, Outlook, Redundancy, ReplicaState, known_lag, never_answered};

/// Lists the replicas like `navarch status`: from the leader if it responds, and otherwise from
/// local state.
pub(super) async fn list(ui: &Ui, ctx: &PageContext) -> ListReplicasResponse {
    let path = "/navarch.ReplicaService/ListReplicas";
    let listed = actions::call(ui, &ctx.principal, path, "", &ListReplicasRequest {}).await;
    listed.unwrap_or_else(|_| ui.api.replica_list())
}

/// Returns a clause such as `r1 is the leader of three replicas`.
pub(super) fn leadership(group: &ListReplicasResponse) -> String {
    match group.replicas.iter().find(|replica| replica.id == group.leader_id) {
        Some(leader) => {
            let replicas = counted(group.replicas.len(), "replica", "replicas");
            format!("{} is the leader of {}", leader.name, replicas.to_lowercase())
        }
        None => "no leader is known".to_owned(),
    }
}

/// Renders a sentence that states how many replica failures the group can tolerate.
pub(super) fn redundancy_line(group: &ListReplicasResponse) -> Html {
    let redundancy = Redundancy::of(group);
    let class = if redundancy.is_critical() { "bad" } else { "warn" };
    let class = (!redundancy.is_complete()).then_some(class);
    html! {
        span class=[class] { "Redundancy: " (untrusted(&redundancy.to_string())) "." }
        @for problem in redundancy::problems(group) { " " span class="warn" { (untrusted(&problem.text)) "." } }
        @if !group.timing_warning.is_empty() {
            " " span class="warn" { "Timings: " (untrusted(&group.timing_warning)) "." }
        }
    }
}

fn title(group: &ListReplicasResponse) -> &'static str {
    let (redundancy, has_mismatch) = (Redundancy::of(group), !group.state_mismatch.is_empty());
    match redundancy.outlook() {
        _ if redundancy.is_complete() && !has_mismatch => "The replica group is healthy",
        _ if redundancy.is_complete() => "The states of the replicas differ",
        Outlook::Tolerates(0) => "The replica group has no redundancy left",
        Outlook::Tolerates(_) => "The replica group has reduced redundancy",
        Outlook::NoMajority => "A majority of the voters is unreachable",
        Outlook::NoHealthyMajority => "No majority of the voters is healthy",
        Outlook::NoLeader => "No leader is known",
        Outlook::Unknown => "The state of the replica group is unknown",
    }
}

pub(super) fn replicas(ctx: &PageContext, group: &ListReplicasResponse) -> Html {
    let status = ctx.api.replica().status();
    let backup = ctx.fleet.last_backup().map(|backup| LogTime::from_ms(backup.taken_ms));
    let title = title(group);
    let reporter = group.replicas.iter().find(|replica| replica.id == group.answered_by);
    let main = html! {
        div class="head" id="head" data-live {
            div {
                h1 { (title) }
                p { @if group.leader_id != 0 { (untrusted(&leadership(group))) ". " } (redundancy_line(group)) }
            }
            dl class="stats" {
                div { dt { "Term" } dd { b { (number(status.term)) } } }
                div { dt { "Log index" } dd { b { (number(status.applied)) } } }
                div { dt { "Last backup" } dd { b { @match backup {
                    Some(at) => { (since(at, ctx.now)) " ago" },
                    None => span class="faint" { (if ctx.principal.scope().is_all() { "none" } else { "not visible to you" }) },
                } } } }
            }
        }
        section class="card" id="replicas" data-live {
            header { h2 { "Replicas" } span { "as seen by " (reporter.map_or(&status.name, |one| &one.name)) } }
            table {
                thead { tr {
                    @for name in ["Replica", "Role", "State", "Entries behind", "Last contact", "Version", "Free disk", "Certificate expires"] {
                        th scope="col" { (name) }
                    }
                } }
                tbody { @for one in &group.replicas { (row(ctx, one, group)) } }
            }
        }
        (security_warnings(ctx))
    };
    page(ctx, title, "/ui/replicas", &main)
}

fn row(ctx: &PageContext, one: &ReplicaInfo, group: &ListReplicasResponse) -> Html {
    let unknown = html! { span class="faint" { "unknown" } };
    let state = ReplicaState::of(one);
    let class = match state {
        ReplicaState::Live => "plain",
        ReplicaState::Behind => "warn",
        ReplicaState::Unhealthy | ReplicaState::Unreachable => "bad",
        ReplicaState::Unknown => "faint",
    };
    let contact = one.last_contact_ms.map(std::time::Duration::from_millis);
    let ends = u64::try_from(one.certificate_ends).unwrap_or(0);
    html! {
        tr class=[(state == ReplicaState::Unreachable).then_some("hot")] {
            td class="full" { b { (untrusted(&one.name)) } " " span class="faint" { (untrusted(&one.public_address)) } }
            td data-l="Role" { @if one.id == group.leader_id { b { (one.role) } } @else { (one.role) } }
            td data-l="State" { span class=(class) { (state.as_str()) } }
            td data-l="Behind" { @match known_lag(one) { Some(lag) => (number(lag)), None => (unknown) } }
            td class="half" data-l="Last contact" {
                @if one.id == group.answered_by { "now" }
                @else if let Some(ago) = contact { @if never_answered(one) { "over " } (span(ago)) " ago" }
                @else { (unknown) }
            }
            td data-l="Version" { @if one.version.is_empty() { (unknown) } @else { (one.version) } }
            td data-l="Free disk" { @match one.disk_size_bytes {
                0 => (unknown),
                size => { (one.disk_free_bytes >> 30) " GiB " span class="unit" { "of " (size >> 30) } },
            } }
            td data-l="Certificate expires" { @match (ends, one.disk_size_bytes) {
                // A replica reports its disk size and certificate expiry together, so without a
                // disk size, an expiry of 0 means "unknown" instead of "no certificate".
                (0, 0) => (unknown),
                (0, _) => span class="faint" { "no certificate" },
                _ => { "in " (since(ctx.now, LogTime::from_ms(ends.saturating_mul(1_000)))) },
            } }
        }
    }
}

/// Renders the security warnings. Only callers with fleet-wide scope see them.
fn security_warnings(ctx: &PageContext) -> Html {
    let warnings =
        if ctx.principal.scope().is_all() { ctx.api.security_warnings() } else { Vec::new() };
    html! {
        @if !warnings.is_empty() {
            section class="card" {
                header { h2 { "Security" } }
                ul class="steps" { @for one in &warnings { li { (untrusted(one)) } } }
            }
        }
    }
}
