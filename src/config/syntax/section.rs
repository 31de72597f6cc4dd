use std::ops::Range;

use navarch_util::excerpt;

use super::{
    document::{Entry, Kind, Node, Value},
    nearest::nearest,
    problem::Report,
};

/// Maximum number of entries in one list or map.
const MAX_ENTRIES: usize = 10_000;

/// A YAML map that is being read. Getters return `None` for a key that is absent, null or invalid.
/// Errors go to the report, so that reading continues and finds the remaining ones.
pub struct Section<'a> {
    /// Collects the errors and warnings of the whole file.
    pub report: &'a Report,
    /// The key path of this map, such as `pools.training`. Empty at the top level.
    pub path: String,
    /// The location that is reported for missing keys.
    pub at: Range<usize>,
    entries: Vec<&'a Entry>,
}

impl<'a> Section<'a> {
    /// Opens a map and reports any key that is not in `known`. Null is treated as an empty map.
    pub fn open(
        report: &'a Report,
        path: String,
        at: Range<usize>,
        node: &'a Node,
        known: &[&str],
    ) -> Option<Self> {
        let section = Self::open_free(report, path, at, node)?;
        for entry in &section.entries {
            if !known.contains(&entry.key.as_str()) {
                section.unknown(entry, known);
            }
        }
        Some(section)
    }

    /// Returns a map without keys.
    pub(crate) fn empty(report: &'a Report) -> Self {
        Self { report, path: String::new(), at: 0..0, entries: Vec::new() }
    }

    /// Opens a map whose keys are user-defined names.
    pub fn open_free(
        report: &'a Report,
        path: String,
        at: Range<usize>,
        node: &'a Node,
    ) -> Option<Self> {
        let all: &[Entry] = match &node.value {
            Value::Null => &[],
            Value::Map(entries) => entries,
            Value::Scalar { .. } | Value::List(_) => {
                let found = describe(node);
                report.problem(
                    &path,
                    node.span.clone(),
                    format!("expected a map of keys, found {found}"),
                );
                return None;
            }
        };
        let mut section = Self { report, path, at, entries: Vec::with_capacity(all.len()) };
        if all.len() > MAX_ENTRIES {
            let message = format!("has {} keys, but at most {MAX_ENTRIES} are allowed", all.len());
            report.problem(&section.path, section.at.clone(), message);
            return None;
        }
        let mut seen = std::collections::HashMap::new();
        for entry in all {
            match seen.insert(entry.key.as_str(), entry) {
                None => section.entries.push(entry),
                Some(first) => section.duplicate(first, entry),
            }
        }
        Some(section)
    }

    fn unknown(&self, entry: &Entry, known: &[&str]) {
        let hint = match nearest(&entry.key, known) {
            Some(key) => format!("did you mean `{key}`?"),
            None => format!("valid keys: {}", known.join(", ")),
        };
        let message = format!("unknown key `{}`; {hint}", excerpt(&entry.key));
        self.report.problem(&self.key(&entry.key), entry.key_span.clone(), message);
    }

    fn duplicate(&self, first: &Entry, second: &Entry) {
        let line = self.report.line_of(&first.key_span);
        let message = format!("the key is given twice (first in line {line}); keep one");
        self.report.problem(&self.key(&second.key), second.key_span.clone(), message);
    }

    /// Returns the full path of `key` in this map.
    pub fn key(&self, key: &str) -> String {
        match self.path.is_empty() {
            true => excerpt(key),
            false => format!("{}.{}", self.path, excerpt(key)),
        }
    }

    /// Iterates over the entries in file order.
    pub fn entries(&self) -> impl Iterator<Item = &'a Entry> + '_ {
        self.entries.iter().copied()
    }

    /// Returns whether `key` is present and not null.
    pub fn has(&self, key: &str) -> bool {
        self.entry(key).is_some()
    }

