//! Converts a cluster's address and credentials to the configuration of `kube`.

use std::path::Path;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::Uri;
use kube::Config;
use navarch_outbound::kubernetes::{Access, IgnoredKeys, Kubeconfig, POD_FILES, Token};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde_json::Value;

use super::options::KubernetesOptions;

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
        let Kubeconfig { server: url, ca, identity, token, digest, mut optional, .. } =
            Kubeconfig::load(path, context, ignored)?;
        let mut config = Config::new(server(&url)?);
        config.proxy_url = optional.take("proxy-url", |url| proxy(url.as_str()?));
        config.tls_server_name = optional.take_texts("tls-server-name");
        config.disable_compression =
            optional.take("disable-compression", Value::as_bool) == Some(true);
        config.root_cert = root_certificates(ca.as_deref(), &config)?;
        let user = &mut config.auth_info;
        user.impersonate = optional.take_texts("as");
        user.impersonate_uid = optional.take_texts("as-uid");
        user.impersonate_groups = optional.take_texts("as-groups");
        user.impersonate_user_extra = optional.take_texts("as-user-extra");
        if let Some((certificate, key)) = identity {
            user.client_certificate_data = Some(STANDARD.encode(certificate));
            user.client_key_data = Some(STANDARD.encode(key).into());
        }
        optional.ignore(ignored);
        Ok(Self { config, token, digest })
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

/// Returns the trusted CAs, or `None` for those of the system.
fn root_certificates(ca: Option<&[u8]>, config: &Config) -> Result<Option<Vec<Vec<u8>>>, String> {
    let Some(pem) = ca else {
        // Without TLS, the machine does not need a system trust store.
        let mut urls = [&config.cluster_url].into_iter().chain(&config.proxy_url);
        return Ok(urls.all(|url| url.scheme_str() != Some("https")).then(Vec::new));
    };
    let certificates = CertificateDer::pem_slice_iter(pem).map(|one| Some(one.ok()?.to_vec()));
    let certificates = certificates.collect::<Option<Vec<_>>>().filter(|all| !all.is_empty());
    let invalid = "`certificate-authority` in the kubeconfig is not a PEM certificate; set it to the \
                   cluster's CA";
    Ok(Some(certificates.ok_or(invalid)?))
}
