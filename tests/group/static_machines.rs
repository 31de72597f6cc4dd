//! Tests of the static (SSH) and Docker providers, with real agents.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
};

use navarch_chaos::{
    proc::{FleetFile, Group, GroupOptions},
    until,
};

use crate::group::{
    LIMIT, Turn, clouds::join_key, group, pools::running, skip, workloads::cli_output,
};

const SSHD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/target/peers/bin/sshd");
const IMAGE: &str = "navarch-test:agent";

fn run(program: &str, arguments: &[&str]) -> Output {
    let ended = Command::new(program).args(arguments).output().unwrap();
    assert!(ended.status.success(), "{program}: {}", String::from_utf8_lossy(&ended.stderr));
    ended
}

/// A simulated host: an sshd with its own directory for the files that mark the host as allocated.
struct HostMachine {
    port: u16,
    folder: PathBuf,
    sshd: Child,
}

impl HostMachine {
    fn start(folder: PathBuf, authorized: &Path) -> Self {
        fs::create_dir(&folder).unwrap();
        let port = navarch_testing::free_port();
        let path = |name: &str| folder.join(name).display().to_string();
        run("ssh-keygen", &["-q", "-t", "ed25519", "-N", "", "-f", &path("host_key")]);
        let config = format!(
            "ListenAddress 127.0.0.1:{port}\nHostKey {}\nAuthorizedKeysFile {}\nPidFile none\nStrictModes no\nUsePAM no\n\
             PermitRootLogin prohibit-password\nSetEnv NAVARCH_CLAIMS={}\n",
            path("host_key"),
            authorized.display(),
            path("claims")
        );
        fs::write(path("config"), config).unwrap();
        let log = fs::File::create(path("log")).unwrap();
        let mut sshd = Command::new(SSHD);
        sshd.args(["-D", "-e", "-f", &path("config")]).stdin(Stdio::null()).stderr(log);
        Self { port, sshd: sshd.spawn().unwrap(), folder }
    }

    fn is_claimed(&self) -> bool {
        self.folder.join("claims/claim").exists()
    }
}

impl Drop for HostMachine {
    fn drop(&mut self) {
        let _ = self.sshd.kill();
        let _ = self.sshd.wait();
    }
}

async fn start(turn: &Turn, key: &str, (provider, pool): (&str, &str)) -> Group {
    let server = ["heartbeat_interval: 1s", "autoscale_interval: 1s"].map(str::to_owned).to_vec();
    // The first line is indented because it continues the `cluster` section.
    let sections = format!(
        "  join_key: {key}
instance_manager: {{stale_check_interval: 1s}}
providers:
  own: {{{provider}}}
pools:
  a: {{provider: own, instance_type: h100-8x, min_nodes: 0, max_nodes: 2{pool}}}
"
    );
    let options = GroupOptions { fleet: FleetFile { server, sections }, ..group() };
    Group::start(&turn.host, options).await.unwrap()
}

