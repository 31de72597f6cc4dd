//! Tests of SSH setup commands. One real sshd serves as every new machine.

use std::{
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use navarch_chaos::{
    Host,
    proc::{FleetFile, Group, GroupOptions, Process, free_ports},
    until,
};
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::group::{LIMIT, Turn, group, skip, workloads::cli_output};

/// Possible paths of sshd: installed on the system, or unpacked by `tests/peers/install.sh`.
const PROGRAMS: [&str; 2] = ["/usr/sbin/sshd", "target/peers/openssh/usr/sbin/sshd"];

/// A loopback sshd with generated keys, and a fake cloud whose machines all point to it.
struct Machines {
    folder: TempDir,
    user: String,
    cloud: String,
    sshd: Process,
    _cloud: Process,
}

impl Machines {
    /// Starts the sshd and the fake cloud. The error explains why sshd is unavailable.
    fn start() -> Result<Self, String> {
        let program = PROGRAMS.iter().find(|path| Path::new(path).exists());
        let program = program.ok_or("no sshd; tests/peers/install.sh installs it")?;
        let program = fs::canonicalize(program).map_err(|error| error.to_string())?;
        let folder = tempfile::tempdir().unwrap();
        for name in ["host", "key", "other"] {
            let path = folder.path().join(name);
            let mut keygen = Command::new("ssh-keygen");
            keygen.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(path);
            let made = keygen.status().map_err(|error| format!("no ssh-keygen: {error}"))?;
            assert!(made.success());
        }
        let ports = free_ports(2).unwrap();
        let config = folder.path().join("sshd_config");
        fs::write(&config, sshd_config(folder.path(), ports[0])).unwrap();
        // An sshd that `tests/peers/install.sh` unpacked needs the libraries in its own directory
        // tree.
        let libraries = program.parent().and_then(Path::parent).unwrap();
        let libraries = libraries.join("lib").join(format!("{}-linux-gnu", std::env::consts::ARCH));
        let variable = format!("LD_LIBRARY_PATH={}", libraries.display());
        let config = config.display().to_string();
        let sshd = [&variable, &program.display().to_string(), "-f", &config].map(str::to_owned);
        let checked = Command::new("/usr/bin/env").args(&sshd).arg("-t").output().unwrap();
        if !checked.status.success() {
            let cli_output = String::from_utf8_lossy(&checked.stderr).trim().to_owned();
            return Err(format!("sshd cannot start here: {cli_output}"));
        }
        let log = |name: &str| folder.path().join(name);
        let arguments = sshd.into_iter().chain(["-D".to_owned(), "-e".to_owned()]).collect();
        let mut sshd = Process::new("sshd", Path::new("/usr/bin/env"), arguments, log("sshd.log"));
        sshd.start().unwrap();
        let cloud = format!("127.0.0.1:{}", ports[1]);
        let (ledger, ssh) =
            (log("ledger").display().to_string(), format!("127.0.0.1:{}", ports[0]));
        let arguments = ["fake-cloud", "--listen", &cloud, "--ledger", &ledger, "--ssh", &ssh];
        let arguments = arguments.iter().chain(&["--boot-delay", "200ms"]);
        let arguments = arguments.map(|one| (*one).to_owned()).collect();
        let program = Path::new(env!("CARGO_BIN_EXE_navarch"));
        let mut process = Process::new("fake cloud", program, arguments, log("cloud.log"));
        process.start().unwrap();
        let user = Command::new("id").arg("-un").output().unwrap().stdout;
        let user = String::from_utf8(user).unwrap().trim().to_owned();
        Ok(Self { folder, user, cloud, sshd, _cloud: process })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns the lines that the setup commands wrote, sorted.
    fn written(&self) -> Vec<String> {
        let text = fs::read_to_string(self.path("written")).unwrap_or_default();
        let mut lines: Vec<_> = text.lines().map(str::to_owned).collect();
        lines.sort();
        lines
    }

    /// Returns the number of successful SSH logins.
    fn sessions(&self) -> usize {
        let log = fs::read_to_string(self.sshd.log()).unwrap();
        log.matches("Accepted publickey").count()
    }

    /// Starts a group with `pools`, replacing `{dir}` with the test directory and `{navarch}` with
    /// the binary's path.
    async fn group(&self, host: &Host, pools: &str) -> Group {
        let Self { user, cloud, .. } = self;
        let pools = pools
            .replace("{dir}", &self.folder.path().display().to_string())
            .replace("{navarch}", env!("CARGO_BIN_EXE_navarch"));
        let sections = format!(
            "defaults: {{ssh_user: {user}, ssh_private_key_path: {}}}\nproviders:\n  cloud: {{type: http, url: 'http://{cloud}'}}\n{pools}",
            self.path("key").display()
        );
        let server = ["heartbeat_interval: 1s", "heartbeat_timeout: 30s"].map(str::to_owned).into();
        let options = GroupOptions { fleet: FleetFile { server, sections }, ..group() };
        Group::start(host, options).await.unwrap()
    }
}

impl Drop for Machines {
    /// Terminates the agents that setup commands started in the background.
    fn drop(&mut self) {
        for entry in fs::read_dir(self.folder.path()).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.extension().is_some_and(|extension| extension == "pid")
                && let Ok(text) = fs::read_to_string(&path)
                && let Some(id) = text.trim().parse().ok().and_then(Pid::from_raw)
            {
                let _: Result<(), io::Error> = kill_process(id, Signal::TERM).map_err(Into::into);
            }
        }
    }
}

/// Returns the sshd configuration. It sets `HOME` to the test directory, so that setup markers are
/// written there.
fn sshd_config(folder: &Path, port: u16) -> String {
    fs::copy(folder.join("key.pub"), folder.join("authorized_keys")).unwrap();
    let folder = folder.display();
    format!(
        "Port {port}\nListenAddress 127.0.0.1\nHostKey {folder}/host\nAuthorizedKeysFile {folder}/authorized_keys\n\
         SetEnv HOME={folder}\nPidFile none\nStrictModes no\nUsePAM no\nPasswordAuthentication no\n\
         KbdInteractiveAuthentication no\nPermitRootLogin prohibit-password\n"
    )
}

/// A pool whose second setup command waits for a file and whose third starts a background agent.
const POOL: &str = r#"
pools:
  a:
    provider: cloud
    instance_type: h100-8x
    min_nodes: 2
    max_nodes: 2
    setup_commands:
      - echo one {{.NodeID}} >>{dir}/written
      - |
        echo two {{.NodeID}} >>{dir}/written
        while ! [ -e {dir}/go ]; do sleep 0.1; done
      - |
        timeout 300 {navarch} agent --server {{.ControlPlane}} --node-id {{.NodeID}} --pool {{.Pool}} \
          --provider {{.Provider}} --fake-gpus 1 --state-dir {dir}/state-{{.NodeID}} &
        echo $! >{dir}/{{.NodeID}}.pid
"#;

#[tokio::test]
async fn new_leader_resumes_ssh_setup_without_repeating_commands() {
    let turn = Turn::take().await;
    let machines = match Machines::start() {
        Ok(machines) => machines,
        Err(reason) => return skip(&reason),
    };
    let mut group = machines.group(&turn.host, POOL).await;
    until(&turn.host, "both machines to be at their second command", LIMIT, || async {
        let written = machines.written();
        if written.len() == 4 { Ok(()) } else { Err(format!("{written:?}")) }
    })
    .await
    .unwrap();
    let addresses = group.addresses().join(",");
    let instances = cli_output(&addresses, "instance list -o name").await;
    let instance = instances
        .split_whitespace()
        .find_map(|word| word.rsplit('/').next().filter(|id| id.starts_with("i-")));
    let shown = cli_output(&addresses, &format!("explain instance {}", instance.unwrap())).await;
    assert!(shown.contains("setup over SSH"), "{shown}");
    let leader = group.leader(LIMIT).await.unwrap();
    group.kill(leader).await.unwrap();
    group.leader(LIMIT).await.unwrap();
    until(&turn.host, "the next leader to wait for both commands", LIMIT, || async {
        match machines.sessions() {
            sessions if sessions >= 8 => Ok(()),
            sessions => Err(format!("{sessions} sessions")),
        }
    })
    .await
    .unwrap();
    fs::write(machines.path("go"), "").unwrap();
    until(&turn.host, "both agents", LIMIT, || async {
        let shown = cli_output(&addresses, "pool list").await;
        let nodes = cli_output(&addresses, "list -o name").await;
        if nodes.lines().count() == 2 { Ok(()) } else { Err(format!("{shown}{nodes}")) }
    })
    .await
    .unwrap();
    let written = machines.written();
    let of = |word: &str| written.iter().filter(|line| line.starts_with(word)).count();
    assert_eq!((written.len(), of("one "), of("two ")), (4, 2, 2), "{written:?}");
    let pinned = fs::read_dir(group.data_dir(leader).join("ssh")).unwrap().count();
    assert!(pinned <= 2, "there must be at most one host key file per machine");
}

/// Pools whose SSH setup fails, each for a different reason.
const FAILING_POOLS: &str = r#"
pools:
  fails: &pool
    provider: cloud
    instance_type: h100-8x
    min_nodes: 1
    max_nodes: 1
    setup_commands: ["true", "echo no package; cat {dir}/key; exit 3"]
  late: {<<: *pool, setup_commands: ["echo begun; sleep 60"], command_timeout: 1s}
  refused: {<<: *pool, ssh_private_key_path: "{dir}/other", ssh_timeout: 2s}
  keyless: {<<: *pool, ssh_private_key_path: "{dir}/none"}
  open: {<<: *pool, ssh_private_key_path: "{dir}/open"}
"#;

#[tokio::test]
async fn ssh_setup_failures_are_explained_without_leaking_the_private_key() {
    let turn = Turn::take().await;
    let machines = match Machines::start() {
        Ok(machines) => machines,
        Err(reason) => return skip(&reason),
    };
    fs::copy(machines.path("key"), machines.path("open")).unwrap();
    fs::set_permissions(machines.path("open"), Permissions::from_mode(0o644)).unwrap();
    let group = machines.group(&turn.host, FAILING_POOLS).await;
    let addresses = group.addresses().join(",");
    for (pool, reason) in [
        (
            "late",
            "set-up command 1 of 1 (echo) ran longer than 1 s (command_timeout) and was killed: begun",
        ),
        ("refused", "could not connect to the machine over SSH within 2 s (ssh_timeout): "),
        ("refused", "refuses the key "),
        ("keyless", "none does not exist; every replica needs a copy of the key"),
        ("open", "open has mode 0644, and ssh refuses a key that others may read; `chmod 600 "),
        (
            "fails",
            "set-up command 2 of 2 (echo) ended with exit status 3, 3 times: no package; ***",
        ),
    ] {
        until(&turn.host, "the reason", LIMIT, || async {
            let shown = cli_output(&addresses, &format!("explain pool {pool}")).await;
            let shown = shown.split_whitespace().collect::<Vec<_>>().join(" ");
            if shown.contains(reason) { Ok(()) } else { Err(shown) }
        })
        .await
        .unwrap();
    }
    let launched = cli_output(&addresses, "instance list").await;
    assert!(!launched.contains("keyless") && !launched.contains("open"), "{launched}");
    let events = cli_output(&addresses, "events").await;
    assert!(events.contains("ended with exit status 3"), "{events}");
    let secret = fs::read_to_string(machines.path("key")).unwrap();
    let secret = secret.lines().nth(1).unwrap();
    for index in 0..group.len() {
        assert!(!fs::read_to_string(group.log(index)).unwrap().contains(secret));
    }
    assert!(!events.contains(secret));
}

/// A pool whose first setup command waits for a file.
const PINNED: &str = r#"
pools:
  a:
    provider: cloud
    instance_type: h100-8x
    min_nodes: 1
    max_nodes: 1
    ssh_timeout: 2s
    setup_commands: ["echo one >>{dir}/written; while ! [ -e {dir}/go ]; do sleep 0.1; done", "true"]
"#;

/// Setup commands can contain secrets, which must not reach a different host at the same address.
#[tokio::test]
async fn ssh_setup_stops_when_the_host_key_changes() {
    let turn = Turn::take().await;
    let mut machines = match Machines::start() {
        Ok(machines) => machines,
        Err(reason) => return skip(&reason),
    };
    let group = machines.group(&turn.host, PINNED).await;
    until(&turn.host, "the first command", LIMIT, || async {
        if machines.written().is_empty() { Err("it has not begun".to_owned()) } else { Ok(()) }
    })
    .await
    .unwrap();
    // Killing the listening sshd leaves the open session running.
    machines.sshd.kill().await.unwrap();
    fs::copy(machines.path("other"), machines.path("host")).unwrap();
    machines.sshd.start().unwrap();
    fs::write(machines.path("go"), "").unwrap();
    let addresses = group.addresses().join(",");
    until(&turn.host, "the reason", LIMIT, || async {
        let shown = cli_output(&addresses, "explain pool a").await;
        let words = "presented a different host key than before";
        if shown.contains(words) { Ok(()) } else { Err(shown) }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn pool_with_setup_commands_launches_nothing_if_ssh_is_missing() {
    let turn = Turn::take().await;
    let sections = "
providers:
  cloud: {type: http, url: 'http://{cloud}'}
pools:
  a: {provider: cloud, instance_type: h100-8x, min_nodes: 1, max_nodes: 1, setup_commands: [ls], ssh_private_key_path: key}
";
    let fleet = FleetFile { sections: sections.to_owned(), ..FleetFile::quiet() };
    let environment = vec![("PATH".to_owned(), "/nowhere".to_owned())];
    let options = GroupOptions { fleet, environment, cloud: Some(Vec::new()), ..group() };
    let group = Group::start(&turn.host, options).await.unwrap();
    let addresses = group.addresses().join(",");
    until(&turn.host, "the reason", LIMIT, || async {
        let shown = cli_output(&addresses, "explain pool a").await;
        let words = "there is no program `ssh` in the replica's PATH; install OpenSSH's client";
        if shown.contains(words) { Ok(()) } else { Err(shown) }
    })
    .await
    .unwrap();
    let launched = cli_output(&addresses, "instance list -o name").await;
    assert!(!launched.contains("i-"), "{launched}");
}
