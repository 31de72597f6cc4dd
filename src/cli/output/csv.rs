//! CSV, quoted as in RFC 4180.

/// A spreadsheet evaluates a cell that starts with one of these characters:
/// <https://owasp.org/www-community/attacks/CSV_Injection>.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Formats a table row as one CSV line. The cells must not contain line breaks.
pub(super) fn line<'a>(cells: impl IntoIterator<Item = &'a str>) -> String {
    cells.into_iter().map(field).collect::<Vec<_>>().join(",")
}

fn field(text: &str) -> String {
    // The dash that tables show for an empty cell becomes an empty CSV field.
    if text == "-" {
        return String::new();
    }
    // Formulas are also escaped after each semicolon, because spreadsheets in many locales treat it
    // as a cell separator.
    let text = text.split(';').map(without_formula).collect::<Vec<_>>().join(";");
    if text.contains([',', '"', ';']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

fn without_formula(text: &str) -> String {
    let start = text.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '"');
    if start.starts_with(FORMULA_STARTS) { format!("'{text}") } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_output_quotes_cells_with_separators_and_escapes_spreadsheet_formulas() {
        let cells = ["n-1", "-", "a, \"b\"", "=1+1", " @SUM(A1)", "x;-2+3"];
        assert_eq!(line(cells), r#"n-1,,"a, ""b""",'=1+1,' @SUM(A1),"x;'-2+3""#);
    }
}
