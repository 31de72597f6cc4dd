//! Command output.
//!
//! | module | contents |
//! |---|---|
//! | `format` | the output formats |
//! | `printer` | writes records in the selected format |
//! | `terminal` | escapes for unprintable characters, in every format |
//! | `progress` | progress messages on stderr |
//! | `record` | the trait for messages that can be shown as table rows |
//! | `table` | tables that fit the terminal width |
//! | `csv` | tables for spreadsheets |
//! | `topic` | labels for the topics of findings and provider checks |
//! | `json` | conversion of protobuf messages to JSON |
//! | `age` | human-readable times and durations |

pub(crate) mod age;
mod csv;
mod format;
mod json;
mod printer;
mod progress;
mod record;
mod table;
mod terminal;
mod topic;

pub(crate) use format::{Format, FormatChoice};
pub(crate) use json::{message_value, read_message};
pub(crate) use printer::{Printer, ResultLine, message};
pub(crate) use progress::Progress;
pub(crate) use record::Record;
pub(crate) use table::{Cell, CellStyle, Column, Screen, render, render_pairs};
pub(crate) use terminal::{CLEAR, LogWriter};
pub(crate) use topic::topic_label;

/// Formats labels as `k=v,k=v`, sorted by name.
pub(crate) fn labels<'a>(labels: impl IntoIterator<Item = (&'a String, &'a String)>) -> String {
    let mut pairs: Vec<_> = labels.into_iter().collect();
    pairs.sort();
    let pairs: Vec<_> = pairs.iter().map(|(name, value)| format!("{name}={value}")).collect();
    pairs.join(",")
}
