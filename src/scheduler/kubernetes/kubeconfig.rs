//! Loads a cluster's address and credentials. Source: "kubeconfig (v1)", Kubernetes reference.
//!
//! `kube` parses the file, but its own loader is not used: that loader reads proxy environment
//! variables, prefers `token` to `tokenFile`, and runs credential plugins without a time limit on
//! the caller's thread.

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::Uri;
use kube::{
    Config,
    config::{AuthInfo, Cluster, ExecAuthCluster, Kubeconfig, KubeconfigError},
};
use navarch_host::FileLimit;
use navarch_outbound::kubernetes::{
    Access, CredentialProgram, IgnoredKeys, POD_FILES, Token, check_client_certificate,
    unsupported_key,
};
use ring::digest::{Context, SHA256};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use secrecy::ExposeSecret as _;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{lenient_kubeconfig, options::KubernetesOptions};

/// The settings for connecting to a cluster.
pub(super) struct Settings {
    /// The configuration for `kube`, without a token or a credential plugin.
    pub config: Config,
    pub token: Token,
    /// A hash of the kubeconfig and the other files that are read only once, for detecting that one
    /// of them has changed.
    pub digest: Vec<u8>,
}

impl Settings {
    pub(super) fn load(options: &KubernetesOptions) -> Result<Self, String> {
        let Some(path) = &options.kubeconfig else {
            let access = Access::of_pod(&options.environment)?;
            let mut config = Config::new(server(&access.server)?);
            // The CA is passed by path, because `kube` then rereads the file and picks up a rotated
            // CA.
            config.root_cert_file = Some(Path::new(POD_FILES).join("ca.crt"));
            config.root_cert = Some(Vec::new());
            return Ok(Self { config, token: access.token, digest: Vec::new() });
        };
        let mut ignored = IgnoredKeys::default();
        let settings = Self::read(path, &options.context, &mut ignored);
        ignored.warn_once(path, &options.context);
        settings
    }

    pub(super) fn read(
        path: &Path,
        context: &str,
        ignored: &mut IgnoredKeys,
    ) -> Result<Self, String> {
        let mut digest = Context::new(&SHA256);
        let text = FileLimit::DEFAULT.read(path).map_err(|error| {
            format!("{}: {error}; every replica needs this kubeconfig", path.display())
        })?;
        digest.update(&text);
        let (cluster, mut user) = select(path, &text, context, ignored)?;
        if cluster.insecure_skip_tls_verify == Some(true) {
            return Err(unsupported_key("cluster", "insecure-skip-tls-verify"));
        }
        ignored.add_all("cluster", &cluster.other);
        ignored.add_all("user", &user.other);
        let unsupported = take_unsupported_credentials(&mut user);
        let mut config = connection(&cluster, ignored)?;
        config.root_cert.iter().flatten().for_each(|certificate| digest.update(certificate));
        let has_certificate = check_identity(&user, &mut digest)?;
        let token = take_token(&mut user, &cluster, ignored)?;
        let is_https = config.cluster_url.scheme_str() == Some("https");
        if is_https && !has_certificate && matches!(token, Token::None) {
            return Err(no_credential(&unsupported));
        }
        unsupported.iter().for_each(|key| ignored.add("user", key));
        config.auth_info = user;
        Ok(Self { config, token, digest: digest.finish().as_ref().to_vec() })
    }
}

