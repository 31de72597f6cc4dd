use navarch_fleet::ProviderName;

use super::*;

fn backoff(kind: FailureKind) -> LaunchHold {
    let provider = ProviderName::new("cloud").unwrap();
    let key = navarch_fleet::BackoffKey {
        provider,
        region: "eu".into(),
        instance_type: "h100-8x".into(),
    };
    LaunchHold::ProviderBackoff {
        offering: Box::new(key.into()),
        error: Some("refused: no capacity".to_owned()),
        kind,
    }
}

fn label(hold: &LaunchHold) -> &'static str {
    hold.label()
}

#[test]
fn only_launches_blocked_by_the_cost_budget_get_the_metric_label_budget() {
    let name = || "a".to_owned();
    let spent = LaunchHold::CostBudgetSpent { pool: name(), dollars: 10.0, is_upper_bound: false };
    assert_eq!(label(&spent), "budget");
    let location = LaunchPlace {
        provider: ProviderName::new("cloud").unwrap(),
        region: "eu".into(),
        zone: "eu-1".into(),
        instance_type: "h100-8x".into(),
    };
    let others = [
        LaunchHold::Paused("an operator paused the pool"),
        LaunchHold::BreakerOpen,
        LaunchHold::AtMaxNodes,
        LaunchHold::RelaunchLimit { pool: name() },
        LaunchHold::Misconfigured(name()),
        LaunchHold::NoLocation(Vec::new()),
        backoff(FailureKind::Invalid),
        LaunchHold::LaunchBackoff(name()),
        LaunchHold::TrialLaunch(location),
        LaunchHold::ObserveMode { provider: name(), count: 1, instance_type: name() },
        LaunchHold::NoZoneOffered {
            provider: name(),
            instance_type: name(),
            regions: vec![name()],
        },
        LaunchHold::ZonesOutsideRegions { provider: name(), regions: vec![name()] },
        LaunchHold::Unconfirmed { provider: name(), error: name(), kind: FailureKind::Unspecified },
    ];
    for hold in others {
        assert_eq!(label(&hold), "other", "{hold}");
    }
}

#[test]
fn metric_label_for_blocked_launches_ranks_capacity_over_quota_over_authorization_errors() {
    let mut holds = Vec::new();
    for (error, expected) in [
        (FailureKind::Refused, "unauthorized"),
        (FailureKind::Quota, "quota"),
        (FailureKind::Capacity, "capacity"),
    ] {
        holds.push(backoff(error));
        assert_eq!(label(&LaunchHold::NoLocation(holds.clone())), expected);
    }
}

#[test]
fn blocked_launch_reasons_stored_by_earlier_releases_map_to_the_same_metric_labels() {
    for line in include_str!("launch_hold_released.txt").lines() {
        let (expected, text) = line.split_once(' ').unwrap();
        assert_eq!(hold_label(text), expected, "{text}");
    }
}
