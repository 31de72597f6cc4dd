use clap::error::ErrorKind;

use super::*;

fn parse(line: &str) -> Result<Arguments, clap::Error> {
    Arguments::try_parse_from(line.split_whitespace())
}

#[test]
fn clap_definition_is_consistent() {
    Arguments::command().debug_assert();
}

/// Command lines that must parse, including all of those that the CLI's specification lists.
const VALID_LINES: &[&str] = &[
    "navarch server --config FILE --data-dir DIR --bootstrap",
    "navarch dev",
    "navarch dev --config FILE --replicas 3 --port 50051 --data-dir DIR --exit-after 10s --restart-after 0",
    "navarch dev --nodes 16",
    "navarch agent --server A,B,C --node-id ID --pool P --provider X --fake-gpus 8",
    "navarch -s A agent --node-id ID --sys-dir DIR --check a=/bin/true",
    "navarch agent check --sys-dir DIR --expect ports=8 -o json",
    "navarch versions --pool P",
    "navarch node reset-secret ID --reason because",
    "navarch topology --pool P",
    "navarch topology export --format slurm-block --pool P --block-sizes 16,32",
    "navarch breaker reset domain nvlink:NAME --reason because",
    "navarch fake-cloud --listen 127.0.0.1:0 --ledger FILE --agents-to A,B,C",
    "navarch -s A,B list --provider P --region R --status active --pool P --label k=v --label a=b",
    "navarch list --status UNHEALTHY -o wide",
    "navarch get ID -o json",
    "navarch get pool NAME",
    "navarch node list --pool P",
    "navarch node get ID",
    "navarch node drain ID --wait",
    "navarch node delete ID",
    "navarch cordon ID --reason because",
    "navarch cordon ID ID --for 4h",
    "navarch operation list --pool P --node ID --all",
    "navarch operation cancel op-1 --reason because",
    "navarch drain --pool P -l rack=7",
    "navarch rollout start --pool P --action replace --max-unavailable 2 --max-surge 1 --yes",
    "navarch rollout start -l a=b --action run:x --then reboot --max-unavailable 10% --dry-run",
    "navarch uncordon ID",
    "navarch uncordon --clear-faults --rule NAME --pool P --reason because",
    "navarch breaker list",
    "navarch breaker override fleet --open --for 1h --reason because",
    "navarch breaker override zone PROVIDER/REGION/ZONE --for 1h --reason because",
    "navarch breaker reset pool NAME --reason because",
    "navarch drain ID --wait --deadline 1h --reason because",
    "navarch node forget ID",
    "navarch command send NODE run-diagnostic k=v a=b --wait",
    "navarch command list NODE",
    "navarch instance list --pool P --state pending-registration --provider P --region R",
    "navarch instance get ID",
    "navarch instance terminate ID --deadline 1h --reason because",
    "navarch instance terminate ID --force",
    "navarch pool list",
    "navarch pool get NAME",
    "navarch pool scale NAME --nodes 3 --hold 1h",
    "navarch pool scale NAME --nodes 3 --dry-run --reason because",
    "navarch pool report NAME --pending-jobs 3 --queue-depth 7 --utilization 55.5 --ttl 5m",
    "navarch apply -f FILE --dry-run",
    "navarch apply FILE",
    "navarch config validate FILE",
    "navarch config validate -f FILE",
    "navarch config example",
    "navarch config example reference",
    "navarch policy validate -f FILE",
    "navarch policy validate",
    "navarch policy test -f FILE --event {} --event @FILE -o json",
    "navarch policy test",
    "navarch events --follow --since 3 --subject node/n-1",
    "navarch events --since 1h30m",
    "navarch events --since 2026-12-18T17:00:00Z",
    "navarch status --watch",
    "navarch replica list",
    "navarch replica add r4 10.0.0.4:50052 --voter",
    "navarch replica remove r4",
    "navarch replica promote 4",
    "navarch replica transfer-leader",
    "navarch snapshot save FILE --force --stale",
    "navarch snapshot inspect FILE -o json",
    "navarch snapshot restore FILE --config FILE --data-dir DIR --force --yes-take-over",
    "navarch snapshot end-adoption --dry-run",
    "navarch snapshot resume --yes",
    "navarch snapshot end-adoption --yes --force",
    "navarch gpu list -o wide",
    "navarch gpu forgive GPU-1 --reason repaired",
    "navarch gpu release GPU-1 --reason repaired",
    "navarch apply -f FILE --force --dry-run",
    "navarch bench writes --clients 64 --duration 10s -o json",
    "navarch bench heartbeats --nodes 130000 --interval 10s --duration 60s",
    "navarch bench commands --nodes 100 --rate 10 --duration 10s",
    "navarch bench reports --rate 2000 --events 4 --duration 10s",
    "navarch bench policy -f FILE --duration 1s",
    "navarch bench reads --clients 64 --consistency stale",
    "navarch sim run FILE FILE --report DIR --seed 7 -o json",
    "navarch sim run FILE --live --server A,B --longest 1h --force --cloud-host H --data-dir D",
    "navarch sim run FILE --sweep-spares 0,8,16",
    "navarch sim list",
    "navarch sim show basic-fleet",
    "navarch sim validate FILE",
    "navarch tls init DIR --hosts a.example,10.0.0.2",
    "navarch --context home list",
    "navarch context list",
    "navarch context use home",
    "navarch version --insecure --timeout 5s --ca-file ca.pem",
    "navarch completion bash",
    "navarch man-pages DIR",
];

