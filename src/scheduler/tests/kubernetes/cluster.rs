use std::{
    fs,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use navarch_host::Clock;
use navarch_outbound::{client, kubernetes::Access};
use navarch_testing::free_port;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use reqwest::{Client, Method, header::CONTENT_TYPE};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::settled::Kubernetes;

pub(crate) const ADMIN: &str = "an-admins-token";
pub(crate) const RBAC_API: &str = "/apis/rbac.authorization.k8s.io/v1";
const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";
const LOOPBACK: &str = "127.0.0.1";

/// The paths of the binaries that the test cluster needs.
pub(crate) struct Binaries {
    etcd: PathBuf,
    api_server: PathBuf,
    scheduler: PathBuf,
}

impl Binaries {
    /// Locates the binaries, or returns the reason to skip the test.
    pub(crate) fn find() -> Result<Self, String> {
        let peers = navarch_testing::workspace_path("target/peers");
        let servers = peers.join("kubernetes/bin");
        let binaries = Self {
            etcd: peers.join("bin/etcd"),
            api_server: servers.join("kube-apiserver"),
            scheduler: servers.join("kube-scheduler"),
        };
        for path in [&binaries.etcd, &binaries.api_server, &binaries.scheduler] {
            if !path.exists() {
                let path = path.display();
                return Err(format!(
                    "{path} does not exist; install it with tests/peers/install.sh"
                ));
            }
        }
        Ok(binaries)
    }
}

/// A child process that is killed on drop, even if the test fails.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A test cluster with etcd, the API server and kube-scheduler. The test plays the part of the
/// controllers and kubelets.
pub(crate) struct Cluster {
    pub client: Client,
    pub url: String,
    client_ca: CertifiedIssuer<'static, KeyPair>,
    kubeconfigs: AtomicUsize,
    // The processes are declared first, so that they stop before their directory is deleted.
    _processes: Vec<Process>,
    folder: TempDir,
}

impl Cluster {
    pub(crate) async fn start(binaries: &Binaries) -> Self {
        let folder = tempfile::Builder::new().prefix("navarch-kubernetes-").tempdir().unwrap();
        let port = free_port();
        let url = format!("https://{LOOPBACK}:{port}");
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let client_ca = CertifiedIssuer::self_signed(ca, KeyPair::generate().unwrap()).unwrap();
        fs::write(folder.path().join("clients.crt"), client_ca.pem()).unwrap();
        let (etcd, store) = start_etcd(&binaries.etcd, folder.path());
        let api_server = start_api_server(&binaries.api_server, folder.path(), port, &store);
        let mut processes = vec![etcd, api_server];
        let client = connect(folder.path(), &url).await;
        let kubeconfig = kubeconfig(folder.path(), "admin", &url, ADMIN).display().to_string();
        let port = free_port().to_string();
        let arguments = ["--kubeconfig", &kubeconfig, "--leader-elect=false", "--bind-address"];
        let arguments = [&arguments[..], &[LOOPBACK, "--secure-port", &port]].concat();
        processes.push(start(&binaries.scheduler, folder.path(), &arguments));
        Self {
            client,
            url,
            client_ca,
            kubeconfigs: AtomicUsize::new(0),
            _processes: processes,
            folder,
        }
    }

    /// Returns the client under test, authenticated with `token`.
    pub(crate) fn scheduler(&self, token: &str) -> Kubernetes {
        Kubernetes::new(self.kubeconfig(json!({}), json!({ "token": token })))
    }

    /// Returns the path of a file in the directory of the kubeconfigs.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a new kubeconfig, in which `cluster` overrides this cluster's keys.
    pub(crate) fn kubeconfig(&self, mut cluster: Value, user: Value) -> PathBuf {
        cluster.as_object_mut().unwrap().entry("server").or_insert(json!(self.url));
        let number = self.kubeconfigs.fetch_add(1, Ordering::Relaxed);
        write_kubeconfig(self.path(&format!("{number}.kubeconfig")), cluster, user)
    }

    /// Returns an administrator's client certificate and its key, in PEM format.
    pub(crate) fn admin_certificate(&self) -> (String, String) {
        let (mut params, key) = (CertificateParams::default(), KeyPair::generate().unwrap());
        params.distinguished_name.push(DnType::CommonName, "admin");
        params.distinguished_name.push(DnType::OrganizationName, "system:masters");
        (params.signed_by(&key, &self.client_ca).unwrap().pem(), key.serialize_pem())
    }

    /// Applies `scheduler.yaml`.
    pub(crate) async fn apply_manifest(&self) {
        let manifest =
            fs::read_to_string(navarch_testing::workspace_path("deploy/kubernetes/scheduler.yaml"))
                .unwrap();
        for object in manifest.split("\n---\n") {
            let path = match object.lines().find_map(|line| line.strip_prefix("kind: ")).unwrap() {
                "ServiceAccount" => ACCOUNTS.to_owned(),
                "ClusterRole" => format!("{RBAC_API}/clusterroles"),
                "ClusterRoleBinding" => format!("{RBAC_API}/clusterrolebindings"),
                kind => panic!("this test has no API path for the kind {kind}; add one"),
            };
            let request = self.client.post(format!("{}{path}?fieldValidation=Strict", self.url));
            let request = request.header(CONTENT_TYPE, "application/yaml").bearer_auth(ADMIN);
            let answer = request.body(object.to_owned()).send().await.unwrap();
            assert!(answer.status().is_success(), "{}", answer.text().await.unwrap());
        }
    }

    pub(crate) async fn revoke_permissions(&self) {
        let path = format!("{RBAC_API}/clusterrolebindings/navarch-scheduler");
        self.admin_request("DELETE", &path, Value::Null).await;
    }

    /// Returns a token for the service account in `scheduler.yaml`.
    pub(crate) async fn token(&self) -> String {
        let path = format!("{ACCOUNTS}/navarch-scheduler/token");
        let token = self.admin_request("POST", &path, json!({ "spec": {} })).await;
        token["status"]["token"].as_str().unwrap().to_owned()
    }

    /// Sends a request as the admin and asserts success. A PATCH body is a JSON patch if it is an
    /// array, and otherwise a merge patch.
    pub(crate) async fn admin_request(&self, method: &str, path: &str, body: Value) -> Value {
        let kind = match (method, &body) {
            ("PATCH", Value::Array(_)) => "application/json-patch+json",
            ("PATCH", _) => "application/merge-patch+json",
            _ => "application/json",
        };
        let url = format!("{}{path}", self.url);
        let request = self.client.request(Method::from_bytes(method.as_bytes()).unwrap(), url);
        let mut request = request.bearer_auth(ADMIN).header(CONTENT_TYPE, kind);
        if !body.is_null() {
            request = request.body(body.to_string());
        }
        let answer = request.send().await.unwrap();
        let (status, text) = (answer.status(), answer.text().await.unwrap());
        assert!(status.is_success(), "{method} {path}: {status} {text}");
        serde_json::from_str(&text).unwrap()
    }
}

fn start(program: &Path, folder: &Path, arguments: &[&str]) -> Process {
    let name = program.file_name().unwrap().to_string_lossy();
    let log = fs::File::create(folder.join(format!("{name}.log"))).unwrap();
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
    Process(command.spawn().unwrap())
}

/// Starts etcd and returns its process and client URL.
fn start_etcd(program: &Path, folder: &Path) -> (Process, String) {
    let [clients, peers] =
        [free_port(), free_port()].map(|port| format!("http://{LOOPBACK}:{port}"));
    let arguments = [
        "--unsafe-no-fsync",
        &format!("--data-dir={}", folder.join("etcd").display()),
        &format!("--listen-client-urls={clients}"),
        &format!("--advertise-client-urls={clients}"),
        &format!("--listen-peer-urls={peers}"),
        &format!("--initial-advertise-peer-urls={peers}"),
        &format!("--initial-cluster=default={peers}"),
    ];
    (start(program, folder, &arguments), clients)
}

fn start_api_server(program: &Path, folder: &Path, port: u16, store: &str) -> Process {
    let path = |name: &str| folder.join(name).display().to_string();
    let key = path("account.key");
    let made = Command::new("openssl").args(["genrsa", "-out", &key, "2048"]).output().unwrap();
    assert!(made.status.success(), "openssl could not generate a key: {made:?}");
    fs::write(path("tokens.csv"), format!("{ADMIN},admin,1,system:masters\n")).unwrap();
    let arguments = [
        &format!("--etcd-servers={store}"),
        &format!("--secure-port={port}"),
        &format!("--bind-address={LOOPBACK}"),
        &format!("--advertise-address={LOOPBACK}"),
        "--endpoint-reconciler-type=none",
        &format!("--cert-dir={}", path("certificates")),
        &format!("--token-auth-file={}", path("tokens.csv")),
        &format!("--client-ca-file={}", path("clients.crt")),
        "--authorization-mode=RBAC",
        "--service-account-issuer=https://kubernetes.default.svc",
        &format!("--service-account-key-file={key}"),
        &format!("--service-account-signing-key-file={key}"),
        "--service-cluster-ip-range=10.214.0.0/24",
        // These admission plugins are disabled because they depend on controllers that create
        // service accounts and remove node taints.
        "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition",
    ];
    start(program, folder, &arguments)
}

/// Waits until the API server is ready and the `default` namespace exists, and returns an admin
/// client.
async fn connect(folder: &Path, url: &str) -> Client {
    let clock = Clock::system();
    let mut admin: Option<Client> = None;
    for _ in 0..600 {
        clock.sleep(Duration::from_millis(200)).await;
        if admin.is_none() && folder.join("certificates/apiserver.crt").exists() {
            let access = Access::of_file(&kubeconfig(folder, "admin", url, ADMIN), "");
            admin = access.ok().map(|access| client("test", access.trust).unwrap());
        }
        let Some(client) = &admin else { continue };
        let is_there = async |path: &str| {
            let answer = client.get(format!("{url}{path}")).bearer_auth(ADMIN).send().await;
            answer.is_ok_and(|answer| answer.status().is_success())
        };
        if is_there("/readyz").await && is_there("/api/v1/namespaces/default").await {
            return client.clone();
        }
    }
    let log = fs::read_to_string(folder.join("kube-apiserver.log")).unwrap_or_default();
    panic!("the API server did not start: {}", &log[log.len().saturating_sub(3_000)..]);
}

/// Writes a kubeconfig for the given token and returns its path.
fn kubeconfig(folder: &Path, name: &str, url: &str, token: &str) -> PathBuf {
    let file = folder.join(format!("{name}.kubeconfig"));
    write_kubeconfig(file, json!({ "server": url }), json!({ "token": token }))
}

fn write_kubeconfig(file: PathBuf, mut cluster: Value, user: Value) -> PathBuf {
    let ca = cluster.as_object_mut().unwrap().entry("certificate-authority");
    ca.or_insert(json!("certificates/apiserver.crt"));
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "it",
        "contexts": [{ "name": "it", "context": { "cluster": "it", "user": "it" } }],
        "clusters": [{ "name": "it", "cluster": cluster }], "users": [{ "name": "it", "user": user }],
    });
    fs::write(&file, config.to_string()).unwrap();
    file
}
