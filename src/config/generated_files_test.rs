//! Tests of configuration files that are generated from templates or contain pasted text.

use crate::parse;

fn file(pools: &str) -> String {
    format!(
        "providers: {{f: {{type: fake}}}}\npools:\n  p: &p {{provider: f, instance_type: t, max_nodes: 20}}\n{pools}"
    )
}

#[test]
fn config_accepts_quoted_numbers_and_durations_in_days() {
    let read = |keys| parse(&file(&format!("  q: {{<<: *p, {keys}}}")), "f").unwrap().fleet;
    assert_eq!(
        read("min_nodes: '12', cooldown: 1d12h, health: {auto_replace: 'true'}"),
        read("min_nodes: 12, cooldown: 36h, health: {auto_replace: true}")
    );
}

#[test]
fn up_to_1000_pools_can_reference_the_same_yaml_anchor() {
    let read = |count| {
        let pools: Vec<_> = (1..count).map(|number| format!("  p{number}: *p\n")).collect();
        parse(&file(&pools.concat()), "f")
    };
    assert_eq!(read(1_000).unwrap().fleet.pools.len(), 1_000);
    assert!(read(1_001).unwrap_err().to_string().contains("1001 pools"));
}

#[test]
fn config_error_shows_the_unicode_code_point_of_an_invisible_character() {
    for (text, code) in [
        ("server:\n  metrics:\u{a0}open\n  require_token: true\n", "U+00A0"),
        ("server:\n\u{a0}\u{a0}metrics: open\n", "U+00A0"),
        ("server:\n  metrics: open\u{200b}\n", "U+200B"),
    ] {
        let error = parse(text, "f").unwrap_err().to_string();
        assert!(error.contains(code), "{error}");
    }
}

#[test]
fn autoscaling_schedule_windows_that_overlap_after_midnight_produce_a_warning() {
    let warnings = |start: u32| {
        let limits = "min_nodes: 1, max_nodes: 2";
        let windows = format!(
            "{{days: [sun], start: 22, end: 6, {limits}}}, {{days: [mon], start: {start}, end: 9, {limits}}}"
        );
        let pool =
            format!("  q: {{<<: *p, autoscaling: {{type: scheduled, schedule: [{windows}]}}}}");
        parse(&file(&pool), "f").unwrap().warnings.concat()
    };
    assert!(warnings(4).contains("overlap this one for 2 h"));
    assert!(!warnings(6).contains("overlap"));
}
