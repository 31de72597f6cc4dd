use navarch_analysis::{conditions_info, dead_work_permission, dispute, holds_info, node_problems};
use navarch_fleet::{
    BreakerKey, FleetState, Liveness, LogTime, Node, NodeState, SchedulingState, describe_job,
};
use navarch_proto::api::{
    DecidingEvent, ExplainResponse, Finding, HealthEventType, HealthStatus, NodeBrief, NodeStatus,
};
use navarch_util::counted;
use tonic::Status;

use super::{
    brief::Facts,
    conditions, coverage,
    lines::{breakers, finding, paused, when},
    operation, repair,
};
use crate::call::unknown_node;

const IN_OUTAGE: &str = "unreachable together with other nodes of its switch or NVLink domain";

/// Explains a node's status.
pub(crate) fn explain(
    fleet: &FleetState,
    id: &str,
    heartbeats: &navarch_store::liveness::Liveness,
    now: LogTime,
) -> Result<ExplainResponse, Status> {
    let node = fleet.node(id).ok_or_else(|| unknown_node(id))?;
    let is_overdue = heartbeats.is_overdue(fleet, node, now);
    let state = fleet.node_state(node, is_overdue);
    let status = match node.scheduling_state {
        drain @ SchedulingState::Draining(_) if state.is_failed() => match state {
            // As in the list of nodes, missing heartbeats matter more than the drain.
            NodeState::Unhealthy if node.is_lost() => format!("{state} (lost)"),
            NodeState::Unhealthy if heartbeats.is_silent(fleet, node, now) => {
                format!("{state} (silent)")
            }
            _ => format!("{state} ({drain})"),
        },
        _ => state.to_string(),
    };
    let why = why(fleet, node, is_overdue, now);
    let mut findings = vec![
        finding("administrative", scheduling_state(node, now)),
        finding("health", health(node)),
        finding("liveness", liveness(fleet, node, is_overdue, now)),
    ];
    findings.extend(scheduler(node));
    findings.extend(dead_jobs(fleet, node, now));
    let problems = node_problems(fleet, node, now);
    findings.extend(problems.iter().map(|one| finding("problem", &one.text)));
    // An operator's repair request is stored as a health event. Omit that event, because the
    // `health` line of the output already shows the request.
    let event = node.health.event.as_deref().filter(|event| event.requested_by.is_empty());
    findings.extend(event.map(|event| finding("event", describe_event(event))));
    findings.extend(conditions::findings(fleet, node, now));
    findings.extend(operation::findings(fleet, node, now));
    findings.extend(repair::waits(fleet, node));
    findings.extend(history(fleet, node, now));
    findings.extend(coverage::findings(node));
    let pool = node.pool.as_ref().map_or("", |pool| pool.as_str());
    let keys = [BreakerKey::fleet(), BreakerKey::pool(pool), BreakerKey::zone(&node.zone_key())];
    let domains = node.domains().map(BreakerKey::domain);
    findings.extend(breakers(fleet, keys.into_iter().chain(domains), now));
    findings.extend(fleet.pause_of_node(node).map(|pause| paused(fleet, pause, now)));
    findings.extend(mode(fleet, node));
    findings.extend(instance(fleet, node));
    let summary = format!("{status}: {why}");
    let facts =
        Facts { fleet, node, state, why: &why, problems: &problems, findings: &findings, now };
    let brief = Some(NodeBrief { state: status, ..facts.brief() });
    Ok(ExplainResponse { summary, findings, brief, ..ExplainResponse::default() })
}

fn scheduler(node: &Node) -> Option<Finding> {
    let status = node.scheduler.as_ref()?;
    let held = (!status.cordoned_by_others.is_empty())
        .then(|| format!("out of service in the scheduler: {}", status.cordoned_by_others));
    let waits = (!status.waits_for.is_empty()).then(|| format!("waiting for {}", status.waits_for));
    let text: Vec<String> = held.into_iter().chain(waits).collect();
    (!text.is_empty()).then(|| finding("scheduler", text.join("; ")))
}