/// Scales the pool and waits until `count` of its machines have a registered agent.
async fn scale(turn: &Turn, group: &Group, count: usize) {
    let (client, addresses) = (group.client().unwrap(), group.addresses().join(","));
    until(&turn.host, "the pool to reach its size", LIMIT, || async {
        let scaled = cli_output(&addresses, &format!("pool scale a --nodes {count}")).await;
        let found = running(&client, "a").await.len();
        if scaled.starts_with("0 ") && found == count {
            return Ok(());
        }
        Err(format!("{found}: {scaled} {}", cli_output(&addresses, "explain pool a").await))
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn static_hosts_are_allocated_to_a_pool_then_wiped_and_released_despite_leader_failover() {
    if !Path::new(SSHD).exists() {
        return skip("no sshd; run tests/peers/install.sh");
    }
    let turn = Turn::take().await;
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name).display().to_string();
    run("ssh-keygen", &["-q", "-t", "ed25519", "-N", "", "-f", &path("key")]);
    let authorized = folder.path().join("key.pub");
    let hosts = ["1", "2"].map(|name| HostMachine::start(folder.path().join(name), &authorized));
    let mut known = String::new();
    for host in &hosts {
        let key = fs::read_to_string(host.folder.join("host_key.pub")).unwrap();
        known += &format!("[127.0.0.1]:{} {key}", host.port);
    }
    fs::write(path("known_hosts"), known).unwrap();
    let user_data = format!(
        "#!/bin/sh\nexport NAVARCH_AGENT_TOKEN='${{NAVARCH_JOIN}}'\n\
         exec {} agent --server '${{NAVARCH_SERVER}}' --node-id '${{NAVARCH_NODE_ID}}' --state-dir \"$NAVARCH_CLAIM/agent\" --fake-gpus 8\n",
        env!("CARGO_BIN_EXE_navarch")
    );
    fs::write(path("user_data"), user_data).unwrap();
    let user = String::from_utf8(run("id", &["-un"]).stdout).unwrap();
    let listed = hosts.each_ref().map(|host| {
        format!("{{address: 127.0.0.1, ssh_port: {}, instance_type: h100-8x}}", host.port)
    });
    let provider = format!(
        "type: static, ssh_user: {}, ssh_private_key_path: {}, ssh_known_hosts_path: {}, wipe_command: rm -rf agent, hosts: [{}]",
        user.trim(),
        path("key"),
        path("known_hosts"),
        listed.join(", ")
    );
    let pool = format!(", user_data_file: {}", path("user_data"));
    let mut group = start(&turn, &join_key(folder.path()), (&provider, &pool)).await;
    scale(&turn, &group, 2).await;
    assert!(hosts.iter().all(HostMachine::is_claimed));
    let leader = group.leader(LIMIT).await.unwrap();
    group.kill(leader).await.unwrap();
    group.restart_and_wait(leader, LIMIT).await.unwrap();
    scale(&turn, &group, 1).await;
    scale(&turn, &group, 2).await;
    scale(&turn, &group, 0).await;
    until(&turn.host, "hosts that are free", LIMIT, || async {
        let free = hosts.iter().filter(|host| !host.is_claimed()).count();
        if free == 2 { Ok(()) } else { Err(free.to_string()) }
    })
    .await
    .unwrap();
    for host in &hosts {
        assert!(!host.folder.join("claims/agent").exists(), "the host must be wiped");
        assert!(!host.folder.join("claims/running").exists(), "the host's agent must have stopped");
    }
}

/// Removes the test's containers and their image when dropped.
struct Containers;

impl Drop for Containers {
    fn drop(&mut self) {
        let script = format!(
            "docker ps --all --quiet --filter ancestor={IMAGE} | xargs -r docker rm --force --volumes; docker rmi {IMAGE}"
        );
        let _ = Command::new("sh").args(["-c", &script]).output();
    }
}

#[tokio::test]
async fn docker_containers_join_a_pool_and_stop_on_scale_down() {
    let turn = Turn::take().await;
    if !Command::new("docker").arg("version").output().is_ok_and(|ended| ended.status.success()) {
        return skip("no Docker daemon");
    }
    let _containers = Containers;
    let binary = env!("CARGO_BIN_EXE_navarch");
    run("deploy/image.sh", &["--binary", binary, "--tag", IMAGE]);
    let folder = tempfile::tempdir().unwrap();
    let provider = format!("type: docker, image: '{IMAGE}', network: host");
    let group = start(&turn, &join_key(folder.path()), (&provider, "")).await;
    scale(&turn, &group, 2).await;
    scale(&turn, &group, 0).await;
    until(&turn.host, "all containers to stop", LIMIT, || async {
        let filter = format!("ancestor={IMAGE}");
        let left = run("docker", &["ps", "--quiet", "--filter", &filter]).stdout;
        if left.is_empty() { Ok(()) } else { Err(String::from_utf8_lossy(&left).into_owned()) }
    })
    .await
    .unwrap();
}
