//! The last step of all output: no unprintable character of outside text reaches the terminal.

use std::io::{self, Write};

use navarch_host::log_queue;
use navarch_util::{escape_unprintable, is_unprintable};
use serde::{Serialize, Serializer};
use serde_json::Value;
use serde_saphyr::DoubleQuoted;

/// ANSI sequence that clears the terminal and moves the cursor to the top left.
pub(crate) const CLEAR: &str = "\u{1b}[H\u{1b}[2J";
/// The styles of tables and logs: plain, bold, dim, italic and five colors. None can hide text.
const STYLES: [&str; 9] = ["0", "1", "2", "3", "31", "32", "33", "34", "35"];

/// Escapes unprintable characters, except for [`STYLES`] if the output has colors.
pub(super) fn escaped(text: &str, has_color: bool) -> String {
    let is_style = |rest: &str| {
        let code = rest.strip_prefix('[').and_then(|rest| rest.split_once('m'));
        has_color && code.is_some_and(|(code, _)| STYLES.contains(&code))
    };
    let mut parts = text.split('\u{1b}');
    let mut out = escape_unprintable(parts.next().unwrap_or_default()).into_owned();
    for part in parts {
        out.push_str(if is_style(part) { "\u{1b}" } else { "\\u001b" });
        out.push_str(&escape_unprintable(part));
    }
    out
}

/// Standard error, for a logger that writes each line at once. Writing never fails.
pub(crate) struct LogWriter {
    pub(crate) has_color: bool,
}

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        log_queue::write(escaped(&String::from_utf8_lossy(line), self.has_color));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) fn has_unprintable_key(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_unprintable_key),
        Value::Object(map) => map
            .iter()
            .any(|(key, value)| key.contains(is_unprintable) || has_unprintable_key(value)),
        _ => false,
    }
}

/// A value whose texts with unprintable characters get double quotes, the only style of YAML that
/// has escapes.
pub(super) struct Escapable<'a>(pub(super) &'a Value);

impl Serialize for Escapable<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::String(text) if text.contains(|one| is_unprintable(one) && one != '\n') => {
                DoubleQuoted(text.as_str()).serialize(out)
            }
            Value::Array(items) => out.collect_seq(items.iter().map(Escapable)),
            Value::Object(map) => {
                out.collect_map(map.iter().map(|(key, value)| (key, Escapable(value))))
            }
            other => other.serialize(out),
        }
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::Clock;
    use serde_json::json;

    use super::*;
    use crate::output::{Format, Printer, Screen};

    #[test]
    fn only_styles_of_colored_output_are_not_escaped() {
        let text = "\u{1b}[31ma\u{1b}[8m\u{1b}[2J\u{9b}";
        assert_eq!(escaped(text, true), "\u{1b}[31ma\\u001b[8m\\u001b[2J\\u009b");
        assert!(!escaped(text, false).contains(is_unprintable));
    }

    #[test]
    fn json_and_yaml_escape_every_unprintable_character_and_keep_their_values() {
        for character in ('\0'..='\u{2070}').filter(|one| is_unprintable(*one)) {
            let text = format!("a{character}b");
            let texts = json!([&text, format!("two\nlines {text}\n"), "it's \\"]);
            for (format, key) in
                [(Format::Json, &*text), (Format::Yaml, &*text), (Format::Yaml, "a")]
            {
                let value = json!({ key: texts });
                let screen = Screen { width: None, color: false };
                let mut printer =
                    Printer::new(format, screen, Clock::system(), Box::new(io::sink()));
                printer.capture();
                printer.value(&value).unwrap();
                let printed = printer.take_captured().output;
                assert!(!printed.replace(['\n', '\t'], "").contains(is_unprintable), "{printed:?}");
                assert_eq!(serde_saphyr::from_str::<Value>(&printed).unwrap(), value, "{printed}");
            }
        }
    }
}