/// Describes the early eviction of dead jobs, which does not wait for the drain's deadline.
fn dead_jobs(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Finding> {
    let deadline = dead_work_permission(&mut fleet.gate(now), node)?.deadline();
    let is_drained =
        matches!(node.scheduling_state, SchedulingState::Draining(drain) if drain.drained);
    let mut text = format!(
        "the fault has stopped a GPU, so a job on that GPU has a deadline of its own, {} \
         (`fatal_deadline`)",
        when(deadline, now)
    );
    if deadline < now {
        text += "; a job that is still here is working, has unknown GPUs, is protected by a \
                 PodDisruptionBudget or an annotation, or shares a Slurm node with a working job";
    }
    (!is_drained).then(|| finding("dead jobs", text))
}

/// Describes what limits Navarch's actions on the node.
fn mode(fleet: &FleetState, node: &Node) -> Vec<Finding> {
    let restriction = fleet.restriction(node).filter(|_| !node.is_gone());
    let mode = restriction.map(|one| finding("mode", format!("{one}: {}", one.mode().effect())));
    let dispute = dispute(fleet, node).map(|(what, remedy)| format!("the node {what}; {remedy}"));
    mode.into_iter().chain(dispute.map(|text| finding("conflict", text))).collect()
}

/// Returns the main reason for a node's status. Even a schedulable node may have a problem to
/// report.
fn why(fleet: &FleetState, node: &Node, is_overdue: bool, now: LogTime) -> String {
    let is_active = node.status() == NodeStatus::Active;
    let remark = || {
        let operation = node.operation().map(|one| format!("operation {}: {}", one.id, one.reason));
        let hold = holds_info(fleet, node, now).into_iter().next();
        let hold = hold.map(|one| format!("held by the {}: {}", one.owner, one.reason));
        let condition = conditions_info(fleet, node, now).into_iter().next().map(|one| {
            let overridden = if one.overridden { "overridden " } else { "" };
            format!("{overridden}{}: {}", one.class, one.message)
        });
        let outage = fleet.is_in_outage(node).then(|| IN_OUTAGE.to_owned());
        let is_unjudged = fleet.stopped_by(node, now).is_some() || is_overdue;
        let unjudged = is_unjudged.then(|| liveness(fleet, node, is_overdue, now));
        let unconfirmed = node.is_unconfirmed().then(|| {
            "its agent has not confirmed the restored snapshot's record, which may lack a fault"
                .to_owned()
        });
        let kept = fleet
            .kept_for(node)
            .map(|job| format!("for {}, which has lost a node", describe_job(job)));
        outage
            .or(kept)
            .or(operation)
            .or(condition)
            .or(hold)
            .or(unjudged)
            .or(unconfirmed)
            .or_else(|| coverage::summary(node))
    };
    is_active.then(remark).flatten().unwrap_or_else(|| {
        match node.reason() {
            "" if is_active => "nothing is wrong with the node",
            "" => "no reason was given",
            reason => reason,
        }
        .to_owned()
    })
}

fn word(name: &str, prefix: &str) -> String {
    name.trim_prefix(prefix).to_lowercase()
}

fn scheduling_state(node: &Node, now: LogTime) -> String {
    let reason = match &*node.scheduling_reason {
        "" => String::new(),
        reason => format!(": {reason}"),
    };
    let more = match node.scheduling_state {
        SchedulingState::Draining(drain) if drain.drained => String::new(),
        SchedulingState::Draining(drain) => drain.deadline.map_or_else(String::new, |deadline| {
            format!(", not drained yet, the {}", super::lines::deadline(deadline, now))
        }),
        SchedulingState::Active | SchedulingState::Cordoned | SchedulingState::Terminated => {
            String::new()
        }
    };
    format!("{}{more}{reason}", node.scheduling_state)
}

fn health(node: &Node) -> String {
    let health = &node.health;
    let is_inconclusive = health.verdict == HealthStatus::Healthy
        && health.latched
        && node.conditions().iter().any(|one| one.is_unknown);
    let mut text = match is_inconclusive {
        true => "inconclusive".to_owned(),
        false => word(health.verdict.as_str_name(), "HEALTH_STATUS_"),
    };
    // If the reason already starts with the health rule's name, the name is not repeated.
    let names_rule =
        !health.rule.is_empty() && health.reason.starts_with(&format!("rule {}", health.rule));
    let cause: &str = if names_rule { &health.reason } else { &health.rule };
    if !cause.is_empty() {
        text += &match health.verdict {
            // A node stays unhealthy until that status is explicitly cleared, even if later health
            // reports are healthy.
            HealthStatus::Healthy => {
                format!(" in its latest report, but marked unhealthy by {cause}")
            }
            _ => format!(" by {cause}"),
        };
    }
    if cause.is_empty() && node.is_lost() {
        text += " until it was lost";
    }
    if !names_rule && !health.reason.is_empty() {
        text += &format!(": {}", health.reason);
    }
    text
}

/// Describes the event that determined a node's health verdict.
fn describe_event(event: &DecidingEvent) -> String {
    let mut text = match event.event_type() {
        HealthEventType::Unknown => "event".to_owned(),
        kind => word(kind.as_str_name(), "HEALTH_EVENT_TYPE_"),
    };
    if event.code > 0 {
        text += &format!(" {}", event.code);
    }
    if event.gpu_index >= 0 {
        text += &format!(" on GPU {}", event.gpu_index);
    }
    if !event.gpu_uuid.is_empty() {
        text += &format!(" ({})", event.gpu_uuid);
    }
    if let Some(at) = event.reported_at {
        text += &format!(", reported {at}");
    }
    if let Some(at) = event.timestamp {
        text += &format!(", at {at} by the node's clock");
    }
    if !event.message.is_empty() {
        text += &format!(": {}", event.message);
    }
    text
}

/// Summarizes the node's retained health events, which rules with time windows evaluate.
fn history(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Finding> {
    let history = fleet.history(node.id.as_str())?;
    let last = history.events().last()?;
    let count = history.events().len();
    let events = counted(count, "health event");
    Some(finding("history", format!("{events} retained, the most recent {}", when(last.at, now))))
}

fn liveness(fleet: &FleetState, node: &Node, is_overdue: bool, now: LogTime) -> String {
    let seen = fleet.last_seen(node.number).map(|seen| when(seen.at, now));
    let seen = seen
        .map_or("no heartbeat recorded".to_owned(), |ago| format!("last recorded heartbeat {ago}"));
    match &node.liveness {
        Liveness::Beating if node.is_gone() => seen,
        Liveness::Beating if fleet.is_in_outage(node) => format!("{IN_OUTAGE}; {seen}"),
        Liveness::Beating if fleet.stopped_by(node, now).is_some() => {
            format!("heartbeat timeout suspended while a circuit breaker is open; {seen}")
        }
        Liveness::Beating if is_overdue => {
            format!("heartbeat overdue, but not marked lost yet; {seen}")
        }
        Liveness::Beating if fleet.last_seen(node.number).is_none() => seen,
        Liveness::Beating => format!("sending heartbeats; {seen}"),
        Liveness::Lost(loss) => format!("lost {}: {}; {seen}", when(loss.at, now), loss.reason),
    }
}

/// Explains why a node is not linked to an instance.
fn why_no_instance(fleet: &FleetState, node: &Node) -> String {
    let providers = fleet.spec().map_or(&[][..], |spec| &spec.providers).iter();
    let has_machine = |name: &&str| {
        let instance = fleet.instance_by_ref(name, node.id.as_str());
        instance.is_some_and(|one| one.may_have_machine())
    };
    let owners: Vec<_> = providers.map(|spec| spec.name.as_str()).filter(has_machine).collect();
    if fleet.external_pool_of(node).is_some() {
        return "none: the node is in an external pool, so another system owns it".to_owned();
    }
    if owners.is_empty() {
        let text = "none: the node is standalone and matches no instance record";
        return match node.pool.as_ref().filter(|pool| fleet.pool_spec(pool.as_str()).is_none()) {
            Some(pool) => format!(
                "{text}; its pool {pool} is not configured, so check the agent's --pool and its \
                 join token"
            ),
            None => text.to_owned(),
        };
    }
    format!(
        "none, although a machine with this id was launched at {}: the agent reports the \
         provider {:?}; start the agent with --provider",
        owners.join(" and "),
        &*node.provider
    )
}

fn instance(fleet: &FleetState, node: &Node) -> Vec<Finding> {
    let Some(id) = &node.instance_id else {
        return vec![finding("instance", why_no_instance(fleet, node))];
    };
    let Some(instance) = fleet.instance(id.as_str()) else { return Vec::new() };
    let text = format!("{id} of pool {}, {}", instance.pool, instance.state);
    let mut findings = vec![finding("instance", text)];
    if let Some(by) = instance.replaced_by.as_ref().filter(|_| instance.is_being_replaced()) {
        let text = match node.operation() {
            Some(operation) if operation.goal != navarch_fleet::Step::Terminate => {
                format!("instance {by} is a substitute while this node is repaired")
            }
            _ if fleet.instance(by.as_str()).is_some_and(|one| one.ready_at.is_some()) => {
                format!("instance {by} was launched to replace this node")
            }
            _ => format!("instance {by} will replace this node once that instance can take work"),
        };
        findings.push(finding("replacement", text));
    }
    findings
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::RegisterNodeRequest,
        fleet::{RecordVerdict, RegisterNode, proposal::Kind},
    };
    use navarch_store::{
        Author,
        testing::{TestGroup, propose},
    };

    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn node_explanation_still_shows_unhealthy_status_after_a_healthy_report() {
        let group = TestGroup::new();
        let (store, _) = group.leading(1);
        let accept = |kind| propose(&store, kind, &Author::caller("agent")).unwrap();
        let request = RegisterNodeRequest { node_id: "n".to_owned(), ..Default::default() };
        accept(Kind::RegisterNode(RegisterNode { request: Some(request), ..Default::default() }));
        for (events, rule) in [(HealthStatus::Unhealthy, "fatal-xid"), (HealthStatus::Healthy, "")]
        {
            accept(Kind::RecordVerdict(RecordVerdict {
                node_id: "n".to_owned(),
                verdict: events.into(),
                events: events.into(),
                rule: rule.to_owned(),
                node_incarnation: 1,
                ..RecordVerdict::default()
            }));
        }
        let now = store.log_time();
        let explained = explain(&store.view().fleet, "n", &Default::default(), now).unwrap();
        let health = explained.findings.iter().find(|one| one.topic == "health").unwrap();
        assert_eq!(health.text, "healthy in its latest report, but marked unhealthy by fatal-xid");
    }
}
