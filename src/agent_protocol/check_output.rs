//! Reads the result of an active check from its program's output, which is a line of JSON or the
//! table of nccl-tests.
//!
//! Sources: NVIDIA/nccl-tests from 2017 to 2.19.6. `src/common.cu` and `src/util.cu` print the
//! table. They print a row in up to three pieces: the size and type, the out-of-place columns and
//! the in-place columns. Log lines can appear between the pieces, without a space before them.

use navarch_util::counted;
use serde_json::Value;

/// The line that agents put in place of the middle of a long output.
const GAP: &str = "[...]";
/// The start of the summary line that closes an nccl-tests table.
const CLOSING: &str = "Out of bounds values";
/// The end of the label that `mpirun --tag-output` puts before each piece of a line.
const MPI_TAG: &str = "<stdout>:";
const BYTES_PER_GB: f64 = 1e9;

/// The result that was parsed from the output of an active check's program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckOutput {
    /// The program completed a measurement.
    Measured {
        /// The bus bandwidth, which is never 0.
        bytes_per_second: u64,
        /// The largest message size that was tested, or 0 if the program does not report it.
        size_bytes: u64,
    },
    /// The program detected data corruption. The message includes the number of wrong values, if
    /// known.
    Wrong(String),
    /// The output has an nccl-tests table or a JSON result, but no usable measurement. The string
    /// gives the reason.
    Incomplete(String),
    /// The output has neither a table nor a JSON result.
    Nothing,
}

/// Parses the result of an active check from its program's output.
///
/// Reported data corruption takes precedence over everything else, and the last JSON result takes
/// precedence over an nccl-tests table. A table's result is the out-of-place bus bandwidth at its
/// largest message size.
pub fn parse(output: &str) -> CheckOutput {
    let (mut table, mut json) = (Table::default(), None);
    let lines = output.trim_start_matches('\u{feff}').lines().flat_map(|line| line.split('\r'));
    for piece in lines.flat_map(|line| line.split(MPI_TAG)) {
        if piece.trim() == GAP {
            table.skip_gap();
            continue;
        }
        let piece = without_labels(piece);
        match parse_json(piece) {
            Some(wrong @ CheckOutput::Wrong(_)) => return wrong,
            Some(result) => json = Some(result),
            None => table.read(piece),
        }
    }
    match table.result() {
        wrong @ CheckOutput::Wrong(_) => wrong,
        other => json.unwrap_or(other),
    }
}

/// Removes the prefixes that job launchers such as `srun` add to a line, such as `3:` or `[3]`.
fn without_labels(line: &str) -> &str {
    let mut rest = line.trim();
    while let Some((label, after)) = rest.split_once(char::is_whitespace) {
        if label.starts_with(['{', '#']) || !label.ends_with([':', ']']) {
            break;
        }
        rest = after.trim_start();
    }
    rest
}

/// Parses a JSON result line. Returns `None` for any other line.
fn parse_json(line: &str) -> Option<CheckOutput> {
    if !line.starts_with('{') || !(line.contains("\"busbw\"") || line.contains("\"wrong\"")) {
        return None;
    }
    let Ok(fields) = serde_json::from_str::<Value>(line) else {
        return Some(incomplete("the check's result line is not valid JSON"));
    };
    let amount = |name: &str| fields[name].as_f64().filter(|value| *value >= 0.0);
    match (&fields["wrong"], amount("wrong")) {
        (Value::Bool(true), _) => return Some(wrong_values("the check found wrong values")),
        (_, Some(count)) if count > 0.0 => return Some(counted_wrong_values(count)),
        (Value::Null | Value::Bool(false), _) | (_, Some(_)) => {}
        _ => return Some(incomplete("the JSON result's field `wrong` must be a whole number")),
    }
    let size = if fields["size"].is_null() { Some(0.0) } else { amount("size") };
    Some(match (amount("busbw"), size) {
        (Some(busbw), Some(size)) => measured(busbw, whole(size)),
        (None, _) => incomplete("the check's JSON result has no numeric `busbw` field (in GB/s)"),
        (_, None) => incomplete("`size` in the check's JSON result is not a number of bytes"),
    })
}

