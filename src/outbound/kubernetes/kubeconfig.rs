//! Reads one context of a kubeconfig. Source: "kubeconfig (v1)", Kubernetes reference.

use std::{collections::BTreeMap, path::Path};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use navarch_host::FileLimit;
use ring::digest::{Context as Digest, SHA256};
use secrecy::{ExposeSecret as _, SecretString};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{
    CredentialProgram, IgnoredKeys, Token,
    checks::{check_client_certificate, unsupported_key},
    kubeconfig_file::{Cluster, Exec, File, User},
};

/// A cluster's address and credentials, with the contents of the files that they refer to.
pub struct Kubeconfig {
    /// The API server's URL, as written.
    pub server: String,
    /// The context's namespace, or an empty string.
    pub namespace: String,
    /// The cluster's CA certificates, in PEM format.
    pub ca: Option<Vec<u8>>,
    /// The client certificate and its key, in PEM format.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
    /// The source of the bearer token.
    pub token: Token,
    /// A hash of the kubeconfig and the other files that are read only once, for detecting that one
    /// of them has changed.
    pub digest: Vec<u8>,
    /// The keys that only some clients can apply.
    pub optional: OptionalKeys,
}

/// The keys of a cluster and a user that no client has taken yet, by section.
pub struct OptionalKeys([(&'static str, BTreeMap<String, Value>); 2]);

impl OptionalKeys {
    /// Removes and returns the value of `key`, if `read` accepts it.
    pub fn take<T>(&mut self, key: &str, read: impl Fn(&Value) -> Option<T>) -> Option<T> {
        self.0.iter_mut().find_map(|(_, keys)| {
            let value = read(keys.get(key).filter(|value| *value != "")?)?;
            keys.remove(key);
            Some(value)
        })
    }

    /// Like [`Self::take`], for a value that consists of texts. YAML reads an unquoted ID as a number.
    pub fn take_texts<T: DeserializeOwned>(&mut self, key: &str) -> Option<T> {
        fn as_texts(value: &Value) -> Value {
            match value {
                Value::Number(_) | Value::Bool(_) => value.to_string().into(),
                Value::Array(items) => items.iter().map(as_texts).collect(),
                Value::Object(map) => {
                    map.iter().map(|(key, one)| (key.clone(), as_texts(one))).collect()
                }
                Value::Null | Value::String(_) => value.clone(),
            }
        }
        self.take(key, |value| serde_json::from_value(as_texts(value)).ok())
    }

    /// Records that the remaining keys are not applied.
    pub fn ignore(self, ignored: &mut IgnoredKeys) {
        self.0.iter().for_each(|(section, keys)| ignored.add_all(section, keys));
    }
}

impl Kubeconfig {
    /// Loads `context` from the kubeconfig at `path`. An empty name selects the current context.
    ///
    /// # Errors
    ///
    /// Returns a message with the remedy. It never quotes a secret.
    pub fn load(path: &Path, context: &str, ignored: &mut IgnoredKeys) -> Result<Self, String> {
        let text = FileLimit::DEFAULT.read_lossy_text(path).map_err(|error| {
            format!("{}: {error}; every replica needs this kubeconfig", path.display())
        })?;
        let (context, mut cluster, mut user) = File::select(&text, context).map_err(|why| {
            format!("{} {why}; check it with `kubectl config view`", path.display())
        })?;
        if cluster.insecure_skip_tls_verify == Some(true) {
            return Err(unsupported_key("cluster", "insecure-skip-tls-verify"));
        }
        ignored.add_all("context", &context.other);
        let folder = path.parent().unwrap_or(Path::new("."));
        let server = cluster.server.take().unwrap_or_default();
        let data = cluster.certificate_authority_data.as_deref();
        let ca =
            pem("certificate-authority", data, cluster.certificate_authority.as_deref(), folder)?;
        let identity = identity(&mut user, folder)?;
        let info = cluster_info(&server, ca.as_deref(), &cluster);
        let program = user.exec.map(|exec| program(exec, ignored)).transpose()?;
        let token = Token::select(
            user.token.filter(|token| !token.expose_secret().is_empty()),
            user.token_file.filter(|file| !file.is_empty()).map(|file| folder.join(file)),
            program.map(|program| program.within(folder).for_cluster(info, ignored)),
        );
        match (server.starts_with("http://"), &identity, &token) {
            (false, Some((certificate, _)), _) => check_client_certificate(certificate)?,
            (false, None, Token::None) => return Err(no_credential(&user.other)),
            _ => {}
        }
        let mut digest = Digest::new(&SHA256);
        let identity_files = identity.iter().flat_map(|(certificate, key)| [certificate, key]);
        digest.update(text.as_bytes());
        ca.iter().chain(identity_files).for_each(|file| digest.update(file));
        Ok(Self {
            server,
            namespace: context.namespace.unwrap_or_default(),
            ca,
            identity,
            token,
            digest: digest.finish().as_ref().to_vec(),
            optional: OptionalKeys([("cluster", cluster.other), ("user", user.other)]),
        })
    }
}

/// Returns the value of `KEY-data`, or else the content of the file that `key` names. As in kubectl,
/// an empty value is unset.
fn pem(
    key: &str,
    data: Option<&str>,
    file: Option<&str>,
    folder: &Path,
) -> Result<Option<Vec<u8>>, String> {
    let pem = match [data, file].map(|value| value.filter(|value| !value.is_empty())) {
        [Some(data), _] => STANDARD
            .decode(data.split_whitespace().collect::<String>())
            .map_err(|_| format!("`{key}-data` in the kubeconfig is not base64; correct it")),
        [None, Some(file)] => FileLimit::DEFAULT.read(folder.join(file)).map_err(|error| {
            format!("{}: {error}; correct `{key}` in the kubeconfig", folder.join(file).display())
        }),
        [None, None] => return Ok(None),
    };
    pem.map(Some)
}

/// A client certificate and its key, in PEM format.
type KeyPair = (Vec<u8>, Vec<u8>);

/// Returns the client certificate and its key. One without the other counts as an unsupported key.
fn identity(user: &mut User, folder: &Path) -> Result<Option<KeyPair>, String> {
    let key_data = user.client_key_data.as_ref().map(SecretString::expose_secret);
    let sources = [
        (
            "client-certificate",
            user.client_certificate_data.as_deref(),
            user.client_certificate.as_deref(),
        ),
        ("client-key", key_data, user.client_key.as_deref()),
    ];
    let [certificate, key] =
        sources.map(|(key, data, file)| pem(key, data, file, folder).transpose());
    let lone = match (certificate, key) {
        (Some(certificate), Some(key)) => return Ok(Some((certificate?, key?))),
        (None, None) => return Ok(None),
        (Some(_), None) => "client-certificate",
        (None, Some(_)) => "client-key",
    };
    user.other.insert(lone.to_owned(), true.into());
    Ok(None)
}

/// Returns the error for a user who has no credentials, apart from unsupported ones among `keys`.
fn no_credential(keys: &BTreeMap<String, Value>) -> String {
    let is_set = |key: &&str| keys.get(*key).is_some_and(|value| !value.is_null() && *value != "");
    match ["auth-provider", "username", "password", "client-certificate", "client-key"]
        .into_iter()
        .find(is_set)
    {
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

/// Converts the `exec` section, without the optional keys that are invalid.
fn program(exec: Exec, ignored: &mut IgnoredKeys) -> Result<CredentialProgram, String> {
    let Exec { api_version, command, args, env, mut other } = exec;
    other.retain(|key, value| {
        let is_valid = value.is_null()
            || match key.as_str() {
                "provideClusterInfo" => value.is_boolean(),
                "installHint" => value.is_string(),
                "interactiveMode" => {
                    ["Never", "IfAvailable", "Always"].iter().any(|mode| value == mode)
                }
                _ => true,
            };
        if !is_valid {
            ignored.add("exec", key);
        }
        is_valid
    });
    let essential = [
        ("apiVersion", json!(api_version)),
        ("command", json!(command)),
        ("args", json!(args)),
        ("env", json!(env)),
    ];
    other.extend(essential.map(|(key, value)| (key.to_owned(), value)));
    serde_json::from_value(other.into_iter().collect()).map_err(|_| {
        "`exec` in the kubeconfig is incomplete; set `apiVersion`, `command`, and a name and a \
         value for each entry of `env`"
            .to_owned()
    })
}

/// Returns the cluster information to pass to a credential plugin. Source: "Client Authentication
/// (v1)", Kubernetes reference.
fn cluster_info(server: &str, ca: Option<&[u8]>, cluster: &Cluster) -> Value {
    let key = |name: &str| cluster.other.get(name).filter(|value| *value != "");
    let mut extensions = key("extensions").and_then(Value::as_array).into_iter().flatten();
    let config = extensions.find(|one| one["name"] == "client.authentication.k8s.io/exec");
    json!({
        "server": server,
        "certificate-authority-data": ca.map(|ca| STANDARD.encode(ca)),
        "tls-server-name": key("tls-server-name"),
        "proxy-url": key("proxy-url"),
        "disable-compression": key("disable-compression"),
        "config": config.map(|one| &one["extension"]),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: &str = "current-context: 007
contexts: [{name: 007, context: {cluster: c, user: u, namespace: 42}}]
clusters: [{name: c, cluster: {server: 'https://k.example', certificate-authority: ''}}]
";
    const USERS: &str = "users:
- {name: broken, user: {auth-provider: {}, exec: {interactiveMode: 7}}}
- {name: empty}
- {name: u, user: {token: 0123, tokenFile: '', as-uid: 5}}
";

    #[test]
    fn kubeconfigs_as_kubectl_and_editors_write_them_are_read() {
        let whole = format!("{CLUSTER}{USERS}");
        let utf16 = |bytes: fn(u16) -> [u8; 2]| {
            format!("\u{feff}{whole}").encode_utf16().flat_map(bytes).collect()
        };
        let files: [Vec<u8>; 5] = [
            format!("\u{feff}{}", whole.replace('\n', "\r\n")).into(),
            format!("{CLUSTER}users: null\n---\n{USERS}current-context: later\n").into(),
            format!("{whole}preferences: 7\n").into(),
            utf16(u16::to_le_bytes),
            utf16(u16::to_be_bytes),
        ];
        for (row, bytes) in files.into_iter().enumerate() {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), bytes).unwrap();
            let mut config =
                Kubeconfig::load(file.path(), "", &mut IgnoredKeys::default()).unwrap();
            assert!(
                matches!(&config.token, Token::Fixed(token) if token.expose_secret() == "0123"),
                "row {row}"
            );
            assert_eq!((&*config.namespace, &config.ca), ("42", &None), "row {row}");
            assert_eq!(config.optional.take_texts("as-uid"), Some("5".to_owned()), "row {row}");
        }
    }
}