    /// Returns the entry for `key`, unless it is absent or null.
    pub fn entry(&self, key: &str) -> Option<&'a Entry> {
        let found = self.entries.iter().find(|entry| entry.key == key);
        found.copied().filter(|entry| !matches!(entry.node.value, Value::Null))
    }

    /// Reports an error at the key's value, or at this section if the key is absent.
    pub fn problem(&self, key: &str, message: impl Into<String>) {
        self.report.problem(&self.key(key), self.span_of(key), message);
    }

    /// Reports a warning about a valid but probably unintended value.
    pub(crate) fn warning(&self, key: &str, message: impl Into<String>) {
        self.report.warning(&self.key(key), self.span_of(key), message);
    }

    fn span_of(&self, key: &str) -> Range<usize> {
        let entry = self.entry(key);
        entry.map_or(self.at.clone(), |entry| match entry.node.value {
            Value::Scalar { .. } => entry.node.span.clone(),
            Value::Null | Value::List(_) | Value::Map(_) => entry.key_span.clone(),
        })
    }

    /// Reports that a required key is missing.
    pub fn missing(&self, key: &str, example: &str) {
        let message = format!("missing; write for example `{key}: {example}`");
        self.report.problem(&self.key(key), self.at.clone(), message);
    }

    /// Reports a value of the wrong type.
    pub(crate) fn wrong(&self, key: &str, expected: &str) {
        let found = self.entry(key).map(|entry| describe(&entry.node)).unwrap_or_default();
        self.problem(key, format!("expected {expected}, found {found}"));
    }

    /// Opens the map under `key`, which may contain only `known` keys. Returns `None` if the key is
    /// absent or null.
    pub fn section(&self, key: &str, known: &[&str]) -> Option<Section<'a>> {
        let entry = self.entry(key)?;
        Section::open(self.report, self.key(key), entry.key_span.clone(), &entry.node, known)
    }

    /// Opens the map under `key`, which may contain any keys.
    pub fn free_section(&self, key: &str) -> Option<Section<'a>> {
        let entry = self.entry(key)?;
        Section::open_free(self.report, self.key(key), entry.key_span.clone(), &entry.node)
    }

    /// Opens each map in the list under `key`.
    pub fn sections(&self, key: &str, known: &[&str]) -> Vec<Section<'a>> {
        let open = |(path, node): (String, &'a Node)| {
            Section::open(self.report, path, self.first_key(key, node), node, known)
        };
        self.items(key).into_iter().filter_map(open).collect()
    }

    /// Returns the location of a list item's first key, which is clearer in errors than the whole
    /// item.
    fn first_key(&self, key: &str, node: &Node) -> Range<usize> {
        match &node.value {
            Value::Map(entries) if !entries.is_empty() => entries[0].key_span.clone(),
            Value::Map(_) | Value::Null => self.span_of(key),
            Value::List(_) | Value::Scalar { .. } => node.span.clone(),
        }
    }

    /// Returns the items of the list under `key`, each with its full path.
    pub(crate) fn items(&self, key: &str) -> Vec<(String, &'a Node)> {
        let Some(entry) = self.entry(key) else {
            return Vec::new();
        };
        let Value::List(items) = &entry.node.value else {
            self.wrong(key, "a list");
            return Vec::new();
        };
        if items.len() > MAX_ENTRIES {
            let message =
                format!("has {} items, but at most {MAX_ENTRIES} are allowed", items.len());
            self.problem(key, message);
            return Vec::new();
        }
        let path = self.key(key);
        let name = |(position, node)| (format!("{path}[{position}]"), node);
        items.iter().enumerate().map(name).collect()
    }
}

/// Returns a short, single-line description of a value for error messages.
pub(crate) fn describe(node: &Node) -> String {
    match &node.value {
        Value::Null => "nothing".to_owned(),
        Value::List(_) => "a list".to_owned(),
        Value::Map(_) => "a map".to_owned(),
        Value::Scalar { kind: Kind::Text, text } => format!("the text `{}`", excerpt(text)),
        Value::Scalar { text, .. } => format!("`{}`", excerpt(text)),
    }
}
