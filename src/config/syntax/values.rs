//! Typed getters for the scalar, list and string-map values of a [`Section`].

use std::ops::{Range, RangeInclusive};

use navarch_util::excerpt;

use super::{
    document::{Entry, Kind, Node, Value},
    duration::parse_duration,
    nearest::nearest,
    section::{Section, describe},
};

/// Maximum length of a single-line string, in bytes. Setup commands have a separate limit.
const MAX_TEXT: usize = 4_096;
/// Whether a duration may be zero.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Zero {
    /// Zero is a valid value.
    Allowed,
    /// Zero is reported as an error.
    Refused,
}

/// Returns the type of a value as if it had no quotes, because templates often quote numbers.
fn unquoted(node: &Node) -> Kind {
    match &node.value {
        Value::Scalar { kind: Kind::Text, text } => {
            let number = text.parse().map(Kind::Whole).or_else(|_| text.parse().map(Kind::Number));
            number.or_else(|_| text.parse().map(Kind::Flag)).unwrap_or(Kind::Text)
        }
        Value::Scalar { kind, .. } => *kind,
        Value::Null | Value::List(_) | Value::Map(_) => Kind::Text,
    }
}

impl<'a> Section<'a> {
    /// Reads a single-line string. Numbers and booleans are returned as written.
    pub fn text(&self, key: &str) -> Option<String> {
        let entry = self.entry(key)?;
        let text = self.text_of(&self.key(key), &entry.node)?;
        Some(text.to_owned())
    }

    /// Reads a string that must be present and non-empty.
    pub fn required_text(&self, key: &str, example: &str) -> Option<String> {
        match self.has(key) {
            true => {
                let text = self.text(key)?;
                if text.is_empty() {
                    self.problem(key, format!("empty; write for example `{key}: {example}`"));
                    return None;
                }
                Some(text)
            }
            false => {
                self.missing(key, example);
                None
            }
        }
    }

    /// Reads a string that must be one of `choices`.
    pub fn choice(&self, key: &str, choices: &[&str]) -> Option<String> {
        let text = self.text(key)?;
        if choices.contains(&text.as_str()) {
            return Some(text);
        }
        let hint = match nearest(&text, choices) {
            Some(choice) => format!("did you mean `{choice}`?"),
            None => format!("one of {}", choices.join(", ")),
        };
        self.problem(key, format!("unknown value `{}`; {hint}", excerpt(&text)));
        None
    }

