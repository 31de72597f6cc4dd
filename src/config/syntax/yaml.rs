use std::fmt::Write as _;

use navarch_util::{escape_unprintable, is_invisible, is_unprintable};

use super::{
    document::{Entry, Kind, Node, Value, parse as parse_document},
    error::ConfigError,
    problem::Report,
};
use crate::provider::provider_type::ProviderType;

/// An editable YAML value. Scalars keep their original spelling, so that `1.10` stays `1.10` when
/// it is written back.
#[derive(Clone, Debug, PartialEq)]
pub enum Yaml {
    /// An empty value.
    Null,
    /// A scalar in its serialized form, including any quotes.
    Scalar(String),
    /// A sequence.
    List(Vec<Yaml>),
    /// A map that preserves key order.
    Map(Vec<(String, Yaml)>),
}

impl Yaml {
    /// Parses YAML text. `name` identifies the file in error messages.
    pub fn read(text: &str, name: &str) -> Result<Self, ConfigError> {
        let report = Report::new(name, text);
        let document = parse_document(&report, text);
        report.finish()?;
        Ok(document.as_ref().map_or(Self::Null, Self::from))
    }

    /// Creates a quoted string scalar.
    pub fn text(text: impl AsRef<str>) -> Self {
        Self::Scalar(quoted(text.as_ref()))
    }

    /// Creates a string scalar, with quotes only if it needs them.
    pub(crate) fn plain(text: &str) -> Self {
        Self::Scalar(key_text(text))
    }

    /// Returns this value, unless it is an empty list or map.
    pub(crate) fn nonempty(self) -> Option<Self> {
        (self != Self::List(Vec::new()) && self != Self::Map(Vec::new())).then_some(self)
    }

    /// Creates a map from key-value pairs.
    pub fn map<const N: usize>(entries: [(&str, Self); N]) -> Self {
        Self::Map(entries.map(|(key, value)| (key.to_owned(), value)).into())
    }

    /// Returns the value of `key`, or `None` if the key is absent or this value is not a map.
    pub fn get(&self, key: &str) -> Option<&Self> {
        match self {
            Self::Map(entries) => {
                entries.iter().find(|(name, _)| name == key).map(|(_, value)| value)
            }
            Self::Null | Self::Scalar(_) | Self::List(_) => None,
        }
    }

    /// Returns the map under `key`, creating it if necessary.
    pub fn map_mut(&mut self, key: &str) -> &mut Self {
        if !matches!(self.get(key), Some(Self::Map(_))) {
            self.set(key, Self::Map(Vec::new()));
        }
        let entries = self.entries_mut();
        let position = entries.iter().position(|(name, _)| name == key).unwrap_or(0);
        &mut entries[position].1
    }

    /// Sets `key`. If this value is not a map, it is first replaced with an empty map.
    pub fn set(&mut self, key: &str, value: Self) {
        let entries = self.entries_mut();
        match entries.iter_mut().find(|(name, _)| name == key) {
            Some((_, old)) => *old = value,
            None => entries.push((key.to_owned(), value)),
        }
    }

    /// Removes `key` if it is present.
    pub fn remove(&mut self, key: &str) {
        self.entries_mut().retain(|(name, _)| name != key);
    }

    /// Returns the map's entries. If this value is not a map, it is first replaced with an empty
    /// map.
    pub fn entries_mut(&mut self) -> &mut Vec<(String, Self)> {
        if !matches!(self, Self::Map(_)) {
            *self = Self::Map(Vec::new());
        }
        match self {
            Self::Map(entries) => entries,
            Self::Null | Self::Scalar(_) | Self::List(_) => {
                unreachable!(
                    "the YAML value was just converted to a map, so it cannot be of another type"
                )
            }
        }
    }

    /// Rewrites each provider of type `fake` as an `http` provider at `url(name)`. Providers for
    /// which `url` returns `None` are unchanged.
    pub fn serve_fake_providers(&mut self, url: impl Fn(&str) -> Option<String>) {
        let fake = Self::text(ProviderType::Fake.name());
        for (name, provider) in self.map_mut("providers").entries_mut() {
            let Some(url) = url(name).filter(|_| provider.get("type") == Some(&fake)) else {
                continue;
            };
            provider.set("type", Self::text(ProviderType::Http.name()));
            provider.set("url", Self::text(url));
            for key in ["gpu_count", "token_env", "ca_file"] {
                provider.remove(key);
            }
        }
    }

    /// Serializes this value as a YAML document.
    pub fn write(&self) -> String {
        let mut text = String::new();
        self.write_block(0, &mut text);
        text
    }

