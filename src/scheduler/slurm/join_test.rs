//! Tests of the drain reason with which machines join Slurm.

use std::{fs, process::Command};

use serde_json::json;

use super::node::Node;

const GUIDE: &str = include_str!("../../../docs/slurm.md");
const OPTIONS_FILE: &str = "/etc/default/slurmd";
/// Stand-ins for systemd and slurmd, which prints one argument on each line. Like Slurm's
/// `slurmd.service`, `systemctl` reads the options file and splits `$SLURMD_OPTIONS`. Both steps
/// remove quotes as a shell does (systemd.exec(5), systemd.service(5)).
const MACHINE: &str = r#"
NAVARCH_NODE_ID=i-1
slurmd() { printf '%s\n' "$@"; }
systemctl() { [ "$1" != restart ] || { . ./options && eval "slurmd $SLURMD_OPTIONS"; }; }
"#;

/// Runs a join script, and returns the arguments that slurmd receives.
fn slurmd_arguments(script: &str) -> Vec<String> {
    assert!(script.contains(OPTIONS_FILE), "{script}");
    let folder = tempfile::tempdir().unwrap();
    let script = format!("{MACHINE}{}", script.replace(OPTIONS_FILE, "options"));
    fs::write(folder.path().join("join.sh"), script).unwrap();
    let mut shell = Command::new("sh");
    let output = shell.args(["-eu", "join.sh"]).current_dir(folder.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

/// Returns the reason that Slurm stores for a `--conf` argument.
fn stored_reason(conf: &str) -> &str {
    let value = conf.split_once("Reason=").unwrap().1;
    let quoted = value.strip_prefix('"').and_then(|rest| rest.split_once('"'));
    quoted.or(value.split_once(' ')).map_or(value, |(reason, _)| reason)
}

fn drained(reason: &str) -> Node {
    let node = json!({ "name": "n1", "state": ["IDLE", "DRAIN"], "reason": reason });
    serde_json::from_value(node).unwrap()
}

#[track_caller]
fn assert_is_joining(reason: &str) {
    assert!(drained(reason).is_ours(), "{reason}");
    let node = drained(reason).describe(&[]);
    let cordons = (node.cordoned_by_us.as_deref(), node.cordoned_by_others.as_deref());
    assert_eq!(cordons, (Some("joining"), None), "{reason}");
}

#[test]
fn join_command_of_the_slurm_guide_drains_the_node_with_navarchs_reason() {
    let mut blocks = GUIDE.split("```").filter_map(|block| block.strip_prefix("sh\n"));
    let arguments = slurmd_arguments(blocks.find(|one| one.contains("SLURMD_OPTIONS")).unwrap());
    let conf = r#"Gres=gpu:h100:8 Feature=training State=DRAIN Reason="navarch: joining""#;
    assert_eq!(arguments, ["-Z", "--instance-id=i-1", "--conf", conf]);
    assert_is_joining(stored_reason(&arguments[3]));
}

#[test]
fn join_reason_that_a_shell_has_stripped_of_its_quotes_is_still_navarchs() {
    let script = r#"
echo "SLURMD_OPTIONS=\"--conf 'State=DRAIN Reason="navarch: joining"'\"" >/etc/default/slurmd
systemctl restart slurmd
"#;
    let arguments = slurmd_arguments(script);
    assert_eq!(stored_reason(&arguments[1]), "navarch:");
    assert_is_joining(stored_reason(&arguments[1]));
}

#[test]
fn join_reason_with_damaged_quoting_is_navarchs() {
    for reason in [
        "navarch:",
        "navarch:joining",
        "'navarch:",
        "\"navarch:",
        "\\\"navarch:",
        "navarch:\\",
        "\"navarch: joining\"",
        "'navarch: joining'",
        "navarch: : Not responding",
        "'navarch: : Low CPUs, Low RealMemory",
    ] {
        assert_is_joining(reason);
    }
}

#[test]
fn administrators_reason_that_mentions_navarch_is_not_navarchs() {
    for reason in [
        "navarch",
        "joining",
        "Navarch:",
        "navarch:broken",
        "navarch:joining fails",
        "navarch-agent: upgrade",
        "'navarch: keep this drained'",
        "'navarch: : keep this drained",
        "ask navarch: joining",
    ] {
        assert!(!drained(reason).is_ours(), "{reason}");
        assert_eq!(drained(reason).describe(&[]).cordoned_by_others.as_deref(), Some(reason));
    }
}
