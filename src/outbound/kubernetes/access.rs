use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use navarch_host::{Clock, Environment, FileLimit};
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use secrecy::{ExposeSecret as _, SecretString};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    Credential, CredentialProgram, IgnoredKeys, check_client_certificate, unsupported_key,
};
use crate::{Identity, Trust};

/// The service account files mounted in every Pod. Source: "Accessing the Kubernetes API from a
/// Pod", Kubernetes documentation.
pub const POD_FILES: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// A Kubernetes cluster's address and credentials.
pub struct Access {
    /// The API server's URL.
    pub server: String,
    /// The trusted CAs and the optional client certificate.
    pub trust: Trust,
    /// The source of the bearer token.
    pub token: Token,
    /// The default namespace for Pods.
    pub namespace: String,
}

/// The source of a request's bearer token.
pub enum Token {
    /// No token is sent, for example because a client certificate is used.
    None,
    /// A static token.
    Fixed(SecretString),
    /// A token file, reread for each request because it is rotated externally.
    File(PathBuf),
    /// An exec credential plugin.
    Program(Box<CredentialProgram>),
}

impl Token {
    /// Selects among a kubeconfig's `token`, `tokenFile` and `exec` as kubectl does: a token file
    /// takes precedence if it exists, and a plugin is used only if there is no token.
    pub fn select(
        token: Option<SecretString>,
        file: Option<PathBuf>,
        program: Option<CredentialProgram>,
    ) -> Self {
        match (token, file, program) {
            (None, Some(file), _) => Self::File(file),
            (Some(_), Some(file), _) if file.is_file() => Self::File(file),
            (Some(token), ..) => Self::Fixed(token),
            (None, None, Some(program)) => Self::Program(Box::new(program)),
            (None, None, None) => Self::None,
        }
    }

    /// Like [`Token::read`], but also returns a credential plugin's client certificate.
    ///
    /// # Errors
    ///
    /// Returns a message if the token file or credential plugin fails.
    pub async fn credential(&self, clock: &Clock) -> Result<Credential, String> {
        match self {
            Self::Program(program) => {
                program.credential(clock).await.map_err(|why| plugin_failed(program, &why))
            }
            _ => Ok(Credential { token: self.read(clock).await?, certificate: None }),
        }
    }

    /// Discards a credential plugin's cached result, because the server has rejected it.
    pub async fn invalidate(&self) {
        if let Self::Program(program) = self {
            program.invalidate().await;
        }
    }

    /// Returns the current token, if there is one.
    ///
    /// # Errors
    ///
    /// Returns a message if the token file or credential plugin fails.
    pub async fn read(&self, clock: &Clock) -> Result<Option<SecretString>, String> {
        match self {
            Self::None => Ok(None),
            Self::Fixed(token) => Ok(Some(token.clone())),
            Self::File(path) => {
                let text = FileLimit::DEFAULT.read_text(path).map_err(|error| {
                    format!("cannot read token file {}: {error}", path.display())
                })?;
                Ok(Some(SecretString::from(text.trim())))
            }
            Self::Program(program) => {
                program.token(clock).await.map(Some).map_err(|why| plugin_failed(program, &why))
            }
        }
    }
}

fn plugin_failed(program: &CredentialProgram, why: &str) -> String {
    format!("credential plugin {} failed: {why}", program.name())
}

/// A kubeconfig file. Source: "kubeconfig (v1)", Kubernetes reference.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct KubeConfig {
    #[serde(default)]
    current_context: String,
    contexts: Vec<Named<Context>>,
    clusters: Vec<Named<Cluster>>,
    users: Vec<Named<User>>,
}

#[derive(Deserialize)]
struct Named<T> {
    name: String,
    #[serde(alias = "context", alias = "cluster", alias = "user")]
    value: T,
}