    /// Writes this value after a key or a dash, either on the same line or as an indented block.
    fn write_value(&self, indent: usize, text: &mut String) {
        match self {
            Self::Null => text.push_str(" null\n"),
            Self::Scalar(scalar) => {
                let block = literal_block(scalar, indent + 2);
                let _ = writeln!(text, " {}", block.as_ref().unwrap_or(scalar));
            }
            Self::List(items) if items.is_empty() => text.push_str(" []\n"),
            Self::Map(entries) if entries.is_empty() => text.push_str(" {}\n"),
            Self::List(_) | Self::Map(_) => {
                text.push('\n');
                self.write_block(indent + 2, text);
            }
        }
    }

    fn write_block(&self, indent: usize, text: &mut String) {
        let margin = " ".repeat(indent);
        match self {
            Self::Null => {}
            Self::Scalar(scalar) => {
                let _ = writeln!(text, "{margin}{scalar}");
            }
            Self::List(items) => {
                for item in items {
                    let mut inner = String::new();
                    item.write_value(indent, &mut inner);
                    // A nested block starts on the same line as its dash.
                    let inner = inner.trim_prefix('\n').trim_start();
                    let _ = write!(text, "{margin}- {inner}");
                }
            }
            Self::Map(entries) => {
                for (key, value) in entries {
                    let _ = write!(text, "{margin}{}:", key_text(key));
                    value.write_value(indent, text);
                }
            }
        }
    }
}

impl From<u16> for Yaml {
    fn from(number: u16) -> Self {
        Self::Scalar(number.to_string())
    }
}

impl From<&Node> for Yaml {
    fn from(node: &Node) -> Self {
        match &node.value {
            Value::Null => Self::Null,
            Value::Scalar { kind: Kind::Text, text } => Self::text(text),
            Value::Scalar { text, .. } => Self::Scalar(text.clone()),
            Value::List(items) => Self::List(items.iter().map(Self::from).collect()),
            Value::Map(entries) => {
                let entry = |entry: &Entry| (entry.key.clone(), Self::from(&entry.node));
                Self::Map(entries.iter().map(entry).collect())
            }
        }
    }
}

/// Converts a quoted string that ends in a newline to a YAML literal block, if that is lossless.
fn literal_block(quoted: &str, indent: usize) -> Option<String> {
    let text: String = serde_json::from_str(quoted).ok()?;
    let body = text.strip_suffix('\n').filter(|body| !body.is_empty() && body.trim() == *body)?;
    let is_plain =
        |letter: char| letter == '\n' || !(is_unprintable(letter) || is_invisible(letter));
    let line =
        |line: &str| format!("\n{}{line}", " ".repeat(if line.is_empty() { 0 } else { indent }));
    body.chars().all(is_plain).then(|| format!("|{}", body.lines().map(line).collect::<String>()))
}

/// Quotes `text` as a JSON string, which is also a valid double-quoted YAML scalar.
fn quoted(text: &str) -> String {
    escape_unprintable(&serde_json::Value::from(text).to_string()).into_owned()
}

/// Formats a map key, quoting it unless every YAML parser would read it as a plain string.
fn key_text(key: &str) -> String {
    let plain = key.starts_with(|letter: char| letter.is_ascii_alphabetic())
        && key
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '_' || letter == '-')
        && !matches!(
            key.to_ascii_lowercase().as_str(),
            "true" | "false" | "null" | "yes" | "no" | "on" | "off" | "y" | "n"
        );
    if plain { key.to_owned() } else { quoted(key) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yaml_round_trip_preserves_values_and_scalar_spelling() {
        let text = "a: 1.10\nb: \"1.10\"\nc: [x, ~, 08]\nd:\n  - k: |\n      two\n      lines\n    e: {}\n  - []\n'on': yes\n";
        let yaml = Yaml::read(text, "test.yaml").unwrap();
        let written = yaml.write();
        assert!(
            written.starts_with("a: 1.10\nb: \"1.10\"\nc:\n  - \"x\"\n  - null\n"),
            "{written}"
        );
        assert!(written.contains("\"on\":"), "{written}");
        assert_eq!(Yaml::read(&written, "again.yaml").unwrap(), yaml, "{written}");
    }

    #[test]
    fn yaml_editing_replaces_existing_keys_and_creates_missing_maps() {
        let mut yaml = Yaml::Null;
        yaml.map_mut("server").set("address", Yaml::text(":1"));
        yaml.map_mut("server").set("address", Yaml::text(":2"));
        yaml.set("x", 7.into());
        yaml.remove("missing");
        assert_eq!(yaml.write(), "server:\n  address: \":2\"\nx: 7\n");
    }
}
