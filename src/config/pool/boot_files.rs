//! The files that a pool's new machines run: custom user data, or a join script.

use std::collections::BTreeMap;

use navarch_proto::fleet::PoolSpec;

use super::MAX_USER_DATA;
use crate::{load::normalized, syntax::section::Section};

const USER_DATA_FILE: &str = "user_data_file";
const JOIN_SCRIPT_FILE: &str = "join_script_file";

/// A pool's reference to a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BootFile {
    pub(crate) pool: String,
    key: &'static str,
    /// The path as written.
    pub(crate) path: String,
}

impl BootFile {
    /// Returns the references of all pools in a configuration file.
    pub(crate) fn all(file: &Section<'_>) -> Vec<Self> {
        let Some(block) = file.free_section("pools") else { return Vec::new() };
        let mut all = Vec::new();
        for entry in block.entries() {
            let (path, span) = (block.key(&entry.key), entry.key_span.clone());
            let Some(pool) = Section::open_free(block.report, path, span, &entry.node) else {
                continue;
            };
            for key in [USER_DATA_FILE, JOIN_SCRIPT_FILE] {
                let path = pool.text(key).filter(|path| !path.is_empty());
                all.extend(path.map(|path| Self { pool: entry.key.clone(), key, path }));
            }
        }
        all
    }

    /// Returns whether its pool is one of `pools`, and lacks the file's content.
    pub(crate) fn is_missing_from(&self, pools: &[PoolSpec]) -> bool {
        pools.iter().find(|pool| pool.name == self.pool).is_some_and(|pool| match self.key {
            USER_DATA_FILE => pool.user_data.is_empty(),
            _ => pool.join_script.is_empty(),
        })
    }

    /// Copies the file's content from `files` into its pool, if that is one of `pools`.
    pub(crate) fn store(
        &self,
        files: &BTreeMap<String, String>,
        pools: &mut [PoolSpec],
    ) -> Result<(), String> {
        let Self { pool: name, key, path } = self;
        let Some(pool) = pools.iter_mut().find(|pool| pool.name == *name) else { return Ok(()) };
        let text = files.get(path).ok_or_else(|| {
            format!("the content of {path} is missing from the request; send it in `files`")
        })?;
        if *key == USER_DATA_FILE {
            pool.user_data.clone_from(text);
        } else {
            pool.join_script = join_script(text)
                .map_err(|why| format!("{path}, the `{key}` of pool `{name}`, {why}"))?;
        }
        Ok(())
    }
}

/// Reads `join_script_text`.
pub(super) fn read_join_script(pool: &Section<'_>, key: &str) -> Option<String> {
    let text = Some(pool.inline_file(key, &[JOIN_SCRIPT_FILE], MAX_USER_DATA));
    let text = text.filter(|text| !text.is_empty())?;
    join_script(&text).map_err(|why| pool.problem(key, why)).ok()
}

/// Rejects a join script in a pool whose machines do not get the default user data.
pub(super) fn check(section: &Section<'_>, pool: &PoolSpec) {
    let first = |keys: [&'static str; 2]| keys.into_iter().find(|key| section.has(key));
    let none = (pool.agent_delivery == "none").then_some("user_data: none");
    if let Some(key) = first([JOIN_SCRIPT_FILE, "join_script_text"])
        && let Some(other) = first([USER_DATA_FILE, "user_data_text"]).or(none)
    {
        let message =
            format!("is run by the default user data, which `{other}` replaces; keep one of them");
        section.problem(key, message);
    }
}

/// Returns a join script as a machine gets it. An error never quotes the script, which may contain
/// secrets.
fn join_script(text: &str) -> Result<String, String> {
    let text = normalized(text);
    // The YAML of a cloud-config either forbids these characters or reads them as line breaks.
    let is_odd = |one: &char| {
        (one.is_control() && !"\n\t".contains(*one))
            || "\u{2028}\u{2029}\u{fffe}\u{ffff}".contains(*one)
    };
    let why = if text.trim().is_empty() {
        "is empty; write the commands that join the machine, or remove the key".to_owned()
    } else if text.len() as u64 > MAX_USER_DATA {
        format!("has more than {MAX_USER_DATA} bytes; let it download the rest")
    } else if let Some(odd) = text.chars().find(is_odd) {
        format!("contains the character U+{:04X}; save it as plain UTF-8 text", u32::from(odd))
    } else if text.trim_start().starts_with("#cloud-config") {
        "is a cloud-config; write a script, or use `user_data_file`".to_owned()
    } else if text.contains("${NAVARCH_JOIN}") {
        "uses `${NAVARCH_JOIN}`, but the agent is already running when a join script starts; \
         remove the lines that start the agent"
            .to_owned()
    } else {
        return Ok(text);
    };
    Err(why)
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::FleetSpec;

    use super::*;
    use crate::{parse_fleet_with, with_pools};

    /// Reads a pool with `apply` and with `apply --pool`, and returns its join script.
    fn stored(keys: &str, file: &str) -> Result<String, String> {
        let providers = "providers: {c: {type: fake}}";
        let text = format!(
            "{providers}\npools: {{p: {{provider: c, instance_type: t, max_nodes: 1, {keys}}}}}"
        );
        let files = BTreeMap::from([("j.sh".to_owned(), file.to_owned())]);
        let script = |spec: FleetSpec| spec.pools[0].join_script.clone();
        let base = parse_fleet_with(providers, "", &files).unwrap();
        let partial = with_pools(base, &text, &files, &["p".to_owned()]);
        let whole = parse_fleet_with(&text, "", &files).map(script);
        assert_eq!(partial.ok().map(|(spec, _)| script(spec)).as_ref(), whole.as_ref().ok());
        whole.map_err(|error| error.to_string())
    }

    #[test]
    fn join_script_is_stored_without_a_byte_order_mark_or_carriage_returns() {
        for keys in ["join_script_file: j.sh", r#"join_script_text: "a\r\n\tb\r\n""#] {
            assert_eq!(stored(keys, "\u{feff}a\r\n\tb\r\n").unwrap(), "a\n\tb\n", "{keys}");
        }
    }

    #[test]
    fn join_script_that_cannot_run_is_rejected() {
        let long = "x".repeat(50_000);
        for (keys, file, expected) in [
            ("", "\n", "j.sh, the `join_script_file` of pool `p`, is empty"),
            ("", "a\0", "U+0000"),
            ("", "a\rb", "U+000D"),
            ("", long.as_str(), "more than 49152 bytes"),
            ("", "#cloud-config\n", "is a cloud-config"),
            ("", "TOKEN=${NAVARCH_JOIN}", "the agent is already running"),
            ("user_data: none", "a", "which `user_data: none` replaces"),
            ("user_data_text: b", "a", "which `user_data_text` replaces"),
            ("join_script_text: b", "a", "cannot be combined"),
        ] {
            let error = stored(&format!("join_script_file: j.sh, {keys}"), file).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn fuzz_accepted_join_script_has_only_unix_line_ends() {
        const WORDS: [&str; 5] = ["\r\n", "\r", "\u{feff}", "\u{85}", "#cloud-config"];
        let target = navarch_fuzz::Target::text("join-script", &WORDS);
        target.seed("#!/bin/sh\r\nkubeadm join\r\n").check(|input| {
            match join_script(&String::from_utf8_lossy(input)) {
                Ok(script) => assert!(!script.contains(['\r', '\0', '\u{85}'])),
                Err(why) => assert!(!why.contains("kubeadm")),
            }
        });
    }
}
