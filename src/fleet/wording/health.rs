//! Messages about node health, GPU quarantine, circuit breakers and alerts.

use super::macros::texts;
use crate::limits::{MAX_ALERTS, MAX_BREAKERS};

texts! {
    faulty_host_returned(uuid) =>
        "the provider allocated a known faulty host: a machine with the same GPU ({uuid}) was \
         released as faulty within the last 7 days";

    gpu_is_quarantined(uuid) =>
        "GPU {uuid} is quarantined because its previous machine failed within the last 7 days; \
         if the GPU is healthy, run `navarch gpu forgive {uuid}`";

    gpu_is_not_quarantined(uuid) =>
        "GPU {uuid:?} is not quarantined; `navarch gpu list` shows the quarantined GPUs";

    unspecified_alert_step =>
        "the request to update an alert has no new state; specify that the alert is firing, that \
         it is resolved, or that its notification was sent";

    empty_rule =>
        "the rule is empty; specify the health rule or check whose unhealthy verdicts to clear";

    empty_clear_reason =>
        "the reason is empty; specify why the nodes' unhealthy verdicts are being cleared";

    rules_with_verdicts(rules) => "rules with active verdicts: {rules}";

    no_verdict_from_rule(within, rule, known) =>
        "no node{within} has an unhealthy verdict from rule {rule:?}; {known}";

    empty_forgive_reason =>
        "the reason is empty; specify why the GPU is being released from quarantine";

    invalid_health_status(value) => "{value} is not a valid health status; use a value from 0 to 3";

    invalid_health_event_type(kind) =>
        "{kind} is not a valid health event type; use a value from 1 to 9";

    invalid_rule_notice_kind(kind, rule) =>
        "{kind} is not a valid kind of notice for health rule {rule:?}; use 1 (matched in shadow \
         mode) or 2 (failed to evaluate)";

    alert_limit_reached() => "the limit of {MAX_ALERTS} active alerts is reached";

    invalid_breaker_scope(scope) =>
        "{scope} is not a valid breaker scope; use fleet, pool, zone or domain";

    named_fleet_breaker(name) =>
        "the fleet-wide breaker has no name; omit {name:?}, or use the pool, zone or domain scope";

    known_zones_prefix => "zone names have the form provider/region/zone; zones with nodes: ";

    empty_override_reason(key) =>
        "the reason is empty; specify why the breaker of {key} is being changed";

    breaker_limit_reached() =>
        "the limit of {MAX_BREAKERS} breaker records is reached; the record of a closed breaker \
         is deleted after one day";

    breaker_not_overridden(key) =>
        "the breaker of {key} is not overridden; `navarch breaker list` shows the active \
         overrides";

    invalid_breaker_override(force) =>
        "{force} is not a valid breaker override; use open, closed or none";

    invalid_override_duration(seconds, limit) =>
        "a breaker cannot be overridden for {seconds} s; use a duration of more than 0 and at \
         most {limit} s (one week), and renew the override when it expires";
}
