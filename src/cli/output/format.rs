use clap::ValueEnum;
use serde::Deserialize;

/// An output format that every command supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    #[default]
    Table,
    Wide,
    Json,
    Yaml,
    Name,
}

/// The value of `--output`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FormatChoice {
    /// A table that fits the terminal width.
    Table,
    /// A table with all columns.
    Wide,
    /// JSON; lists are printed as arrays.
    Json,
    /// YAML, with the same structure as JSON.
    Yaml,
    /// Names only, one per line.
    Name,
    /// All columns of a list, separated by commas.
    Csv,
}

impl From<FormatChoice> for Format {
    fn from(choice: FormatChoice) -> Self {
        match choice {
            FormatChoice::Table => Self::Table,
            FormatChoice::Wide => Self::Wide,
            FormatChoice::Json => Self::Json,
            FormatChoice::Yaml => Self::Yaml,
            // CSV is treated like `-o name`, because both print one line per record, without totals
            // or summaries.
            FormatChoice::Name | FormatChoice::Csv => Self::Name,
        }
    }
}