fn measured(busbw: f64, size_bytes: u64) -> CheckOutput {
    match whole(busbw * BYTES_PER_GB) {
        0 => {
            incomplete("the bus bandwidth is 0, which happens with one GPU or very small messages")
        }
        u64::MAX => incomplete("the bus bandwidth is too large; the check must report it in GB/s"),
        bytes_per_second => CheckOutput::Measured { bytes_per_second, size_bytes },
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
fn whole(value: f64) -> u64 {
    value.round() as u64
}

fn incomplete(reason: &str) -> CheckOutput {
    CheckOutput::Incomplete(reason.to_owned())
}

fn wrong_values(text: &str) -> CheckOutput {
    CheckOutput::Wrong(text.to_owned())
}

fn counted_wrong_values(count: f64) -> CheckOutput {
    let count = whole(count.ceil());
    CheckOutput::Wrong(format!("the check found {}", counted(count, "wrong value")))
}

fn number(cell: &str) -> Option<f64> {
    cell.parse().ok().filter(|value: &f64| value.is_finite() && *value >= 0.0)
}

/// The column positions in an nccl-tests table. A row has a group of columns for out-of-place
/// operation, which starts with the time, and usually the same group again for in-place operation.
#[derive(Clone, Copy)]
struct Layout {
    /// The number of columns before the out-of-place measurements.
    leading: usize,
    /// The position of the `redop` (reduction operation) column. Some versions of nccl-tests leave
    /// it blank for collectives that do no reduction.
    operation: Option<usize>,
    group_width: usize,
    /// The position of the `busbw` column within a column group.
    busbw: usize,
    /// The position of the `#wrong` column within a column group. Old versions of nccl-tests have
    /// `error` instead, which is a rounding error.
    wrong: Option<usize>,
}

impl Layout {
    fn of_header(cells: &[&str]) -> Option<Self> {
        let first = cells.iter().position(|cell| ["size", "bytes"].contains(cell))?;
        let is_time = |cell: &&str| ["time", "cputime"].contains(cell);
        let leading = cells[first..].iter().position(is_time)?;
        let rest = &cells[first + leading..];
        let group_width = rest[1..].iter().position(is_time).map_or(rest.len(), |at| at + 1);
        let column = |name: &str| rest[..group_width].iter().position(|cell| *cell == name);
        let operation = cells[first..].iter().position(|cell| *cell == "redop");
        Some(Self {
            leading,
            operation,
            group_width,
            busbw: column("busbw")?,
            wrong: column("#wrong"),
        })
    }

    /// Returns the number of cells before the out-of-place columns, given the first cells of a row.
    fn leading_in(&self, cells: &[&str]) -> usize {
        let operation = self.operation.and_then(|at| cells.get(at));
        let is_blank = operation.is_some_and(|cell| cell.parse::<f64>().is_ok());
        self.leading.saturating_sub(is_blank.into())
    }

    /// Infers the layout from part of a row if the table's header is missing. The out-of-place
    /// columns start with a time in microseconds, followed by the size divided by that time, in
    /// GB/s.
    fn infer(cells: &[&str], size: u64) -> Option<Self> {
        let leading = cells.windows(3).position(|cells| {
            matches!(
                (number(cells[0]), number(cells[1]), number(cells[2])),
                (Some(time), Some(algbw), Some(_))
                    if time > 0.0 && (size as f64 / time / 1e3 - algbw).abs() <= 0.01 + algbw / 50.0
            )
        })?;
        Some(Self { leading, operation: None, group_width: cells.len(), busbw: 2, wrong: None })
    }
}

#[derive(Clone, Copy)]
struct Row {
    size: u64,
    busbw: Option<f64>,
}

/// The parser's state for the most recent nccl-tests table.
#[derive(Default)]
struct Table {
    layout: Option<Layout>,
    /// The current row, which later output may continue.
    current: Option<Row>,
    largest: Option<Row>,
    has_measurements: bool,
    is_closed: bool,
    has_gap: bool,
    /// Whether the next line follows omitted output, and so may lack its beginning.
    follows_gap: bool,
    /// The number of corrupt values, summed over the `#wrong` columns of all nccl-tests tables.
    wrong: f64,
    /// Whether the summary line of any nccl-tests table reported a failure.
    has_failed: bool,
}

impl Table {
    /// Handles omitted output. An unfinished table's rows are discarded, because rows with larger
    /// message sizes may have been omitted.
    fn skip_gap(&mut self) {
        if !self.is_closed {
            (self.current, self.largest, self.has_gap) = (None, None, true);
        }
        self.follows_gap = true;
    }

    fn read(&mut self, line: &str) {
        let may_be_cut = std::mem::take(&mut self.follows_gap);
        let cells: Vec<&str> = line.split_whitespace().collect();
        if let Some((_, rest)) = line.split_once(CLOSING) {
            return self.close(rest);
        }
        if let Some(layout) = Layout::of_header(&cells) {
            let Self { wrong, has_failed, .. } = *self;
            *self = Self { layout: Some(layout), wrong, has_failed, ..Self::default() };
            return;
        }
        let starts_row = match row_start(&cells) {
            Some((size, count)) if may_be_cut && !size.is_multiple_of(count) => return,
            Some((size, _)) => {
                self.current = Some(Row { size, busbw: None });
                true
            }
            None => false,
        };
        self.read_groups(&cells, starts_row);
    }

    fn read_groups(&mut self, cells: &[&str], starts_row: bool) {
        let Some(mut row) = self.current else { return };
        if let Some(layout) = self.layout.or_else(|| Layout::infer(cells, row.size)) {
            let groups =
                cells.get(if starts_row { layout.leading_in(cells) } else { 0 }..).unwrap_or(&[]);
            for group in groups.chunks(layout.group_width) {
                let value = |at: usize| group.get(at).and_then(|cell| number(cell));
                if !(0..=layout.busbw).all(|at| value(at).is_some()) {
                    break;
                }
                row.busbw = row.busbw.or(value(layout.busbw));
                self.wrong += layout.wrong.and_then(value).unwrap_or(0.0);
                // A row after an nccl-tests summary line starts another table, whose header is
                // missing.
                if std::mem::take(&mut self.is_closed) {
                    self.largest = None;
                }
                self.has_measurements = true;
            }
        }
        self.current = Some(row);
        if !self.is_closed && self.largest.is_none_or(|largest| row.size >= largest.size) {
            self.largest = Some(row);
        }
    }

    /// Parses the result at the end of an nccl-tests summary line, such as ` : 0 OK`.
    fn close(&mut self, rest: &str) {
        let verdict = rest.split_whitespace().nth(2).unwrap_or_default();
        let has_failed = verdict.starts_with("FAILED");
        if has_failed || verdict.starts_with("OK") {
            self.has_failed |= has_failed;
            (self.current, self.is_closed) = (None, true);
        }
    }

    fn result(&self) -> CheckOutput {
        if self.wrong > 0.0 {
            return counted_wrong_values(self.wrong);
        }
        if self.has_failed {
            return wrong_values("the check found values that are out of bounds");
        }
        match (self.is_closed, self.largest) {
            (false, _) if self.layout.is_none() && !self.has_measurements => CheckOutput::Nothing,
            (false, _) => {
                incomplete("the nccl-tests table is truncated: its closing line is missing")
            }
            (true, Some(Row { size, busbw: Some(busbw) })) => measured(busbw, size),
            (true, Some(_)) => {
                incomplete("the nccl-tests row of the largest message size has no bus bandwidth")
            }
            (true, None) if self.has_gap => incomplete(
                "the check's output is so long that the nccl-tests table's last rows were dropped; \
                 lower NCCL_DEBUG",
            ),
            (true, None) => incomplete("the nccl-tests table has no rows"),
        }
    }
}

/// Returns the size and the element count if the cells are the start of a row.
fn row_start(cells: &[&str]) -> Option<(u64, u64)> {
    let [size, count, element_type, ..] = cells else { return None };
    let numbers = size.parse().ok().zip(count.parse().ok());
    numbers.filter(|_| element_type.starts_with(|first: char| first.is_ascii_lowercase()))
}

#[cfg(test)]
#[path = "check_output_test.rs"]
mod tests;
