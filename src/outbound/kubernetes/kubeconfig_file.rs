//! The structure of a kubeconfig file. Only the keys that select a server or a credential have a
//! type, so that a mistake in another key does not make the whole file unusable.

use std::collections::BTreeMap;

use secrecy::SecretString;
use serde::Deserialize;
use serde_json::Value;

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct File {
    current_context: Option<String>,
    contexts: Option<Vec<Named<Context>>>,
    clusters: Option<Vec<Named<Cluster>>>,
    users: Option<Vec<Named<User>>>,
}

#[derive(Deserialize)]
struct Named<T> {
    name: String,
    #[serde(alias = "context", alias = "cluster", alias = "user")]
    value: Option<T>,
}

#[derive(Default, Deserialize)]
pub(super) struct Context {
    cluster: Option<String>,
    user: Option<String>,
    pub(super) namespace: Option<String>,
    #[serde(flatten)]
    pub(super) other: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Cluster {
    pub(super) server: Option<String>,
    pub(super) certificate_authority: Option<String>,
    pub(super) certificate_authority_data: Option<String>,
    pub(super) insecure_skip_tls_verify: Option<bool>,
    #[serde(flatten)]
    pub(super) other: BTreeMap<String, Value>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct User {
    pub(super) token: Option<SecretString>,
    #[serde(rename = "tokenFile")]
    pub(super) token_file: Option<String>,
    pub(super) client_certificate: Option<String>,
    pub(super) client_certificate_data: Option<String>,
    pub(super) client_key: Option<String>,
    pub(super) client_key_data: Option<SecretString>,
    pub(super) exec: Option<Exec>,
    #[serde(flatten)]
    pub(super) other: BTreeMap<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Exec {
    pub(super) api_version: Option<String>,
    pub(super) command: Option<String>,
    pub(super) args: Option<Vec<String>>,
    pub(super) env: Option<Vec<BTreeMap<String, String>>>,
    #[serde(flatten)]
    pub(super) other: BTreeMap<String, Value>,
}

impl File {
    /// Returns the context `name`, or the current one, with its cluster and its user. Of several YAML
    /// documents, the first that has an entry wins. The error follows the file's name in a message.
    pub(super) fn select(text: &str, name: &str) -> Result<(Context, Cluster, User), String> {
        // The parser's error is dropped, because it may quote a line that contains a token.
        let files = navarch_host::from_yaml_documents::<Self>(text).ok();
        let files = files.filter(|files| files.iter().any(|file| file.contexts.is_some()));
        let mut files = files.ok_or("is not a valid kubeconfig")?;
        let current = files.iter_mut().find_map(|file| file.current_context.take());
        let name = if name.is_empty() { current.as_deref().unwrap_or_default() } else { name };
        let context = find(&mut files, |file| &mut file.contexts, "context", name)?;
        let cluster = context.cluster.as_deref().unwrap_or_default();
        let cluster = find(&mut files, |file| &mut file.clusters, "cluster", cluster)?;
        let user = match context.user.as_deref().unwrap_or_default() {
            "" => User::default(),
            user => find(&mut files, |file| &mut file.users, "user", user)?,
        };
        Ok((context, cluster, user))
    }
}

fn find<T: Default>(
    files: &mut [File],
    list: fn(&mut File) -> &mut Option<Vec<Named<T>>>,
    what: &str,
    name: &str,
) -> Result<T, String> {
    let mut entries = files.iter_mut().filter_map(|file| list(file).take()).flatten();
    let entry = entries.find(|entry| entry.name == name);
    Ok(entry.ok_or_else(|| format!("has no {what} {name:?}"))?.value.unwrap_or_default())
}
