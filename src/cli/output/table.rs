use comfy_table::{
    Attribute, Cell as TableCell, Color, ContentArrangement, Row, Table, TableStyle,
};
use navarch_util::one_line;

/// The severity of a cell's value, which determines its color.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CellStyle {
    /// No color.
    #[default]
    Plain,
    /// A healthy value, shown in green.
    Good,
    /// A value that may need attention, shown in yellow.
    Warning,
    /// A failure, shown in red.
    Bad,
}

/// One value in a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cell {
    text: String,
    style: CellStyle,
}

impl Cell {
    /// Creates a cell with the given style.
    pub(crate) fn styled(text: impl Into<String>, style: CellStyle) -> Self {
        Self { text: printable(&text.into()), style }
    }

    /// Returns the cell's text.
    pub(crate) fn text(&self) -> &str {
        &self.text
    }
}

impl<T: Into<String>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self::styled(text, CellStyle::Plain)
    }
}

/// A column of a table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Column {
    /// The column's header text.
    pub(crate) header: &'static str,
    /// Whether the column appears only with `-o wide`.
    pub(crate) wide: bool,
}

impl Column {
    /// Creates a column that is always shown.
    pub(crate) const fn always(header: &'static str) -> Self {
        Self { header, wide: false }
    }

    /// Creates a column that is shown only with `-o wide`.
    pub(crate) const fn wide(header: &'static str) -> Self {
        Self { header, wide: true }
    }
}

/// The width and color support of the output device.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Screen {
    /// Line width that rows are truncated to, or `None` for a file or pipe.
    pub(crate) width: Option<u16>,
    /// Whether to use ANSI colors.
    pub(crate) color: bool,
}

/// Renders a table. Wide-only columns are included if `wide` is set.
pub(crate) fn render(columns: &[Column], rows: &[Vec<Cell>], wide: bool, screen: Screen) -> String {
    let shown = |index: &usize| columns.get(*index).is_some_and(|column| wide || !column.wide);
    let mut table = Table::new();
    table.load_style(TableStyle::new());
    table.force_no_tty();
    if screen.color {
        table.enforce_styling();
    }
    if let Some(width) = screen.width {
        table
            .set_content_arrangement(ContentArrangement::Dynamic)
            .set_width(width)
            .set_truncation_indicator("…");
    }
    let headers = (0..columns.len()).filter(shown).map(|index| {
        let cell = TableCell::new(columns[index].header);
        if screen.color {
            return cell.add_attribute(Attribute::Bold);
        }
        cell
    });
    table.set_header(single_line_row(headers.collect()));
    for row in rows {
        let cells = (0..row.len()).filter(shown).map(|index| cell(&row[index], screen));
        table.add_row(single_line_row(cells.collect()));
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    table.trim_fmt()
}

/// Renders label-value pairs, one per line.
pub(crate) fn render_pairs(pairs: &[(&str, Cell)], screen: Screen) -> String {
    let width = pairs.iter().map(|(name, _)| name.chars().count()).max();
    let width = width.unwrap_or(0) + 2;
    let mut text = String::new();
    for (name, value) in pairs {
        let label = format!("{name}:");
        let value = match (screen.color, ansi_color(value.style)) {
            (true, Some(code)) => format!("\u{1b}[{code}m{}\u{1b}[0m", value.text),
            _ => value.text.clone(),
        };
        text.push_str(format!("{label:width$}{value}").trim_end());
        text.push('\n');
    }
    text.truncate(text.trim_end().len());
    text
}

fn single_line_row(cells: Vec<TableCell>) -> Row {
    let mut row = Row::from(cells);
    row.max_height(1);
    row
}

fn cell(cell: &Cell, screen: Screen) -> TableCell {
    let shown = TableCell::new(&cell.text);
    let color = match cell.style {
        CellStyle::Plain => return shown,
        CellStyle::Good => Color::Green,
        CellStyle::Warning => Color::Yellow,
        CellStyle::Bad => Color::Red,
    };
    if screen.color { shown.fg(color) } else { shown }
}

fn ansi_color(style: CellStyle) -> Option<u8> {
    match style {
        CellStyle::Plain => None,
        CellStyle::Good => Some(32),
        CellStyle::Warning => Some(33),
        CellStyle::Bad => Some(31),
    }
}

fn printable(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { one_line(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COLUMNS: [Column; 3] =
        [Column::always("ID"), Column::always("Status"), Column::wide("Reason")];

    fn rows() -> Vec<Vec<Cell>> {
        vec![
            vec!["node-1".into(), Cell::styled("active", CellStyle::Good), "".into()],
            vec![
                "node-22".into(),
                Cell::styled("unhealthy", CellStyle::Bad),
                "XID 79\nfell off".into(),
            ],
        ]
    }

    #[test]
    fn table_aligns_columns_and_hides_wide_columns_by_default() {
        let narrow = render(&COLUMNS, &rows(), false, Screen::default());
        let wide = render(&COLUMNS, &rows(), true, Screen::default());
        assert_eq!(narrow, "ID       Status\nnode-1   active\nnode-22  unhealthy");
        assert_eq!(
            wide,
            "ID       Status     Reason\nnode-1   active     -\nnode-22  unhealthy  XID 79 fell off"
        );
    }

    #[test]
    fn table_rows_are_truncated_to_screen_width() {
        let long = "a long reason without an end that goes on and on over the edge of the screen";
        let rows = vec![vec!["node-1".into(), "active".into(), long.into()]];
        let screen = Screen { width: Some(50), color: false };
        let text = render(&COLUMNS, &rows, true, screen);
        assert_eq!(text.lines().count(), 2, "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 50), "{text}");
        assert!(text.contains("node-1") && text.contains('…'), "{text}");
    }

    #[test]
    fn table_uses_ansi_colors_only_if_enabled() {
        let plain = render(&COLUMNS, &rows(), false, Screen::default());
        let colored = render(&COLUMNS, &rows(), false, Screen { width: None, color: true });
        assert!(!plain.contains('\u{1b}'));
        assert!(colored.contains('\u{1b}'));
        let pairs = [("Status", Cell::styled("lost", CellStyle::Bad)), ("ID", "x".into())];
        assert_eq!(render_pairs(&pairs, Screen::default()), "Status: lost\nID:     x");
    }
}
