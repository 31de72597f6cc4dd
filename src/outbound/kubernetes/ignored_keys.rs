use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use navarch_host::Mutex;
use serde_json::Value;

use super::checks::quotable;

/// The maximum number of ignored keys that are reported for one kubeconfig.
const MAX_KEYS: usize = 64;
/// The maximum number of files whose warnings are remembered.
const MAX_FILES: usize = 1_024;

/// The ignored keys that this process last logged for each file and context. The record outlives
/// the clients, because a client rereads its file after every failure, and may be created again.
static LOGGED: Mutex<BTreeMap<(PathBuf, String), BTreeSet<String>>> = Mutex::new(BTreeMap::new());

/// The keys of a kubeconfig that Navarch does not apply. They are no error, because kubectl also
/// ignores unknown keys, and other programs share the file.
#[derive(Debug, Default)]
pub struct IgnoredKeys(BTreeSet<String>);

impl IgnoredKeys {
    /// Records that `key` in `section` is not applied.
    pub fn add(&mut self, section: &str, key: &str) {
        if self.0.len() < MAX_KEYS {
            self.0.insert(format!("{section}.{}", quotable(key)));
        }
    }

    /// Records each of `keys` that has a value. Two keys need no warning: `extensions`, which is
    /// meant for other programs, and `disable-compression`, which cannot change a response.
    pub fn add_all(&mut self, section: &str, keys: &BTreeMap<String, Value>) {
        for (key, value) in keys {
            let is_harmless = matches!(key.as_str(), "extensions" | "disable-compression");
            if !(is_harmless || value.is_null() || *value == "") {
                self.add(section, key);
            }
        }
    }

    /// Returns the keys in alphabetical order, each as `section.key`.
    pub fn names(&self) -> Vec<&str> {
        self.0.iter().map(String::as_str).collect()
    }

    /// Logs a warning that names the keys, unless the last one for this file and context named the
    /// same keys. Returns whether it logged one.
    pub fn warn_once(&self, path: &Path, context: &str) -> bool {
        let mut logged = LOGGED.lock();
        let source = (path.to_owned(), context.to_owned());
        if self.0.is_empty() || logged.get(&source) == Some(&self.0) {
            return false;
        }
        if logged.len() >= MAX_FILES {
            logged.clear();
        }
        logged.insert(source, self.0.clone());
        tracing::warn!(
            path = %path.display(),
            keys = %self.names().join(", "),
            "ignoring kubeconfig keys that Navarch cannot apply; correct or remove them"
        );
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignored_kubeconfig_keys_are_logged_again_only_if_they_change() {
        let folder = tempfile::tempdir().unwrap();
        let (path, mut ignored) = (folder.path().join("config"), IgnoredKeys::default());
        assert!(!ignored.warn_once(&path, ""));
        for key in ["x-k8s.io/owner", "token:very-secret"] {
            ignored.add("user", key);
            assert_eq!([ignored.warn_once(&path, ""), ignored.warn_once(&path, "")], [true, false]);
        }
        assert_eq!(ignored.names(), ["user.token", "user.x-k8s.io/owner"]);
    }
}
