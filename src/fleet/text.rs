//! Interns, truncates and quotes strings.

use std::{fmt::Display, sync::Arc};

use imbl::OrdSet;
use navarch_util::truncated;

/// Maximum interned strings. Further strings are stored per record, so arbitrary input cannot grow
/// the set.
const MAX_SHARED: usize = 4096;

/// Interns strings that thousands of records repeat (providers, regions, types, pools, actors).
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedTexts(OrdSet<Arc<str>>);

impl SharedTexts {
    /// Returns the interned copy of a string.
    pub(crate) fn share(&mut self, text: &str) -> Arc<str> {
        if text.is_empty() {
            return Arc::default();
        }
        if let Some(shared) = self.0.get(text) {
            return shared.clone();
        }
        let shared: Arc<str> = Arc::from(text);
        if self.0.len() < MAX_SHARED {
            self.0.insert(shared.clone());
        }
        shared
    }
}

/// Returns a truncated copy of `text` for storage. An empty string allocates nothing.
pub(crate) fn stored(text: &str, limit: usize) -> Arc<str> {
    if text.is_empty() { Arc::default() } else { Arc::from(truncated(text, limit)) }
}

/// Joins the first `most` names and counts the others, like `a, b and 2 more`.
pub fn some_of(names: impl IntoIterator<Item: Display>, most: usize) -> String {
    let mut names = names.into_iter();
    let named: Vec<_> = names.by_ref().take(most).map(|name| name.to_string()).collect();
    match names.count() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

/// Returns `navarch VERB NAME`, with a name that is safe to paste into a shell.
pub fn shell_command(verb: &str, name: &str) -> String {
    let separator = if name.starts_with('-') { "-- " } else { "" };
    format!("navarch {verb} {separator}{}", shell_word(name))
}

/// Quotes `text` for a POSIX shell, unless it needs no quotes.
pub fn shell_word(text: &str) -> String {
    let is_plain = |one: char| one.is_ascii_alphanumeric() || "-_./:".contains(one);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text.to_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_in_a_shell_command_stays_one_argument() {
        for (name, expected) in [
            ("s1/rack-7", "s1/rack-7"),
            ("", "''"),
            ("a b;$HOME", "'a b;$HOME'"),
            ("it's", r"'it'\''s'"),
            ("--all", "-- --all"),
        ] {
            assert_eq!(shell_command("get", name), format!("navarch get {expected}"));
        }
    }

    #[test]
    fn equal_strings_share_one_allocation_and_interning_is_bounded() {
        let mut texts = SharedTexts::default();
        assert!(Arc::ptr_eq(&texts.share("pool-a"), &texts.share("pool-a")));
        for number in 0..10_000 {
            texts.share(&number.to_string());
        }
        assert_eq!(texts.0.len(), MAX_SHARED);
    }
}