/// Returns the cluster and the user of a context. An empty name selects the current context.
fn select(
    path: &Path,
    text: &[u8],
    context: &str,
    ignored: &mut IgnoredKeys,
) -> Result<(Cluster, AuthInfo), String> {
    // The parser's error is dropped because it may quote a line that contains a token.
    let file = Kubeconfig::read_from(path).ok();
    let file =
        file.or_else(|| lenient_kubeconfig::parse(path, text, ignored)).ok_or_else(|| {
            format!(
                "{} is not a valid kubeconfig; check it with `kubectl config view`",
                path.display()
            )
        })?;
    let missing = |what: &str, name: &str| {
        let path = path.display();
        format!("the kubeconfig {path} has no {what} {name:?}; check it with `kubectl config view`")
    };
    let current = file.current_context.unwrap_or_default();
    let name = if context.is_empty() { &current } else { context };
    let context = file.contexts.into_iter().find(|one| one.name == name);
    let context = context.and_then(|one| one.context).ok_or_else(|| missing("context", name))?;
    ignored.add_all("context", &context.other);
    let cluster = file.clusters.into_iter().find(|one| one.name == context.cluster);
    let cluster = cluster.and_then(|one| one.cluster);
    let mut cluster = without_empty(&cluster.ok_or_else(|| missing("cluster", &context.cluster))?)?;
    let mut user = AuthInfo::default();
    if let Some(name) = context.user.filter(|name| !name.is_empty()) {
        let named = file.auth_infos.into_iter().find(|one| one.name == name);
        let named = named.ok_or_else(|| missing("user", &name))?;
        user = without_empty(&named.auth_info.unwrap_or_default())?;
    }
    // A path that ends in `/` is treated as unset, because `kube` resolves an empty path to the
    // kubeconfig's directory.
    let AuthInfo { token_file, client_certificate, client_key, .. } = &mut user;
    for path in [&mut cluster.certificate_authority, token_file, client_certificate, client_key] {
        path.take_if(|path| path.ends_with('/'));
    }
    Ok((cluster, user))
}

/// Removes the keys whose value is an empty string, which kubectl treats as unset.
fn without_empty<T: Serialize + DeserializeOwned>(section: &T) -> Result<T, String> {
    let cleaned = serde_json::to_value(section).and_then(|mut value| {
        if let Value::Object(keys) = &mut value {
            keys.retain(|_, value| *value != "");
        }
        serde_json::from_value(value)
    });
    cleaned.map_err(|_| "the kubeconfig is invalid; check it with `kubectl config view`".to_owned())
}

/// Removes the credentials that Navarch cannot use, so that `kube` does not act on them, and returns
/// their keys. A client certificate is unusable without its key, and a key without its certificate.
fn take_unsupported_credentials(user: &mut AuthInfo) -> Vec<&'static str> {
    let lacks_key = user.client_key.is_none() && user.client_key_data.is_none();
    let lacks_certificate =
        user.client_certificate.is_none() && user.client_certificate_data.is_none();
    let keys = [
        ("auth-provider", user.auth_provider.take().is_some()),
        ("username", user.username.take().is_some()),
        ("password", user.password.take().is_some()),
        ("client-certificate", lacks_key && !lacks_certificate),
        ("client-key", lacks_certificate && !lacks_key),
    ];
    if lacks_key || lacks_certificate {
        (user.client_certificate, user.client_certificate_data) = (None, None);
        (user.client_key, user.client_key_data) = (None, None);
    }
    keys.into_iter().filter_map(|(key, was_set)| was_set.then_some(key)).collect()
}

/// Returns the error for a user who has no credentials other than the `unsupported` ones.
fn no_credential(unsupported: &[&str]) -> String {
    match unsupported.first().copied() {
        Some("client-certificate" | "client-key") => {
            "the kubeconfig has only one of `client-certificate` and `client-key`; set both"
                .to_owned()
        }
        Some(key) => unsupported_key("user", key),
        None => "the kubeconfig's user has neither a token nor a certificate; make a token with \
                 `kubectl create token`"
            .to_owned(),
    }
}

fn server(text: &str) -> Result<Uri, String> {
    if text.contains('@') {
        let message = "`server` in the kubeconfig contains a user name, which is not supported; \
             remove it, and set a token for the user";
        return Err(message.to_owned());
    }
    let url = text.parse::<Uri>().ok();
    url.filter(|url| matches!(url.scheme_str(), Some("http" | "https"))).ok_or_else(|| {
        format!(
            "the cluster's server {text:?} is not a URL; set one like https://10.0.0.1:6443 in the \
             kubeconfig"
        )
    })
}

