use clap::ValueEnum;
use serde::Deserialize;

/// The format of command output on stdout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    /// A table that fits the terminal width.
    #[default]
    Table,
    /// A table with all columns.
    Wide,
    /// JSON; lists are printed as arrays.
    Json,
    /// YAML, with the same structure as JSON.
    Yaml,
    /// Names only, one per line.
    Name,
}
