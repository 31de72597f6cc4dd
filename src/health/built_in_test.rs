//! Tests of the built-in health policy.

use std::sync::LazyLock;

use navarch_proto::api::{
    HealthCheckResult, HealthEvent, HealthEventType as Type, HealthStatus,
    HealthWatchSystem as System, ReportHealthRequest,
};

use super::{CHECK_NAME, Policy, Verdict};

const HEALTHY: HealthStatus = HealthStatus::Healthy;
const DEGRADED: HealthStatus = HealthStatus::Degraded;
const UNHEALTHY: HealthStatus = HealthStatus::Unhealthy;

/// XIDs for which NVIDIA's catalog requires a reset, restart or repair, regardless of the message.
const FATAL: [u32; 20] =
    [46, 48, 54, 61, 62, 64, 74, 79, 95, 109, 110, 119, 120, 136, 140, 143, 151, 155, 156, 158];

fn event(kind: Type, system: System, metrics: &[(&str, &str)]) -> HealthEvent {
    HealthEvent {
        event_type: kind.into(),
        system: system.into(),
        metrics: metrics
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        ..HealthEvent::default()
    }
}

fn judge(events: Vec<HealthEvent>) -> Verdict {
    static POLICY: LazyLock<Policy> = LazyLock::new(|| Policy::compile("", 7).expect("compiles"));
    let policy = &*POLICY;
    let report = ReportHealthRequest { events, ..ReportHealthRequest::default() };
    policy.judge(&report).expect("within bounds")
}

#[test]
fn fatal_xids_are_unhealthy_and_other_xids_are_degraded() {
    let policy = Policy::compile("", 0).expect("compiles");
    for xid in 0..=200 {
        let report = ReportHealthRequest {
            events: vec![event(Type::Xid, System::Unknown, &[("xid_code", &xid.to_string())])],
            ..ReportHealthRequest::default()
        };
        let verdict = policy.judge(&report).expect("within bounds");
        let expected = if FATAL.contains(&xid) { UNHEALTHY } else { DEGRADED };
        assert_eq!(verdict.overall, expected, "XID {xid}");
        assert_eq!(verdict.failures, [], "XID {xid}");
    }
}

/// A test case: event type, watched system, metrics, expected status and expected rule.
type Row = (Type, System, &'static [(&'static str, &'static str)], HealthStatus, &'static str);

const ROWS: [Row; 37] = [
    (Type::Pcie, System::Pcie, &[("dcgm_health", "failure")], UNHEALTHY, "dcgm-failure"),
    (Type::Pcie, System::Pcie, &[("dcgm_health", "warning")], DEGRADED, "pcie"),
    (Type::Unknown, System::Unknown, &[("notice", "reclaim")], UNHEALTHY, "cloud-takes-machine"),
    (Type::Xid, System::Unknown, &[], DEGRADED, "other-xid"),
    (Type::Xid, System::Unknown, &[("xid_code", "many")], DEGRADED, "other-xid"),
    (Type::Xid, System::Unknown, &[("xid_code", "79.0")], UNHEALTHY, "fatal-xid"),
    (Type::EccDbe, System::Unknown, &[], UNHEALTHY, "double-bit-ecc"),
    (Type::Memory, System::Mem, &[("ecc_dbe_count", "1")], UNHEALTHY, "double-bit-ecc"),
    (Type::Memory, System::Mem, &[("ecc_dbe_count", "0")], HEALTHY, ""),
    (Type::Memory, System::Mem, &[], HEALTHY, ""),
    (Type::Memory, System::Sm, &[("ecc_dbe_count", "1")], HEALTHY, ""),
    (Type::EccSbe, System::Unknown, &[("ecc_sbe_count", "101")], DEGRADED, "many-single-bit-ecc"),
    (Type::EccSbe, System::Unknown, &[("ecc_sbe_count", "100")], HEALTHY, ""),
    (Type::EccSbe, System::Unknown, &[], HEALTHY, ""),
    (Type::Memory, System::Mem, &[("ecc_sbe_count", "101")], DEGRADED, "many-single-bit-ecc"),
    (Type::Thermal, System::Thermal, &[("temperature", "95")], UNHEALTHY, "critical-temperature"),
    (Type::Thermal, System::Unknown, &[("temperature", "94.9")], DEGRADED, "high-temperature"),
    (Type::Thermal, System::Unknown, &[("temperature", "85")], DEGRADED, "high-temperature"),
    (Type::Thermal, System::Unknown, &[("temperature", "84")], HEALTHY, ""),
    (Type::Thermal, System::Unknown, &[], HEALTHY, ""),
    (Type::Unknown, System::Thermal, &[("temperature", "96")], UNHEALTHY, "critical-temperature"),
    (Type::Nvlink, System::Unknown, &[], DEGRADED, "nvlink"),
    (Type::Unknown, System::Nvlink, &[], DEGRADED, "nvlink"),
    (Type::Pcie, System::Unknown, &[], DEGRADED, "pcie"),
    (Type::Unknown, System::Pcie, &[], DEGRADED, "pcie"),
    (Type::Power, System::Unknown, &[], DEGRADED, "power"),
    (Type::Unknown, System::Power, &[], DEGRADED, "power"),
    (Type::DriverError, System::Driver, &[], HEALTHY, ""),
    (Type::DriverError, System::Driver, &[("gpu_lost", "true")], UNHEALTHY, "driver-lost-gpu"),
    (Type::DriverError, System::Driver, &[("recovery_action", "1")], UNHEALTHY, "gpu-wants-repair"),
    (
        Type::DriverError,
        System::Driver,
        &[("recovery_action", "3")],
        DEGRADED,
        "repair-at-next-reset",
    ),
    (Type::Memory, System::Mem, &[("row_remap_failed", "1")], UNHEALTHY, "gpu-wants-repair"),
    (Type::Memory, System::Mem, &[("row_remap_pending", "1")], DEGRADED, "repair-at-next-reset"),
    (Type::Nvlink, System::Nvswitch, &[("fatal", "true")], UNHEALTHY, "fatal-switch-error"),
    (Type::Nvlink, System::Nvswitch, &[("fatal", "false")], DEGRADED, "nvlink"),
    (Type::Unknown, System::Unknown, &[("temperature", "99")], HEALTHY, ""),
    (Type::Unknown, System::Nvswitch, &[], HEALTHY, ""),
];

