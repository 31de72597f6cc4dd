//! Fuzz tests for the configuration parser.

use navarch_fuzz::Target;

use super::{diff, parse, parse_fleet};

/// Dictionary of meaningful keys and values for the fuzzer.
const WORDS: [&str; 30] = [
    "pools:",
    "providers:",
    "server:",
    "cluster:",
    "type: http",
    "type: custom",
    "min_nodes: 1",
    "max_nodes: 4294967296",
    "strategy: predictive",
    "cooldown: 5m",
    "1e9h",
    "-5s",
    "0s",
    "autoscaling:",
    "metrics:",
    "queries:",
    "url:",
    "\"::1\"",
    "&a",
    "*a",
    "<<: *a",
    "!!binary x",
    "? ",
    "- ",
    "  ",
    "|\n",
    ">-\n",
    "{a: b}",
    "[a, b]",
    "${TOKEN}",
];

#[test]
fn fuzz_config_parser_never_panics_and_exports_what_it_accepts() {
    let seeds = [
        include_str!("../../deploy/examples/two-pools.yaml"),
        include_str!("../../deploy/examples/replica.yaml"),
        include_str!("../../deploy/examples/reference.yaml"),
        include_str!("../../examples/embedded/fleet.yaml"),
        // This seed input is a YAML alias bomb, which doubles in size on each line.
        "a: &a [x, x]\nb: &b [*a, *a]\nc: &c [*b, *b]\nd: &d [*c, *c]\npools: *d\n",
    ];
    let target = Target::text("configuration", &WORDS).cases(600);
    seeds.into_iter().fold(target, Target::seed).check(|input| {
        let Ok(text) = str::from_utf8(input) else { return };
        match parse(text, "fleet.yaml") {
            Ok(config) => {
                let again = parse_fleet(&crate::export(&config.fleet).write(), "").unwrap();
                assert_eq!(diff(&config.fleet, &again), [""; 0]);
            }
            Err(error) => assert!(!error.to_string().is_empty()),
        }
        let _ = parse_fleet(text, "");
    });
}

#[test]
fn fuzz_config_file_parses_the_same_whether_loaded_directly_or_from_a_directory() {
    const VALUES: [&str; 10] =
        ["null", "~", "1.10", "yes", "a: b", " #", "\\n x\\n", "\\t", "\\u0085", "'"];
    let seed = "providers: {c: {type: fake}}\npools:\n  a: &a {provider: c, instance_type: \"t\", \
        max_nodes: 3, labels: {k: \"v\", l: 1.10, m: \"w\"}}\n  \"b\" : *a\n";
    parse(seed, "").unwrap();
    let root = tempfile::tempdir().unwrap();
    Target::document("configuration-directory", &VALUES).cases(300).seed(seed).check(|input| {
        std::fs::write(root.path().join("fleet.yaml"), input).unwrap();
        let Ok((merged, path)) = crate::read_source(root.path()) else { return };
        match (parse(&merged, ""), parse(str::from_utf8(input).unwrap(), "")) {
            (Ok(merged), Ok(own)) => assert_eq!(merged.fleet, own.fleet),
            (Err(error), Ok(_)) => panic!("{error}"),
            (Err(error), Err(_)) => drop(crate::directory::in_source_file(&path, &error)),
            (Ok(_), Err(_)) => {}
        }
    });
}

#[test]
fn fuzz_every_valid_maintenance_window_covers_at_least_one_hour_of_the_week() {
    let seed = r#"{days: ["sat", "sun"], start: 2, end: 6, time_zone: "Europe/Berlin"}"#;
    Target::document("window", &["mon", "UTC", "EST"]).cases(300).seed(seed).check(|input| {
        let Ok(window) = crate::parse_window(&String::from_utf8_lossy(input)) else { return };
        let mut week =
            (0..168).filter_map(|hour| crate::LocalTime::at(hour * 3_600_000, &window.time_zone));
        assert!(week.any(|hour| hour.is_in_maintenance(&window)));
    });
}
