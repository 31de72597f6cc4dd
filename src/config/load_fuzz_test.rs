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
fn fuzz_config_parser_never_panics() {
    let seeds = [
        include_str!("../../deploy/examples/two-pools.yaml"),
        include_str!("../../deploy/examples/replica.yaml"),
        include_str!("../../deploy/examples/reference.yaml"),
        include_str!("../../examples/embedded/fleet.yaml"),
        // This seed's aliases double in size on each line.
        "a: &a [x, x]\nb: &b [*a, *a]\nc: &c [*b, *b]\nd: &d [*c, *c]\npools: *d\n",
    ];
    let target = Target::text("configuration", &WORDS).cases(600);
    seeds.into_iter().fold(target, Target::seed).check(|input| {
        let Ok(text) = str::from_utf8(input) else { return };
        match parse(text, "fleet.yaml") {
            Ok(config) => assert!(diff(&config.fleet, &config.fleet).is_empty()),
            Err(error) => assert!(!error.to_string().is_empty()),
        }
        let _ = parse_fleet(text, "");
    });
}