#[test]
fn built_in_rules_match_at_their_thresholds() {
    for (kind, system, metrics, expected, rule) in ROWS {
        let verdict = judge(vec![event(kind, system, metrics)]);
        let actual = (verdict.overall, verdict.rule.as_str());
        assert_eq!(actual, (expected, rule), "{kind:?} {system:?} {metrics:?}");
        assert_eq!(verdict.events, expected);
        assert_eq!(verdict.failures, [], "{kind:?} {system:?} {metrics:?}");
    }
}

/// Returns the status that the built-in policy must give. This is a reference implementation in
/// Rust.
fn expected_status(kind: Type, system: System, metrics: &[(&str, &str)]) -> HealthStatus {
    let metric = |wanted: &str| {
        let found = metrics.iter().find(|(name, _)| *name == wanted);
        found.and_then(|(_, value)| value.parse::<f64>().ok())
    };
    if kind == Type::Xid {
        let fatal = metric("xid_code")
            .is_some_and(|xid| FATAL.iter().any(|fatal| f64::from(*fatal) == xid));
        return if fatal { UNHEALTHY } else { DEGRADED };
    }
    let above = |name: &str, limit: f64| metric(name).is_some_and(|value| value > limit);
    let hot = |limit: f64| {
        (kind == Type::Thermal || system == System::Thermal)
            && metric("temperature").is_some_and(|value| value >= limit)
    };
    if kind == Type::EccDbe || (system == System::Mem && above("ecc_dbe_count", 0.0)) {
        return UNHEALTHY;
    }
    // When several rules match an event, the first rule wins.
    if above("ecc_sbe_count", 100.0) {
        return DEGRADED;
    }
    if hot(95.0) {
        return UNHEALTHY;
    }
    let links = [Type::Nvlink, Type::Pcie, Type::Power].contains(&kind)
        || [System::Nvlink, System::Pcie, System::Power].contains(&system);
    if hot(85.0) || links { DEGRADED } else { HEALTHY }
}

