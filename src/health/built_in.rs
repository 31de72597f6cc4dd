//! The built-in policy, and the policies that extend it.

use std::fmt::Write as _;

use super::file::PolicyFile;

/// The default policy, used when none is configured.
pub(super) const BUILT_IN: &str = include_str!("built_in.yaml");

/// Returns a policy with the built-in rules, and with the name and the XID actions of `file`.
pub(super) fn extended_by(file: &PolicyFile) -> String {
    let name = if file.name.is_empty() { "extended-built-in" } else { &file.name };
    let mut text = format!(
        "# The rules of the built-in policy, with other actions for some XIDs.\nversion: v1\n\n\
         metadata:\n  name: {}\n\nxid_actions:\n",
        navarch_config::Yaml::text(name).write().trim()
    );
    for (code, action) in &file.xid_actions {
        let _ = writeln!(text, "  {code}: {}", action.name());
    }
    text + &BUILT_IN[BUILT_IN.find("\nrules:").unwrap_or_default()..]
}
