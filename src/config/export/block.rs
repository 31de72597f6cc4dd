use std::collections::BTreeMap;

use crate::{Yaml, format_millis, yaml::key_text};

/// A YAML map that is being written. Empty strings, lists and maps are omitted.
#[derive(Default)]
pub(crate) struct Block(Vec<(String, Yaml)>);

/// Returns a string scalar, with quotes only if it needs them.
pub(crate) fn text(value: &str) -> Yaml {
    Yaml::Scalar(key_text(value))
}

impl From<Block> for Yaml {
    fn from(block: Block) -> Self {
        Self::Map(block.0)
    }
}

impl Block {
    pub(crate) fn maybe(mut self, key: &str, value: Option<impl Into<Yaml>>) -> Self {
        self.0.extend(value.map(|value| (key.to_owned(), value.into())));
        self
    }

    pub(crate) fn merge(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    pub(crate) fn block(self, key: &str, value: Self) -> Self {
        self.maybe(key, (!value.0.is_empty()).then_some(value))
    }

    pub(crate) fn text(self, key: &str, value: &str) -> Self {
        self.maybe(key, (!value.is_empty()).then(|| text(value)))
    }

    /// Adds a number or a boolean.
    pub(crate) fn plain(self, key: &str, value: impl ToString) -> Self {
        self.maybe_plain(key, Some(value))
    }

    pub(crate) fn maybe_plain(self, key: &str, value: Option<impl ToString>) -> Self {
        self.maybe(key, value.map(|value| Yaml::Scalar(value.to_string())))
    }

    /// Adds a number or a boolean for which zero or false means unset.
    pub(crate) fn nonzero<T: Default + PartialEq + ToString>(self, key: &str, value: T) -> Self {
        self.maybe_plain(key, (value != T::default()).then_some(value))
    }

    /// Adds a duration for which zero means unset.
    pub(crate) fn duration(self, key: &str, ms: u64) -> Self {
        self.maybe_duration(key, (ms > 0).then_some(ms))
    }

    pub(crate) fn maybe_duration(self, key: &str, ms: Option<u64>) -> Self {
        self.maybe_plain(key, ms.map(format_millis))
    }

    pub(crate) fn list(self, key: &str, items: impl Iterator<Item: Into<Yaml>>) -> Self {
        let items: Vec<_> = items.map(Into::into).collect();
        self.maybe(key, (!items.is_empty()).then_some(Yaml::List(items)))
    }

    pub(crate) fn texts(self, key: &str, items: &[String]) -> Self {
        self.list(key, items.iter().map(|item| text(item)))
    }

    /// Adds a map whose keys are user-defined names.
    pub(crate) fn named<'a, V: Into<Yaml>>(
        self,
        key: &str,
        entries: impl Iterator<Item = (&'a String, V)>,
    ) -> Self {
        self.block(key, Self(entries.map(|(name, value)| (name.clone(), value.into())).collect()))
    }

    pub(crate) fn text_map(self, key: &str, map: &BTreeMap<String, String>) -> Self {
        self.named(key, map.iter().map(|(name, value)| (name, text(value))))
    }
}