#[derive(Deserialize)]
struct Context {
    cluster: String,
    user: String,
    #[serde(default)]
    namespace: String,
    #[serde(flatten)]
    other: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Cluster {
    server: String,
    #[serde(default)]
    certificate_authority: Option<PathBuf>,
    #[serde(default)]
    certificate_authority_data: Option<String>,
    #[serde(default)]
    insecure_skip_tls_verify: bool,
    #[serde(flatten)]
    other: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct User {
    #[serde(default)]
    token: Option<SecretString>,
    #[serde(default, rename = "tokenFile")]
    token_file: Option<PathBuf>,
    #[serde(default)]
    client_certificate: Option<PathBuf>,
    #[serde(default)]
    client_certificate_data: Option<String>,
    #[serde(default)]
    client_key: Option<PathBuf>,
    #[serde(default)]
    client_key_data: Option<SecretString>,
    #[serde(default)]
    exec: Option<CredentialProgram>,
    #[serde(flatten)]
    other: BTreeMap<String, Value>,
}

impl Access {
    /// Loads the in-cluster configuration of the Pod that this replica runs in.
    pub fn of_pod(environment: &Environment) -> Result<Self, String> {
        let variable = |name: &str| environment(name).filter(|text| !text.is_empty());
        let host = variable("KUBERNETES_SERVICE_HOST").ok_or(
            "no kubeconfig is set, and this replica is not running in a Pod; set `kubeconfig` to \
             a file that every replica has",
        )?;
        let port = variable("KUBERNETES_SERVICE_PORT").unwrap_or_else(|| "443".to_owned());
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let folder = Path::new(POD_FILES);
        let ca_roots = ca_roots(&read(&folder.join("ca.crt"))?)?;
        Ok(Self {
            server: format!("https://{host}:{port}"),
            trust: Trust::Only(ca_roots),
            token: Token::File(folder.join("token")),
            namespace: FileLimit::DEFAULT.read_text(folder.join("namespace")).unwrap_or_default(),
        })
    }

    /// Loads `context` from the kubeconfig at `path`. An empty name selects the current context.
    /// Keys that are not applied are logged once.
    pub fn of_file(path: &Path, context: &str) -> Result<Self, String> {
        let mut ignored = IgnoredKeys::default();
        let access = Self::load(path, context, &mut ignored);
        ignored.warn_once(path, context);
        access
    }

    fn load(path: &Path, context: &str, ignored: &mut IgnoredKeys) -> Result<Self, String> {
        let text =
            read(path).map_err(|why| format!("{why}; every replica needs this kubeconfig"))?;
        let text = String::from_utf8_lossy(&text);
        // The parser's error is dropped because it may quote a line that contains a token.
        let config: KubeConfig = serde_saphyr::from_str(&text).map_err(|_| {
            format!(
                "{} is not a valid kubeconfig; check it with `kubectl config view`",
                path.display()
            )
        })?;
        let name = if context.is_empty() { &config.current_context } else { context };
        let context = find(config.contexts, "context", name)?;
        let cluster = find(config.clusters, "cluster", &context.cluster)?;
        let user = find(config.users, "user", &context.user)?;
        // Relative paths are resolved against the kubeconfig's directory.
        let folder = path.parent().unwrap_or(Path::new("."));
        ignored.add_all("context", &context.other);
        ignored.add_all("cluster", &cluster.other);
        ignored.add_all("user", &user.other);
        let trust = trust(&cluster, &user, folder)?;
        let program = user
            .exec
            .map(|exec| exec.within(folder).for_cluster(cluster_info(&cluster, folder), ignored));
        let file = user.token_file.map(|file| folder.join(file));
        let token = Token::select(user.token, file, program);
        if matches!((&token, &trust), (Token::None, Trust::System | Trust::Only(_))) {
            return Err(format!(
                "user {} has neither a token nor a certificate; make a token with `kubectl create token`",
                context.user
            ));
        }
        Ok(Self { server: cluster.server, trust, token, namespace: context.namespace })
    }
}

/// Returns the cluster information to pass to a credential plugin. Source: "Client Authentication
/// (v1)", Kubernetes reference.
fn cluster_info(cluster: &Cluster, folder: &Path) -> Value {
    let file =
        || FileLimit::DEFAULT.read(folder.join(cluster.certificate_authority.as_ref()?)).ok();
    let ca = cluster.certificate_authority_data.clone().or_else(|| Some(STANDARD.encode(file()?)));
    let extensions = cluster.other.get("extensions").and_then(Value::as_array);
    let mut extensions = extensions.into_iter().flatten();
    let config = extensions.find(|one| one["name"] == "client.authentication.k8s.io/exec");
    let config = config.map(|one| &one["extension"]);
    json!({ "server": cluster.server, "certificate-authority-data": ca, "config": config })
}

/// Builds the TLS configuration from a kubeconfig's cluster and user.
fn trust(cluster: &Cluster, user: &User, folder: &Path) -> Result<Trust, String> {
    let data = |file: &Option<PathBuf>, data: Option<&str>| match (data, file) {
        (Some(data), _) => STANDARD
            .decode(data)
            .map(Some)
            .map_err(|error| format!("invalid base64 in certificate or key data: {error}")),
        (None, Some(file)) => read(&folder.join(file)).map(Some),
        (None, None) => Ok(None),
    };
    if cluster.insecure_skip_tls_verify {
        return Err(unsupported_key("cluster", "insecure-skip-tls-verify"));
    }
    let ca_pem =
        data(&cluster.certificate_authority, cluster.certificate_authority_data.as_deref())?;
    let certificate = data(&user.client_certificate, user.client_certificate_data.as_deref())?;
    let key = data(&user.client_key, user.client_key_data.as_ref().map(|key| key.expose_secret()))?;
    match (ca_pem, certificate.zip(key)) {
        _ if cluster.server.starts_with("http://") => Ok(Trust::Plaintext),
        (None, None) => Ok(Trust::System),
        (Some(ca_pem), None) => Ok(Trust::Only(ca_roots(&ca_pem)?)),
        (Some(ca_pem), Some((certificate, key))) => {
            Ok(Trust::Mutual(ca_roots(&ca_pem)?, identity(&certificate, &key)?))
        }
        (None, Some(_)) => Err("the cluster has no certificate-authority".to_owned()),
    }
}

fn find<T>(entries: Vec<Named<T>>, what: &str, name: &str) -> Result<T, String> {
    let found = entries.into_iter().find(|entry| entry.name == name);
    found.map(|entry| entry.value).ok_or_else(|| format!("the kubeconfig has no {what} {name:?}"))
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    FileLimit::DEFAULT.read(path).map_err(|error| format!("{}: {error}", path.display()))
}

fn ca_roots(pem: &[u8]) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(pem) {
        let certificate =
            certificate.map_err(|error| format!("invalid CA certificate: {error}"))?;
        roots.add(certificate).map_err(|error| format!("invalid CA certificate: {error}"))?;
    }
    if roots.is_empty() {
        Err("the CA bundle contains no certificate".to_owned())
    } else {
        Ok(roots)
    }
}

fn identity(certificate: &[u8], key: &[u8]) -> Result<Identity, String> {
    check_client_certificate(certificate)?;
    let chain = CertificateDer::pem_slice_iter(certificate).collect::<Result<_, _>>();
    let chain = chain.map_err(|error| format!("invalid client certificate: {error}"))?;
    let key = PrivateKeyDer::from_pem_slice(key);
    Ok((chain, key.map_err(|error| format!("invalid client key: {error}"))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "
apiVersion: v1
kind: Config
current-context: a
contexts:
- {name: a, context: {cluster: c, user: u, namespace: gpus}}
- {name: b, context: {cluster: c, user: anonymous}}
- {name: p, context: {cluster: c, user: program}}
clusters:
- {name: c, cluster: {server: 'https://k.example:6443'}}
users:
- {name: u, user: {tokenFile: token}}
- {name: anonymous, user: {}}
- {name: program, user: {exec: {apiVersion: v1, command: aws, args: [eks]}}}
";

    #[tokio::test]
    async fn kubeconfig_context_selects_server_namespace_and_token() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config");
        std::fs::write(&path, CONFIG).unwrap();
        std::fs::write(folder.path().join("token"), "secret\n").unwrap();
        let access = Access::of_file(&path, "").unwrap();
        assert_eq!(
            (access.server.as_str(), access.namespace.as_str()),
            ("https://k.example:6443", "gpus")
        );
        let token = access.token.read(&Clock::system()).await.unwrap();
        assert_eq!(token.unwrap().expose_secret(), "secret");
        let program = Access::of_file(&path, "p").unwrap();
        assert!(matches!(program.token, Token::Program(program) if program.name() == "aws"));
        for (context, expected) in [("b", "create token"), ("x", "no context")] {
            let refused = Access::of_file(&path, context).err().unwrap();
            assert!(refused.contains(expected), "{refused}");
        }
        std::fs::write(&path, "token: very-secret").unwrap();
        let refused = Access::of_file(&path, "").err().unwrap();
        assert!(
            refused.contains("not a valid kubeconfig") && !refused.contains("very"),
            "{refused}"
        );
    }

    #[test]
    fn kubeconfig_keys_that_the_provider_does_not_apply_are_named_but_not_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config");
        for (context, after, added, expected) in [
            ("a", "namespace: gpus", "team: ml", &["context.team"][..]),
            ("a", "6443'", "proxy-url: 'http://127.0.0.1:1'", &["cluster.proxy-url"]),
            ("a", "6443'", "extensions: [], tls-server-name: ''", &[]),
            ("a", "tokenFile: token", "as: viewer, username: ann", &["user.as", "user.username"]),
            ("p", "args: [eks]", "interactiveMode: Always", &["exec.interactiveMode"]),
            ("p", "args: [eks]", "provideClusterInfo: null, retries: 3", &["exec.retries"]),
        ] {
            std::fs::write(&path, CONFIG.replace(after, &format!("{after}, {added}"))).unwrap();
            let mut ignored = IgnoredKeys::default();
            assert_eq!(Access::load(&path, context, &mut ignored).err(), None, "{added}");
            assert_eq!(ignored.names(), expected);
        }
    }
}
