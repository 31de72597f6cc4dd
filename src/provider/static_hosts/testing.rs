//! Test hosts. Each is a separate local `sshd` with its own directory of allocation records.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use navarch_host::{Clock, SystemSpawner};
use navarch_proto::fleet::{ProviderSpec, StaticHost};

use crate::{
    CustomProviders, Order, OrderSpec, Provider,
    fake::NoAgents,
    labels,
    registry::{BuildContext, build},
};

const SSHD: &str = "target/peers/bin/sshd";

/// Returns the name of the current user, which the test hosts accept for login.
fn user() -> String {
    let id = Command::new("id").arg("-un").output().unwrap();
    String::from_utf8(id.stdout).unwrap().trim().to_owned()
}

/// A test host, backed by a local `sshd` process.
pub(super) struct Sshd {
    pub(super) port: u16,
    folder: PathBuf,
    running: Option<Child>,
}

impl Sshd {
    fn new(folder: PathBuf, authorized: &Path) -> Self {
        let port = navarch_testing::free_port();
        fs::create_dir_all(&folder).unwrap();
        make_key(&folder.join("host_key"));
        let (key, keys, claims) = (folder.join("host_key"), authorized, folder.join("claims"));
        let config = format!(
            "ListenAddress 127.0.0.1:{port}\nHostKey {}\nAuthorizedKeysFile {}\nPidFile none\nStrictModes no\nUsePAM no\n\
             PasswordAuthentication no\nPermitRootLogin prohibit-password\nSetEnv NAVARCH_CLAIMS={}\n",
            key.display(),
            keys.display(),
            claims.display()
        );
        fs::write(folder.join("config"), config).unwrap();
        Self { port, folder, running: None }
    }

    pub(super) async fn start(&mut self) {
        let log = fs::File::create(self.folder.join("log")).unwrap();
        let mut sshd = Command::new(navarch_testing::workspace_path(SSHD));
        sshd.args(["-D", "-e", "-f"]).arg(self.folder.join("config"));
        sshd.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        self.running = Some(sshd.spawn().unwrap());
        for _ in 0..100 {
            if std::net::TcpStream::connect(("127.0.0.1", self.port)).is_ok() {
                return;
            }
            Clock::system().sleep(Duration::from_millis(50)).await;
        }
        panic!("{}", fs::read_to_string(self.folder.join("log")).unwrap());
    }

    pub(super) fn stop(&mut self) {
        if let Some(mut running) = self.running.take() {
            running.kill().unwrap();
            running.wait().unwrap();
        }
    }

    /// Returns the path of a file in this host's directory of allocation records.
    pub(super) fn claims(&self, file: &str) -> PathBuf {
        self.folder.join("claims").join(file)
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        self.stop();
    }
}

fn make_key(path: &Path) {
    let made = Command::new("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-N", "", "-f"])
        .arg(path)
        .output()
        .unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
}

/// A set of test hosts and the SSH keys for reaching them.
pub(super) struct Racks {
    folder: tempfile::TempDir,
    pub(super) hosts: Vec<Sshd>,
}

impl Racks {
    /// Starts `count` hosts, or returns `None` if `sshd` is not installed.
    pub(super) async fn start(count: usize) -> Option<Self> {
        if !navarch_testing::workspace_path(SSHD).exists() {
            navarch_testing::skip("sshd is missing; run tests/peers/install.sh");
            return None;
        }
        let folder = tempfile::tempdir().unwrap();
        let key = folder.path().join("key");
        make_key(&key);
        let authorized = key.with_extension("pub");
        let one = |number: usize| Sshd::new(folder.path().join(number.to_string()), &authorized);
        let mut hosts: Vec<_> = (0..count).map(one).collect();
        let mut known = String::new();
        for host in &mut hosts {
            host.start().await;
            let key = fs::read_to_string(host.folder.join("host_key.pub")).unwrap();
            known += &format!("[127.0.0.1]:{} {key}", host.port);
        }
        fs::write(folder.path().join("known_hosts"), known).unwrap();
        Some(Self { folder, hosts })
    }

    /// Returns a provider configuration for these hosts.
    pub(super) fn spec(&self, wipe_command: &str) -> ProviderSpec {
        let host = |host: &Sshd| StaticHost {
            address: "127.0.0.1".into(),
            ssh_port: host.port.into(),
            instance_type: "h100-8x".into(),
            ..StaticHost::default()
        };
        let path = |name: &str| self.folder.path().join(name).display().to_string();
        let options = [
            ("ssh_user", user()),
            ("ssh_private_key_path", path("key")),
            ("ssh_known_hosts_path", path("known_hosts")),
            ("wipe_command", wipe_command.to_owned()),
        ];
        ProviderSpec {
            name: "racks".into(),
            r#type: "static".into(),
            options: options.map(|(name, value)| (name.to_owned(), value)).into(),
            hosts: self.hosts.iter().map(host).collect(),
            ..ProviderSpec::default()
        }
    }
}

/// Builds the provider as a replica would.
pub(super) fn provider(spec: &ProviderSpec) -> Arc<dyn Provider> {
    let context = BuildContext {
        clock: Clock::system(),
        spawner: SystemSpawner::current(),
        booter: Arc::new(NoAgents),
        voters: 3,
        replica: "r1".into(),
        environment: Arc::new(|name| (name == "BMC").then(|| "secret".to_owned())),
        own: CustomProviders::default(),
    };
    build(spec, &context).unwrap_or_else(|error| panic!("{error}"))
}

/// Returns a launch request for `id` whose user data records each run.
pub(super) fn order(id: &str) -> Order {
    let labels =
        [(labels::CLUSTER, "c-1"), (labels::INSTANCE, id), ("note", "it's \"ours\" \\ $HOME")];
    let spec = OrderSpec {
        name: id.into(),
        instance_type: "h100-8x".into(),
        labels: labels
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into_iter()
            .collect::<BTreeMap<_, _>>(),
        user_data: format!(
            "#!/bin/sh\necho {id} >>\"$NAVARCH_CLAIM/runs\"\n\
             printf '#!/bin/sh\\necho {id} >>stops\\n' >\"$NAVARCH_CLAIM/stop\"\nchmod 700 \"$NAVARCH_CLAIM/stop\"\n"
        ),
        ..OrderSpec::default()
    };
    Order::new(id, &spec)
}
