use std::{
    fs,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use navarch_host::{Clock, Environment};
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use secrecy::{ExposeSecret as _, SecretString};
use serde::Deserialize;

use super::credential_program::CredentialProgram;
use crate::{Identity, Trust};

/// The service account files mounted in every Pod. Source: "Accessing the Kubernetes API from a
/// Pod", Kubernetes documentation.
const POD_FILES: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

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
                let text = fs::read_to_string(path).map_err(|error| {
                    format!("cannot read token file {}: {error}", path.display())
                })?;
                Ok(Some(SecretString::from(text.trim())))
            }
            Self::Program(program) => program
                .token(clock)
                .await
                .map(Some)
                .map_err(|why| format!("credential plugin {} failed: {why}", program.name())),
        }
    }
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
            namespace: fs::read_to_string(folder.join("namespace")).unwrap_or_default(),
        })
    }

    /// Loads `context` from the kubeconfig at `path`. An empty name selects the current context.
    pub fn of_file(path: &Path, context: &str) -> Result<Self, String> {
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
        let trust = trust(&cluster, &user, folder)?;
        let token = match (user.token, user.token_file, user.exec) {
            (Some(token), ..) => Token::Fixed(token),
            (None, Some(file), _) => Token::File(folder.join(file)),
            (None, None, Some(program)) => Token::Program(Box::new(program.within(folder))),
            _ if matches!(trust, Trust::Mutual(..) | Trust::Plaintext) => Token::None,
            _ => {
                return Err(format!(
                    "user {} has neither a token nor a certificate; make a token with `kubectl create token`",
                    context.user
                ));
            }
        };
        Ok(Self { server: cluster.server, trust, token, namespace: context.namespace })
    }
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
        let message = "insecure-skip-tls-verify is not supported; set certificate-authority for the \
             cluster in the kubeconfig";
        return Err(message.to_owned());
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
    fs::read(path).map_err(|error| format!("{}: {error}", path.display()))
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
        fs::write(&path, CONFIG).unwrap();
        fs::write(folder.path().join("token"), "secret\n").unwrap();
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
        fs::write(&path, "token: very-secret").unwrap();
        let refused = Access::of_file(&path, "").err().unwrap();
        assert!(
            refused.contains("not a valid kubeconfig") && !refused.contains("very"),
            "{refused}"
        );
    }
}
