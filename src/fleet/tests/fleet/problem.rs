//! The severities of problems.

#![allow(clippy::disallowed_methods, reason = "a test reads the manual")]

use navarch_analysis::{ProblemKind, Severity};
use navarch_fleet::required_level;
use navarch_proto::fleet::{
    ApplyFleetSpec, FleetSpec, NotificationsSpec, Settings, proposal::Kind,
};

#[test]
fn manual_gives_each_kind_of_problem_the_severity_of_its_alerts() {
    let page = std::fs::read_to_string(navarch_testing::workspace_path("docs/monitoring.md"));
    let page = page.unwrap();
    for kind in ProblemKind::ALL {
        let row = format!("| `{kind}` | {} |", Severity::of_alert(&format!("{kind}/a/b")));
        assert!(page.contains(&row), "docs/monitoring.md has no row that begins with {row}");
    }
}

#[test]
fn webhook_template_with_the_severity_requires_feature_level_4() {
    let level = |template: &str| {
        let webhook = NotificationsSpec { template: template.to_owned(), ..Default::default() };
        let settings = Some(Settings { notifications: Some(webhook), ..Settings::default() });
        let spec = Some(FleetSpec { settings, ..FleetSpec::default() });
        required_level(&Kind::ApplyFleetSpec(ApplyFleetSpec { spec, ..Default::default() }))
    };
    assert_eq!([r#"{"severity": "{{text}}"}"#, r#"["{{ severity }}"]"#].map(level), [1, 4]);
}