#[test]
fn valid_command_lines_parse() {
    for line in VALID_LINES {
        if let Err(error) = parse(line) {
            panic!("{line}\n{error}");
        }
    }
}

#[test]
fn invalid_command_lines_are_usage_errors_with_exit_code_2() {
    let table = [
        ("navarch", ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand),
        ("navarch lst", ErrorKind::InvalidSubcommand),
        ("navarch list --status busy", ErrorKind::InvalidValue),
        ("navarch list --label =novalue", ErrorKind::ValueValidation),
        ("navarch list --timeout 5", ErrorKind::ValueValidation),
        ("navarch list --timeout 0s", ErrorKind::ValueValidation),
        ("navarch list -o xml", ErrorKind::InvalidValue),
        ("navarch get", ErrorKind::MissingRequiredArgument),
        ("navarch server", ErrorKind::MissingRequiredArgument),
        ("navarch agent", ErrorKind::MissingRequiredArgument),
        ("navarch pool scale training", ErrorKind::MissingRequiredArgument),
        ("navarch pool scale training --nodes -1", ErrorKind::UnknownArgument),
        ("navarch pool report training", ErrorKind::MissingRequiredArgument),
        ("navarch pool report training --queue-depth 1 --ttl 0", ErrorKind::ValueValidation),
        ("navarch bench writes --clients 0", ErrorKind::ValueValidation),
        ("navarch sim run FILE --force", ErrorKind::MissingRequiredArgument),
        ("navarch dev --config FILE --nodes 3", ErrorKind::ArgumentConflict),
        ("navarch gpu forgive GPU-1", ErrorKind::MissingRequiredArgument),
        ("navarch command send n-1 reboot", ErrorKind::InvalidValue),
    ];
    for (line, kind) in table {
        let error = parse(line).unwrap_err();
        assert_eq!((error.kind(), error.exit_code()), (kind, 2), "{line}");
    }
}

#[test]
fn every_visible_command_is_in_exactly_one_help_group() {
    let mut root = definition();
    root.build();
    let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
    let mut visible: Vec<_> = visible.map(clap::Command::get_name).collect();
    let mut grouped = help::GROUPS.map(|(_, names)| names).concat();
    visible.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(grouped, visible);
}
