//! Released texts about verdicts, GPUs, breakers and alerts. Never edit them.

use crate::{
    limits::{MAX_ALERTS, MAX_BREAKERS},
    wording::macros::texts,
};

texts! {
    faulty_host_returned(uuid) =>
        "the host of GPU {uuid} was given back as faulty within the last 7 days, and was sold \
         again";

    gpu_is_quarantined(uuid) =>
        "GPU {uuid} was given up on with another machine within the last 7 days; if it is well, \
         `navarch gpu forgive {uuid}` lets it back";

    gpu_is_not_quarantined(uuid) =>
        "GPU {uuid:?} is not one that was given up on; `navarch gpu list` shows those that were";

    unspecified_alert_step => "an alert fires, is resolved, or was told";

    empty_rule => "the rule is empty; name the rule or check that decided";

    empty_clear_reason => "the reason is empty; say why the verdicts are to go";

    rules_with_verdicts(rules) => "those that stand are by {}", rules;

    no_verdict_from_rule(within, rule, known) =>
        "no unhealthy verdict{within} stands by rule {:?}; {known}", rule;

    empty_forgive_reason => "the reason is empty; say why the GPU may come back";

    invalid_health_status(value) => "{value} is no health status; give one of 0 to 3";

    invalid_health_event_type(kind) => "{} is no type of health event; give one of 1 to 9", kind;

    invalid_rule_notice_kind(kind, rule) =>
        "{} is no kind of remark on rule {:?}; give 1 or 2", kind, rule;

    alert_limit_reached() => "{MAX_ALERTS} alerts stand, which is the limit";

    invalid_breaker_scope(scope) => "{scope} is no scope of a breaker; give fleet, pool or zone";

    named_fleet_breaker(name) =>
        "the breaker of the whole fleet has no name, and {name:?} was given";

    known_zones_prefix => "a zone is named provider/region/zone; those of nodes: ";

    empty_override_reason(key) => "the reason is empty; say why the breaker of {key} is to change";

    breaker_limit_reached() =>
        "{MAX_BREAKERS} breakers have a record, which is the limit; those that closed go after a \
         day";

    breaker_not_overridden(key) =>
        "the breaker of {key} is automatic already; `navarch breaker list` shows those that are \
         not";

    invalid_breaker_override(force) => "{} is no way to force it", force;

    invalid_override_duration(seconds, limit) =>
        "a breaker cannot be overridden for {} s; give more than 0 and at most {} s (a week), \
         and override it again then", seconds, limit;
}
