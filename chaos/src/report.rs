//! Formats the results of a run as a table or as single-line JSON.

use std::time::Duration;

use clap::ValueEnum;
use navarch_util::counted;
use serde::{Deserialize, Serialize};

/// The output format of a report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A human-readable table.
    #[default]
    Table,
    /// One JSON object.
    Json,
}

/// The results of a run.
pub trait Report: Serialize {
    /// Returns the table rows, starting with the header.
    fn rows(&self) -> Vec<Vec<String>>;

    /// Returns the violations found. Any violation fails the run.
    fn violations(&self) -> &[String];
}

/// Renders a report in the given format.
///
/// # Errors
///
/// Fails if the report cannot be serialized as JSON.
pub fn text(report: &impl Report, format: Format) -> serde_json::Result<String> {
    match format {
        Format::Json => serde_json::to_string(report),
        Format::Table => {
            let mut text = aligned(&report.rows());
            for violation in report.violations() {
                text.push_str("VIOLATION  ");
                text.push_str(violation);
                text.push('\n');
            }
            let verdict = match report.violations().len() {
                0 => "no violation".to_owned(),
                count => counted(count, "violation"),
            };
            Ok(text + &verdict)
        }
    }
}

/// Percentiles of measured durations, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Spread {
    /// The number of samples.
    pub count: usize,
    /// The median.
    pub p50_ms: f64,
    /// The 99th percentile.
    pub p99_ms: f64,
    /// The maximum.
    pub max_ms: f64,
}

impl Spread {
    /// Computes the percentiles of `durations`. All values are zero for an empty slice.
    pub fn of(durations: &[Duration]) -> Self {
        let mut sorted = durations.to_vec();
        sorted.sort_unstable();
        let at = |percent: usize| {
            let rank = (sorted.len() * percent).div_ceil(100).max(1);
            sorted.get(rank - 1).map_or(0.0, |duration| millis(*duration))
        };
        Self { count: sorted.len(), p50_ms: at(50), p99_ms: at(99), max_ms: at(100) }
    }

    /// Formats the percentiles for a table cell.
    pub fn words(&self) -> String {
        let Self { count, p50_ms, p99_ms, max_ms } = self;
        format!("p50 {p50_ms:.1} ms, p99 {p99_ms:.1} ms, max {max_ms:.1} ms ({count})")
    }
}

/// Converts a duration to milliseconds, rounded to three decimals.
pub fn millis(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e6).round() / 1e3
}

/// Converts a duration to whole milliseconds.
pub fn millis_of(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Formats rows as a table with aligned columns.
fn aligned(rows: &[Vec<String>]) -> String {
    let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<_> = (0..columns).map(width).collect();
    let mut text = String::new();
    for row in rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
        let line = cells.collect::<Vec<_>>().join("  ");
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Serialize)]
    struct TestReport {
        violations: Vec<String>,
    }

    impl Report for TestReport {
        fn rows(&self) -> Vec<Vec<String>> {
            [["kills", "1"], ["a longer one", "22"]].map(|row| row.map(str::to_owned).into()).into()
        }

        fn violations(&self) -> &[String] {
            &self.violations
        }
    }

    #[test]
    fn table_output_ends_with_violations_and_their_count() {
        let found = TestReport { violations: vec!["lost: x".to_owned()] };
        let text = text(&found, Format::Table).unwrap();
        assert_eq!(text, "kills         1\na longer one  22\nVIOLATION  lost: x\n1 violation");
        assert_eq!(super::text(&found, Format::Json).unwrap(), "{\"violations\":[\"lost: x\"]}");
    }

    #[test]
    fn p99_of_50_durations_is_the_longest_duration() {
        let durations: Vec<_> = (1..=50).rev().map(Duration::from_millis).collect();
        let spread = Spread::of(&durations);
        assert_eq!((spread.p50_ms, spread.p99_ms, spread.max_ms), (25.0, 50.0, 50.0));
        assert_eq!(Spread::of(&[]), Spread::default());
    }
}
