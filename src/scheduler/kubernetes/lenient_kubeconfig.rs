//! Parses a kubeconfig that `kube` rejects because of a key that Navarch can do without, such as an
//! incomplete `auth-provider` of another user.

use std::path::Path;

use kube::config::{AuthInfo, Cluster, ExecConfig, Kubeconfig};
use navarch_outbound::kubernetes::{IgnoredKeys, parse_untyped};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// The keys whose values are paths, relative to the kubeconfig's directory.
const PATH_KEYS: [&str; 4] =
    ["certificate-authority", "client-certificate", "client-key", "tokenFile"];
/// The other keys that select the server or the credential. A wrong value in one stays an error.
const ESSENTIAL_KEYS: [&str; 11] = [
    "server",
    "insecure-skip-tls-verify",
    "certificate-authority-data",
    "client-certificate-data",
    "client-key-data",
    "token",
    "exec",
    "apiVersion",
    "command",
    "args",
    "env",
];

/// Parses `text`, the content of the file `path`, without the optional keys that are invalid.
pub(super) fn parse(path: &Path, text: &[u8], ignored: &mut IgnoredKeys) -> Option<Kubeconfig> {
    let (mut file, folder) = (parse_untyped(text)?, path.parent()?);
    let lists = ["current-context", "contexts", "clusters", "users"];
    file.as_object_mut()?.retain(|key, _| lists.contains(&key.as_str()));
    for context in sections(&mut file, "contexts", "context").filter_map(Value::as_object_mut) {
        context.remove("extensions");
    }
    for cluster in sections(&mut file, "clusters", "cluster") {
        clean::<Cluster>(cluster, "cluster", folder, ignored);
    }
    for user in sections(&mut file, "users", "user") {
        if let Some(exec) = user.get_mut("exec") {
            clean::<ExecConfig>(exec, "exec", folder, ignored);
        }
        clean::<AuthInfo>(user, "user", folder, ignored);
    }
    Kubeconfig::from_yaml(&file.to_string()).ok()
}

/// Returns the section `name` of each entry in a top-level list.
fn sections<'a>(
    file: &'a mut Value,
    list: &'static str,
    name: &'static str,
) -> impl Iterator<Item = &'a mut Value> {
    let entries = file.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten();
    entries.filter_map(move |entry| entry.get_mut(name))
}

/// Removes the optional keys that are invalid in a `T`, and resolves relative paths as
/// `Kubeconfig::read_from` does.
fn clean<T: DeserializeOwned>(
    section: &mut Value,
    name: &str,
    folder: &Path,
    ignored: &mut IgnoredKeys,
) {
    let Some(keys) = section.as_object_mut() else { return };
    keys.retain(|key, value| {
        let key = key.as_str();
        if let Value::String(path) = value
            && (PATH_KEYS.contains(&key) || (key == "command" && path.contains('/')))
        {
            *path = folder.join(path.as_str()).display().to_string();
        }
        let is_kept = PATH_KEYS.contains(&key)
            || ESSENTIAL_KEYS.contains(&key)
            || serde_json::from_value::<T>(json!({ key: value.clone() })).is_ok();
        if !is_kept {
            ignored.add(name, key);
        }
        is_kept
    });
}