/// Parses `proxy-url`. Returns `None` unless it is an HTTP proxy, or a SOCKS5 proxy without
/// credentials.
fn proxy(text: &str) -> Option<Uri> {
    text.parse::<Uri>().ok().filter(|url| match url.scheme_str() {
        Some("http" | "https") => true,
        Some("socks5" | "socks5h") => !text.contains('@'),
        _ => false,
    })
}

/// Returns the cluster information to pass to a credential plugin, including the CA file's
/// contents.
fn cluster_info(cluster: &Cluster) -> Result<ExecAuthCluster, String> {
    ExecAuthCluster::try_from(cluster).map_err(|error: KubeconfigError| {
        format!("{error}; correct `certificate-authority` in the kubeconfig")
    })
}

fn connection(cluster: &Cluster, ignored: &mut IgnoredKeys) -> Result<Config, String> {
    let mut config = Config::new(server(cluster.server.as_deref().unwrap_or_default())?);
    config.proxy_url = cluster.proxy_url.as_deref().and_then(proxy);
    if cluster.proxy_url.is_some() && config.proxy_url.is_none() {
        ignored.add("cluster", "proxy-url");
    }
    config.tls_server_name.clone_from(&cluster.tls_server_name);
    config.disable_compression = cluster.disable_compression == Some(true);
    if let Some(pem) = cluster_info(cluster)?.certificate_authority_data {
        let certificates = CertificateDer::pem_slice_iter(&pem).map(|one| Some(one.ok()?.to_vec()));
        let certificates = certificates.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty());
        config.root_cert = Some(certificates.ok_or(
            "`certificate-authority` in the kubeconfig is not a PEM certificate; set it to the \
             cluster's CA",
        )?);
    } else if [Some(&config.cluster_url), config.proxy_url.as_ref()]
        .iter()
        .flatten()
        .all(|url| url.scheme_str() != Some("https"))
    {
        // Without TLS, the machine does not need a system trust store.
        config.root_cert = Some(Vec::new());
    }
    Ok(config)
}

/// Checks the user's client certificate and key, and returns whether there is a certificate.
fn check_identity(user: &AuthInfo, digest: &mut Context) -> Result<bool, String> {
    let mut read = |key: &str, data: Option<&str>, path: &Option<String>| {
        let pem = match (data, path) {
            (Some(data), _) => STANDARD
                .decode(data)
                .map_err(|_| format!("`{key}-data` in the kubeconfig is not base64; correct it")),
            (None, Some(path)) => FileLimit::DEFAULT
                .read(path)
                .map_err(|error| format!("{path}: {error}; correct `{key}` in the kubeconfig")),
            (None, None) => return Ok(None),
        };
        pem.inspect(|pem| digest.update(pem)).map(Some)
    };
    let data = user.client_certificate_data.as_deref();
    let certificate = read("client-certificate", data, &user.client_certificate)?;
    let data = user.client_key_data.as_ref().map(|key| key.expose_secret());
    match (certificate, read("client-key", data, &user.client_key)?) {
        (Some(certificate), Some(_)) => check_client_certificate(&certificate).map(|()| true),
        _ => Ok(false),
    }
}

/// Removes the sources of a token from `user`, and returns the one that takes precedence.
fn take_token(
    user: &mut AuthInfo,
    cluster: &Cluster,
    ignored: &mut IgnoredKeys,
) -> Result<Token, String> {
    let program = user.exec.take().map(|exec| -> Result<CredentialProgram, String> {
        let program = serde_json::to_value(exec).and_then(serde_json::from_value);
        let program: CredentialProgram = program.map_err(|_| {
            "`exec` in the kubeconfig is incomplete; set `apiVersion`, `command`, and a name and a \
             value for each entry of `env`"
        })?;
        let info = serde_json::to_value(cluster_info(cluster)?);
        Ok(program.for_cluster(info.map_err(|error| error.to_string())?, ignored))
    });
    Ok(Token::select(
        user.token.take(),
        user.token_file.take().map(Into::into),
        program.transpose()?,
    ))
}
