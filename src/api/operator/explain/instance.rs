use navarch_analysis::{operation_info, termination_wait};
use navarch_fleet::{FleetState, Instance, InstanceState, LogTime};
use navarch_proto::api::ExplainResponse;
use navarch_provider::set_up::set_up_of;
use tonic::Status;

use super::{
    lines::{finding, when},
    operation::outlook,
};

/// Explains an instance's state and what it is waiting for.
pub(super) fn explain(
    fleet: &FleetState,
    id: &str,
    now: LogTime,
) -> Result<ExplainResponse, Status> {
    let instance = fleet.find_instance(id).ok_or_else(|| {
        Status::not_found(format!(
            "there is no instance {id:?}; `navarch instance list` shows all instances"
        ))
    })?;
    let since = when(instance.state_since, now);
    let summary = format!("{} ({since}): {}", instance.state, instance.status_message);
    let machine = instance.provider_ref.as_ref().map_or_else(
        || format!("no machine id yet; the launch was requested from {}", instance.provider),
        |reference| format!("{reference} at {}", instance.provider),
    );
    let mut location = instance.instance_type.to_string();
    for (label, name) in [("region", &*instance.region), ("zone", &*instance.zone)] {
        if !name.is_empty() {
            location += &format!(", {label} {name:?}");
        }
    }
    let mut findings = vec![
        finding("waits for", waits_for(fleet, instance, now)),
        finding("machine", machine),
        finding("place", location),
        finding("pool", instance.pool.as_str()),
        finding("ordered", when(instance.created_at, now)),
    ];
    let launch_timeout_ms = fleet.settings().launch_timeout_ms;
    if instance.state == InstanceState::Provisioning
        && instance.created_at.plus_ms(launch_timeout_ms) <= now
    {
        let timeout =
            format!("pending for longer than launch_timeout ({} s)", launch_timeout_ms / 1_000);
        findings.push(finding("unanswered", timeout));
    }
    if let Some(node) = fleet.node_of_instance(instance.id.as_str()) {
        findings.push(finding("node", format!("{}, {}", node.id, fleet.node_state(node, false))));
    }
    if let Some(listing) = instance.listing.filter(|_| instance.is_stopped()) {
        let bill = if listing.is_free { ", and does not bill it" } else { "" };
        findings.push(finding("power", format!("the provider lists the machine as stopped{bill}")));
    }
    if let Some(old) = &instance.replaces {
        findings.push(finding("takes the place of", old.as_str()));
    }
    if let Some(new) = &instance.replaced_by {
        findings.push(finding("is replaced by", new.as_str()));
    }
    if let Some(price) = fleet.price_of(instance) {
        let note = if price.is_upper_bound { " (the on-demand price, an upper bound)" } else { "" };
        findings.push(finding("price", format!("{} US dollars per hour{note}", price.per_hour)));
    }
    Ok(ExplainResponse { summary, findings, ..ExplainResponse::default() })
}

fn waits_for(fleet: &FleetState, instance: &Instance, now: LogTime) -> String {
    match instance.state {
        InstanceState::Provisioning | InstanceState::Terminating | InstanceState::Failed
            if instance.may_have_machine()
                && let Some(suspension) =
                    crate::operator::instance::adopt_mode::suspension(fleet) =>
        {
            format!("an operator, because {suspension}")
        }
        InstanceState::Provisioning => {
            let pool = fleet.pool(instance.pool.as_str());
            let held = pool.map_or("", |pool| &*pool.held_reason);
            let because = if held.is_empty() { String::new() } else { format!(" ({held})") };
            let claim = instance.act();
            if claim.may_have_effect() {
                return format!(
                    "host {} to show whether this launch has claimed it{because}",
                    claim.host
                );
            }
            format!(
                "the provider's response; the launch request is retried with the same \
                 idempotency key{because}"
            )
        }
        InstanceState::PendingRegistration if set_up_of(fleet, instance).is_some() => {
            "setup over SSH, and then its agent to register; each step has its own timeout"
                .to_owned()
        }
        InstanceState::PendingRegistration => registration(fleet, instance, now),
        InstanceState::Running => {
            let node = fleet.node_of_instance(instance.id.as_str());
            node.and_then(|node| node.operation()).map_or("nothing".to_owned(), |operation| {
                let info = operation_info(fleet, operation, &mut fleet.gate(now));
                format!("operation {} ({}): {}", info.id, info.cause, outlook(&info))
            })
        }
        InstanceState::Terminating | InstanceState::Failed
            if instance.may_have_machine()
                && let Some(wait) = termination_delay(fleet, instance) =>
        {
            wait
        }
        InstanceState::Terminating => termination_wait(fleet, instance),
        InstanceState::Failed if instance.may_have_machine() => {
            "the provider to terminate the instance's machine".to_owned()
        }
        InstanceState::Failed | InstanceState::Terminated => {
            let retain_ms = fleet.settings().retain_terminated_ms;
            let dropped = instance.state_since.plus_ms(retain_ms);
            format!("nothing; the instance record is deleted {}", when(dropped, now))
        }
    }
}

/// Returns what has to happen before the provider is asked to terminate the machine.
fn termination_delay(fleet: &FleetState, instance: &Instance) -> Option<String> {
    let Instance { id, pool, provider, .. } = instance;
    if fleet.pool_restriction(pool.as_str()).is_some() {
        Some(format!("pool {pool} to enter repair mode, before which nothing is terminated"))
    } else if fleet.is_observed(instance) {
        Some(format!("provider {provider} to leave observe mode, in which nothing is terminated"))
    } else {
        fleet
            .node_of_instance(id.as_str())?
            .delays_termination()
            .then(|| termination_wait(fleet, instance))
    }
}

fn registration(fleet: &FleetState, instance: &Instance, now: LogTime) -> String {
    let timeout_ms = fleet.settings().registration_timeout_ms;
    if let Err(denial) = fleet.gate(now).check_instance(instance, false) {
        return format!("its agent to register; no timeout applies while {}", denial.reason);
    }
    let expiry =
        |at: LogTime| format!("{} {}", if at > now { "expires" } else { "expired" }, when(at, now));
    if let Some(booted) = instance.booted_at {
        let deadline = expiry(booted.plus_ms(timeout_ms));
        return format!("its agent to register; registration_timeout {deadline}");
    }
    let deadline = expiry(instance.state_since.plus_ms(fleet.boot_timeout_ms(instance)));
    format!(
        "its agent to register, within {} s of the provider reporting the machine as running; \
         boot_timeout {deadline}",
        timeout_ms / 1_000
    )
}
