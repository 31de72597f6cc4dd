use std::{
    borrow::Cow,
    io::{self, IsTerminal, Write},
};

use navarch_host::Clock;
use navarch_util::{escape_unprintable, one_line};
use serde::Serialize;
use serde_json::Value;

use super::{
    csv,
    format::Format,
    json::message_value,
    record::Record,
    table::{self, Screen},
    terminal::{CLEAR, Escapable, escaped, has_unprintable_key},
};
use crate::failure::Failure;

/// The result of one change: `text` for table output, `name` for `-o name`, and `value` for JSON
/// and YAML.
pub(crate) struct ResultLine {
    pub(crate) text: String,
    pub(crate) name: String,
    pub(crate) value: Value,
}

/// Command output that was buffered instead of printed.
#[derive(Default, PartialEq, Eq)]
pub(crate) struct Captured {
    pub(crate) output: String,
    /// The lines for stderr.
    pub(crate) notes: Vec<String>,
}

/// Writes command output to stdout in the selected format.
pub(crate) struct Printer {
    format: Format,
    screen: Screen,
    clock: Clock,
    out: Box<dyn Write + Send>,
    is_csv: bool,
    captured: Option<Captured>,
}

impl Printer {
    /// Creates a printer for stdout, detecting the terminal's width and color support.
    pub(crate) fn stdout(format: Format, clock: Clock) -> Self {
        let terminal = io::stdout().is_terminal();
        let screen = Screen {
            width: terminal.then(terminal_width).flatten(),
            color: terminal && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()),
        };
        Self::new(format, screen, clock, Box::new(io::stdout()))
    }

    /// Creates a printer that writes to `out`.
    pub(crate) fn new(
        format: Format,
        screen: Screen,
        clock: Clock,
        out: Box<dyn Write + Send>,
    ) -> Self {
        Self { format, screen, clock, out, is_csv: false, captured: None }
    }

    /// Prints records as CSV instead of their names.
    pub(crate) fn use_csv(&mut self) {
        self.is_csv = true;
    }

    /// Rereads the terminal's width, which may have changed.
    pub(crate) fn resize(&mut self) {
        self.screen.width = self.screen.width.map(|before| terminal_width().unwrap_or(before));
    }

    /// Buffers all output instead of printing it, until [`Printer::take_captured`] is called.
    pub(crate) fn capture(&mut self) {
        self.captured = Some(Captured::default());
    }

    pub(crate) fn take_captured(&mut self) -> Captured {
        self.captured.take().unwrap_or_default()
    }

    /// Prints a remark about a list to stderr.
    pub(crate) fn note(&mut self, text: &str) {
        match &mut self.captured {
            Some(captured) => captured.notes.push(text.to_owned()),
            None => message(text),
        }
    }

    /// Prints a warning from the server to stderr, on one line.
    pub(crate) fn warn(&mut self, warning: &str) {
        self.note(&one_line(&format!("warning: {warning}")));
    }

    /// Returns the selected output format.
    pub(crate) fn format(&self) -> Format {
        self.format
    }

    /// Returns the width and color support of the output.
    pub(crate) fn screen(&self) -> Screen {
        self.screen
    }

    /// Prints a list of records. If a table would have no rows, prints `empty` to stderr instead.
    pub(crate) fn list<R: Record>(&mut self, records: &[R], empty: &str) -> Result<(), Failure> {
        match self.format {
            Format::Table | Format::Wide if records.is_empty() => {
                self.note(empty);
                Ok(())
            }
            Format::Table | Format::Wide => {
                let now_ms = self.clock.wall_ms();
                let rows: Vec<_> = records.iter().map(|record| record.cells(now_ms)).collect();
                let wide = self.format == Format::Wide;
                self.line(&table::render(R::COLUMNS, &rows, wide, self.screen))
            }
            Format::Name if self.is_csv => {
                let now_ms = self.clock.wall_ms();
                self.line(&csv::line(R::csv_headers()))?;
                let mut rows = records.iter().map(|record| record.csv(now_ms));
                rows.try_for_each(|row| self.line(&csv::line(row.iter().map(table::Cell::text))))
            }
            Format::Name => records.iter().try_for_each(|record| self.line(&record.name())),
            Format::Json | Format::Yaml => {
                let values: Result<Vec<_>, _> =
                    records.iter().map(|record| message_value(R::MESSAGE, record)).collect();
                self.value(&values?)
            }
        }
    }

    /// Prints the details of one record.
    pub(crate) fn one<R: Record>(&mut self, record: &R) -> Result<(), Failure> {
        match self.format {
            Format::Table | Format::Wide => {
                let pairs = record.details(self.clock.wall_ms());
                self.line(&table::render_pairs(&pairs, self.screen))
            }
            Format::Name => self.list(std::slice::from_ref(record), ""),
            Format::Json | Format::Yaml => self.value(&message_value(R::MESSAGE, record)?),
        }
    }

    /// Prints the result of a change as `text`, `name` or `value`, depending on the output format.
    pub(crate) fn result(&mut self, text: &str, name: &str, value: &Value) -> Result<(), Failure> {
        match self.format {
            Format::Table | Format::Wide => self.line(text),
            Format::Name => self.line(name),
            Format::Json | Format::Yaml => self.value(value),
        }
    }

    /// Prints the results of several changes. If `many` is set, JSON and YAML output is a list.
    pub(crate) fn results(&mut self, lines: &[ResultLine], many: bool) -> Result<(), Failure> {
        match self.format {
            Format::Json | Format::Yaml if many => {
                let values: Vec<_> = lines.iter().map(|line| &line.value).collect();
                self.value(&values)
            }
            Format::Json | Format::Yaml | Format::Table | Format::Wide | Format::Name => {
                lines.iter().try_for_each(|line| self.result(&line.text, &line.name, &line.value))
            }
        }
    }

    /// Prints a value as YAML if that format is selected, and otherwise as JSON.
    pub(crate) fn value<T: Serialize>(&mut self, value: &T) -> Result<(), Failure> {
        let text = if self.format == Format::Yaml {
            yaml(value)
        } else {
            serde_json::to_string_pretty(value).map_err(|error| error.to_string())
        };
        let text = text
            .map_err(|error| Failure::refused(format!("cannot serialize the output: {error}")))?;
        self.line(text.trim_end())
    }

    /// Prints a YAML file as it is, or as JSON if that format is selected.
    pub(crate) fn document(&mut self, yaml: &str) -> Result<(), Failure> {
        if self.format != Format::Json {
            return self.text(&navarch_host::plain_text(yaml));
        }
        let report = navarch_config::Report::new("the file", yaml);
        let Some(document) = navarch_config::parse_document(&report, yaml) else {
            return Err(Failure::refused(format!("cannot convert to JSON: {}", report.refuse())));
        };
        self.value(&document.to_json())
    }

    /// Prints one item of a stream, as a line of JSON or as a YAML document.
    pub(crate) fn item(&mut self, value: &Value) -> Result<(), Failure> {
        if self.format == Format::Yaml {
            self.line("---")?;
            return self.value(value);
        }
        self.line(&value.to_string())
    }

    /// Prints `text` without a trailing newline. It may start with [`CLEAR`].
    pub(crate) fn text(&mut self, text: &str) -> Result<(), Failure> {
        let (clear, text) = text.strip_prefix(CLEAR).map_or(("", text), |rest| (CLEAR, rest));
        let text = &format!("{clear}{}", escaped(text, self.screen.color));
        if let Some(captured) = &mut self.captured {
            captured.output.push_str(text);
            return Ok(());
        }
        self.out.write_all(text.as_bytes())?;
        Ok(self.out.flush()?)
    }

    /// Prints `text` followed by a newline.
    pub(crate) fn line(&mut self, text: &str) -> Result<(), Failure> {
        self.text(&format!("{text}\n"))
    }
}

fn yaml(value: &impl Serialize) -> Result<String, String> {
    let plain = serde_saphyr::to_string(value).map_err(|error| error.to_string())?;
    if matches!(escape_unprintable(&plain), Cow::Borrowed(_)) {
        return Ok(plain);
    }
    let value = serde_json::to_value(value).map_err(|error| error.to_string())?;
    // The serializer cannot be made to quote a key. JSON is also YAML, and quotes every key.
    if has_unprintable_key(&value) {
        return Ok(format!("{value:#}\n"));
    }
    serde_saphyr::to_string(&Escapable(&value)).map_err(|error| error.to_string())
}

/// Prints an informational message to stderr.
pub(crate) fn message(text: &str) {
    navarch_host::log_queue::write(format!("{}\n", escape_unprintable(text)));
}

/// Returns `COLUMNS` if it is set, and otherwise the terminal's width.
fn terminal_width() -> Option<u16> {
    let set = std::env::var("COLUMNS").ok();
    set.and_then(|columns| columns.parse().ok())
        .or_else(|| comfy_table::Table::new().width())
        .filter(|columns| *columns > 0)
}
