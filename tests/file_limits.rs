//! Tests that every file that a user names is read with a size limit.

use std::{
    fs::{self, File},
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use crate::architecture::files;

/// Calls that read a file or a line of any length.
const UNLIMITED_READS: [&str; 8] = [
    "fs::read(",
    "read_to_string(",
    "read_to_end(",
    "read_line(",
    "read_until(",
    "from_reader(",
    "from_pem_file(",
    "pem_file_iter(",
];

/// The sources that may make those calls, because they read only files that Navarch, its tests or
/// the kernel wrote, a terminal, or text that they have already read with a limit.
const READ_NO_USER_FILES: [&str; 17] = [
    "cluster/src/directory/identity.rs",
    "cluster/src/formation/plan.rs",
    "cluster/src/levels/hold_file.rs",
    "src/agent/command_history.rs",
    "src/agent/machine/inspector.rs",
    "src/agent/machine_id.rs",
    "src/agent/notice_dates.rs",
    "src/agent/outbox/file.rs",
    "src/agent/secret_files.rs",
    "src/agent/state_dir.rs",
    "src/api/metrics/pool_history.rs",
    "src/cli/confirm.rs",
    "src/cli/dev/inject.rs",
    "src/cli/dev/plan.rs",
    "src/fake_cloud/http/ledger_stream.rs",
    "src/fleet/examples/year.rs",
    "src/sim/scenario/rates.rs",
];

/// Builds a command that runs in `folder`, which is also its configuration home.
fn navarch(folder: &Path, arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
    command.args(arguments.split(' ')).current_dir(folder).env_clear();
    command.env("XDG_CONFIG_HOME", folder).env("HOME", folder);
    command
}

/// Checks that a command fails, and that its error contains every text in `expected`.
fn assert_refused(command: &mut Command, expected: &[&str]) {
    let output = command.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    // A diagnostic may be wrapped, with a bar at the start of each line.
    let words: Vec<_> =
        errors.split_whitespace().filter(|word| !["|", "│"].contains(word)).collect();
    let errors = words.join(" ");
    assert!(matches!(output.status.code(), Some(1 | 2)), "{command:?}: {errors}");
    assert!(expected.iter().all(|text| errors.contains(text)), "{command:?}: {errors}");
}

fn write_sparse_3_gib_file(path: &Path) {
    File::create(path).unwrap().set_len(3 << 30).unwrap();
}

#[test]
fn commands_refuse_a_huge_or_endless_file_and_name_the_file_and_the_limit() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_sparse_3_gib_file(&folder.join("huge"));
    let (config, policy) = ("limit of 4194304 bytes; check", "limit of 65536 bytes; check");
    let (scenario, other) = ("limit of 1048576 bytes; check", "larger than 16 MiB; check");
    let table = [
        ("config validate FILE", config),
        ("config validate policy.yaml", policy),
        ("config validate user-data.yaml", "limit of 49152 bytes; check"),
        ("apply -s 127.0.0.1:1 -f FILE", config),
        ("server --config FILE", config),
        ("dev --data-dir dev --config FILE", config),
        ("snapshot restore none --config FILE", config),
        ("snapshot inspect FILE", "is not a Navarch snapshot"),
        ("policy validate -f FILE", policy),
        ("policy test --event @FILE", "larger than 64 MiB; use fewer events"),
        ("sim run FILE", scenario),
        ("sim validate FILE", scenario),
        ("sim validate scenario.yaml", config),
        ("sim swarm --replay FILE", "larger than 4 MiB; remove"),
        ("topology import FILE -s 127.0.0.1:1", "larger than 256 MiB; import"),
        ("login -s 127.0.0.1:1 --jwt-file FILE", "larger than 64 KiB; check"),
        ("list -s 127.0.0.1:1 --token-file FILE", other),
        ("list -s https://127.0.0.1:1 --ca-file FILE", other),
    ];
    for file in ["huge", "/dev/zero"] {
        let pool = "provider: c, instance_type: h100-8x, region: us-east-1, max_nodes: 1";
        let user_data = format!(
            "providers: {{c: {{type: aws}}}}\npools: {{p: {{{pool}, user_data_file: {file}}}}}"
        );
        for (name, text) in [
            ("policy.yaml", format!("server: {{health_policy: {file}}}")),
            ("user-data.yaml", user_data),
            ("scenario.yaml", format!("name: a\nduration: 1h\nconfig: {file}")),
        ] {
            fs::write(folder.join(name), text).unwrap();
        }
        for (arguments, limit) in table {
            assert_refused(&mut navarch(folder, &arguments.replace("FILE", file)), &[file, limit]);
        }
    }
    let ledger = "fake-cloud --listen 127.0.0.1:0 --ledger huge";
    assert_refused(&mut navarch(folder, ledger), &["huge", "a line is larger than 64 MiB"]);
    let mut from_stdin = navarch(folder, "config validate -");
    assert_refused(from_stdin.stdin(File::open("/dev/zero").unwrap()), &[config]);
    fs::create_dir_all(folder.join("navarch")).unwrap();
    write_sparse_3_gib_file(&folder.join("navarch/context.yaml"));
    assert_refused(&mut navarch(folder, "list -s 127.0.0.1:1"), &["the context file", other]);
}

#[test]
fn scenario_reads_its_configuration_from_a_pipe() {
    let folder = tempfile::tempdir().unwrap();
    let scenario = "name: a\nduration: 1h\nconfig: /dev/stdin\n\
                    assertions: [{name: empty, at: 0s, pool: {name: p, size: 0}}]\n";
    fs::write(folder.path().join("a.yaml"), scenario).unwrap();
    let mut command = navarch(folder.path(), "sim validate a.yaml");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let config = "providers: {c: {type: fake}}\n\
                  pools: {p: {provider: c, instance_type: h100-8x, region: eu, max_nodes: 1}}\n";
    child.stdin.take().unwrap().write_all(config.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn product_code_reads_no_file_of_a_user_without_a_size_limit() {
    let mut problems = Vec::new();
    for (name, text) in files(&["rs"]) {
        let is_product = name.starts_with("src/") || name.starts_with("cluster/src/");
        if !is_product || name.contains("test") || READ_NO_USER_FILES.contains(&name.as_str()) {
            continue;
        }
        let code = text.split("#[cfg(test)]\nmod tests").next().unwrap();
        for (index, line) in code.lines().enumerate() {
            if UNLIMITED_READS.iter().any(|call| line.contains(call)) && !line.contains(".take(") {
                problems.push(format!("{name}:{}: use navarch_host::FileLimit", index + 1));
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