/// Covers events that match several rules, which the table of test cases in `ROWS` does not.
#[test]
fn built_in_health_policy_agrees_with_reference_implementation_for_all_event_types() {
    const METRIC_SETS: [&[(&str, &str)]; 16] = [
        &[],
        &[("xid_code", "79")],
        &[("xid_code", "78")],
        &[("xid_code", "-79")],
        &[("ecc_dbe_count", "0")],
        &[("ecc_dbe_count", "1")],
        &[("ecc_sbe_count", "100")],
        &[("ecc_sbe_count", "101")],
        &[("temperature", "84.99")],
        &[("temperature", "85")],
        &[("temperature", "94.99")],
        &[("temperature", "95")],
        &[("temperature", "inf")],
        &[("ecc_dbe_count", "1"), ("ecc_sbe_count", "101"), ("temperature", "95")],
        &[("ecc_sbe_count", "101"), ("temperature", "95")],
        &[("xid_code", "79"), ("temperature", "95"), ("other", "text")],
    ];
    let mut tried = 0;
    for kind in (0..=9).filter_map(|number| Type::try_from(number).ok()) {
        for system in (0..=11).filter_map(|number| System::try_from(number).ok()) {
            for metrics in METRIC_SETS {
                let verdict = judge(vec![event(kind, system, metrics)]);
                let expected = expected_status(kind, system, metrics);
                assert_eq!(verdict.overall, expected, "{kind:?} {system:?} {metrics:?}");
                assert_eq!(verdict.failures, [], "{kind:?} {system:?} {metrics:?}");
                tried += 1;
            }
        }
    }
    assert_eq!(tried, 10 * 12 * 16);
}

#[test]
fn health_events_with_unknown_type_or_system_enum_values_are_rated_healthy() {
    let future = HealthEvent { event_type: 99, system: -5, ..HealthEvent::default() };
    let verdict = judge(vec![future]);
    assert_eq!((verdict.overall, verdict.failures), (HEALTHY, vec![]));
}

#[test]
fn most_severe_event_determines_the_node_health_status() {
    let mut fatal = event(Type::Xid, System::Unknown, &[("xid_code", "79")]);
    fatal.gpu_index = 3;
    fatal.message = "fallen off\nthe bus".to_owned();
    fatal.timestamp = Some(prost_types::Timestamp { seconds: 1_700_000_000, nanos: 5 });
    let mild = event(Type::Pcie, System::Pcie, &[]);
    let verdict = judge(vec![mild.clone(), fatal, mild]);
    assert_eq!(verdict.overall, UNHEALTHY);
    assert_eq!(verdict.checks, HealthStatus::Unknown);
    assert_eq!(verdict.rule, "fatal-xid");
    assert_eq!(verdict.reason, "rule fatal-xid, GPU 3, xid: fallen off the bus");
    assert_eq!(verdict.policy_revision, 7);
    let result = verdict.policy_result.expect("a result");
    assert_eq!(result.check_name, CHECK_NAME);
    assert_eq!(result.status(), UNHEALTHY);
    assert_eq!(result.details["rule"], "fatal-xid");
    assert_eq!(result.timestamp.expect("a time").seconds, 1_700_000_000);
}

#[test]
fn node_health_status_is_the_worst_of_health_check_results_and_events() {
    let check = |name: &str, status: HealthStatus| HealthCheckResult {
        check_name: name.to_owned(),
        status: status.into(),
        message: format!("{name} message"),
        ..HealthCheckResult::default()
    };
    let policy = Policy::compile("", 0).expect("compiles");
    let pcie = || vec![event(Type::Pcie, System::Pcie, &[])];
    for (results, events, overall, rule, reason) in [
        (vec![], vec![], HealthStatus::Unknown, "", ""),
        (vec![check("nvml", HEALTHY)], vec![], HEALTHY, "", ""),
        (
            vec![check("nvml", HEALTHY), check("xid", DEGRADED)],
            vec![],
            DEGRADED,
            "xid",
            "xid message",
        ),
        (vec![check("nvml", UNHEALTHY)], pcie(), UNHEALTHY, "nvml", "nvml message"),
        (vec![check("nvml", DEGRADED)], pcie(), DEGRADED, "pcie", "rule pcie, GPU 0, pcie"),
        (
            vec![check("nvml", HealthStatus::Unknown)],
            pcie(),
            DEGRADED,
            "pcie",
            "rule pcie, GPU 0, pcie",
        ),
    ] {
        let report = ReportHealthRequest { results, events, ..ReportHealthRequest::default() };
        let verdict = policy.judge(&report).expect("within bounds");
        let actual = (verdict.overall, verdict.rule.as_str(), verdict.reason.as_str());
        assert_eq!(actual, (overall, rule, reason), "{report:?}");
        assert_eq!(verdict.policy_result.is_some(), !report.events.is_empty());
    }
}