    fn text_of(&self, path: &str, node: &'a Node) -> Option<&'a str> {
        let Value::Scalar { text, .. } = &node.value else {
            let message = format!("expected text, found {}", describe(node));
            self.report.problem(path, node.span.clone(), message);
            return None;
        };
        if text.len() > MAX_TEXT {
            let message = format!(
                "the value is {} bytes long, but at most {MAX_TEXT} are allowed",
                text.len()
            );
            self.report.problem(path, node.span.clone(), message);
            return None;
        }
        if text.chars().any(char::is_control) {
            let message = "contains a control character or a line break; write it on one line";
            self.report.problem(path, node.span.clone(), message);
            return None;
        }
        Some(text)
    }

    /// Reads an unsigned integer within `range`.
    pub fn whole(&self, key: &str, range: RangeInclusive<u32>) -> Option<u32> {
        self.integer(key, i64::from(*range.start())..=i64::from(*range.end()))
            .and_then(|number| u32::try_from(number).ok())
    }

    /// Reads a signed integer within `range`.
    pub(crate) fn integer(&self, key: &str, range: RangeInclusive<i64>) -> Option<i64> {
        let entry = self.entry(key)?;
        let number = match unquoted(&entry.node) {
            Kind::Whole(number) => i64::try_from(number).ok(),
            Kind::Number(number) if number.fract() == 0.0 =>
            {
                #[allow(
                    clippy::cast_possible_truncation,
                    reason = "saturates, and the range is checked next"
                )]
                Some(number as i64)
            }
            _ => {
                self.wrong(key, "a whole number");
                return None;
            }
        };
        let within = number.filter(|number| range.contains(number));
        if within.is_none() {
            let written = describe(&entry.node);
            let message =
                format!("{written} is out of range: {} to {}", range.start(), range.end());
            self.problem(key, message);
        }
        within
    }

    /// Reads a floating-point number within `range`.
    pub fn number(&self, key: &str, range: RangeInclusive<f64>) -> Option<f64> {
        let entry = self.entry(key)?;
        let number = match unquoted(&entry.node) {
            #[allow(clippy::cast_precision_loss, reason = "the range is far below 2^52")]
            Kind::Whole(number) => number as f64,
            Kind::Number(number) => number,
            _ => {
                self.wrong(key, "a number");
                return None;
            }
        };
        if range.contains(&number) {
            return Some(number);
        }
        let written = describe(&entry.node);
        let message = format!("{written} is out of range: {} to {}", range.start(), range.end());
        self.problem(key, message);
        None
    }

    /// Reads a boolean.
    pub fn flag(&self, key: &str) -> Option<bool> {
        let entry = self.entry(key)?;
        if let Kind::Flag(flag) = unquoted(&entry.node) {
            return Some(flag);
        }
        self.wrong(key, "`true` or `false`");
        None
    }

    /// Reads a Go-style duration as milliseconds. `zero` selects whether a zero duration is valid.
    pub fn duration_ms(&self, key: &str, zero: Zero) -> Option<u64> {
        let entry = self.entry(key)?;
        let Value::Scalar { text, .. } = &entry.node.value else {
            self.wrong(key, "a duration such as `30s`");
            return None;
        };
        match parse_duration(text) {
            Ok(duration) if duration.is_zero() && zero == Zero::Refused => {
                self.problem(key, "must be greater than zero; omit the key to use the default");
                None
            }
            Ok(duration) => u64::try_from(duration.as_millis()).ok(),
            Err(error) => {
                self.problem(key, error.to_string());
                None
            }
        }
    }

    /// Reads a list of single-line strings.
    pub fn texts(&self, key: &str) -> Option<Vec<String>> {
        self.entry(key)?;
        let items = self.items(key);
        let texts = items.iter().filter_map(|(path, node)| self.text_of(path, node));
        Some(texts.map(str::to_owned).collect())
    }

    /// Reads a possibly multi-line string, and returns it with its byte range in the file.
    pub fn long_text(&self, key: &str, limit: usize) -> Option<(String, Range<usize>)> {
        let entry = self.entry(key)?;
        let text = self.long_text_of(&self.key(key), &entry.node, limit)?;
        Some((text.to_owned(), entry.node.span.clone()))
    }

    /// Reads file contents that are given inline under `key`. Reports an error if one of the
    /// conflicting keys in `others` is also set.
    pub(crate) fn inline_file(&self, key: &str, others: &[&str], limit: u64) -> String {
        if let Some(other) = others.iter().find(|other| self.has(key) && self.has(other)) {
            self.problem(key, format!("cannot be combined with `{other}`; keep one of them"));
        }
        self.long_text(key, limit.try_into().unwrap_or(usize::MAX)).unwrap_or_default().0
    }

    /// Reads a list of possibly multi-line strings.
    pub(crate) fn long_texts(&self, key: &str, limit: usize) -> Vec<String> {
        let items = self.items(key);
        let text = |(path, node): &(String, &'a Node)| self.long_text_of(path, node, limit);
        items.iter().filter_map(text).map(str::to_owned).collect()
    }

    fn long_text_of(&self, path: &str, node: &'a Node, limit: usize) -> Option<&'a str> {
        let Value::Scalar { text, .. } = &node.value else {
            let message = format!("expected text, found {}", describe(node));
            self.report.problem(path, node.span.clone(), message);
            return None;
        };
        let odd = |letter: char| letter.is_control() && !"\n\t\r".contains(letter);
        if text.len() > limit || text.chars().any(odd) {
            let message =
                format!("expected text of at most {limit} bytes without control characters");
            self.report.problem(path, node.span.clone(), message);
            return None;
        }
        Some(text)
    }

    /// Reads a map with string values. A null value becomes an empty string.
    pub(crate) fn text_map(&self, key: &str) -> Vec<(String, String)> {
        let Some(map) = self.free_section(key) else {
            return Vec::new();
        };
        let pair = |entry: &'a Entry| {
            let text = match entry.node.value {
                Value::Null => "",
                _ => self.text_of(&map.key(&entry.key), &entry.node)?,
            };
            Some((entry.key.clone(), text.to_owned()))
        };
        map.entries().filter_map(pair).collect()
    }
}
