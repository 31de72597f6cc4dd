use prost::Message;

use super::table::{Cell, Column};

/// A protobuf message that can be printed as a table row or as a detail view.
pub(crate) trait Record: Message {
    /// The package-qualified message name.
    const MESSAGE: &'static str;
    /// The table columns for this record type.
    const COLUMNS: &'static [Column];

    /// Returns the name that identifies this record on the command line.
    fn name(&self) -> String;

    /// Returns one cell per column. Ages are computed from the wall-clock time `now_ms`.
    fn cells(&self, now_ms: u64) -> Vec<Cell>;

    /// Returns one cell for each of [`Record::csv_headers`].
    fn csv(&self, now_ms: u64) -> Vec<Cell> {
        self.cells(now_ms)
    }

    /// Returns the first line of CSV output.
    fn csv_headers() -> Vec<&'static str> {
        Self::COLUMNS.iter().map(|column| column.header).collect()
    }

    /// Returns the labels and values for the record's detail view.
    fn details(&self, now_ms: u64) -> Vec<(&'static str, Cell)> {
        Self::COLUMNS.iter().map(|column| column.header).zip(self.cells(now_ms)).collect()
    }
}
