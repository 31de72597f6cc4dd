//! A rate of requests over time, and the CSV files that record one.

use std::path::Path;

use csv::{ReaderBuilder, StringRecord, Trim};
use navarch_util::truncated;

/// The maximum size of a file, in bytes.
const MAX_BYTES: u64 = 16 * 1024 * 1024;
/// The largest time or rate. Sums of such numbers stay finite.
pub(crate) const MAX_NUMBER: f64 = 1e15;
const COLUMNS: [&str; 2] = ["seconds", "requests_per_second"];

/// Requests per second at ascending times, in seconds since the first. There is at least one point.
#[derive(Debug, PartialEq)]
pub(crate) struct Rates(Vec<(f64, f64)>);

impl Rates {
    pub(crate) fn constant(rate: f64) -> Self {
        Self(vec![(0.0, rate)])
    }

    /// Reads a CSV file. The error names the file, the line and the remedy.
    pub(crate) fn load(path: &Path) -> Result<Self, String> {
        let text = navarch_config::read_text(path, MAX_BYTES).map_err(|error| error.to_string())?;
        Self::parse(&text).map_err(|why| format!("{}: {why}", path.display()))
    }

    /// Returns the rate at a time: interpolated between points, and constant after the last.
    pub(crate) fn at(&self, seconds: f64) -> f64 {
        let next = self.0.partition_point(|(at, _)| *at <= seconds);
        match (next.checked_sub(1).and_then(|last| self.0.get(last)), self.0.get(next)) {
            (Some((from, before)), Some((to, after))) => {
                before + (after - before) * (seconds - from) / (to - from)
            }
            (Some((_, rate)), None) | (None, Some((_, rate))) => *rate,
            (None, None) => 0.0,
        }
    }

    fn parse(text: &str) -> Result<Self, String> {
        let text = navarch_host::plain_text(text);
        // Excel may name the delimiter in a first line. Its line end stays, for the line numbers.
        let is_note = |line: &str| line.starts_with("sep=") || line.starts_with('#');
        let text: String = text
            .split_inclusive('\n')
            .map(|line| if is_note(line) { "\n" } else { line })
            .collect();
        let header = text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default();
        let delimiter = b"\t;".iter().copied().find(|one| header.as_bytes().contains(one));
        let mut reader = ReaderBuilder::new();
        reader
            .delimiter(delimiter.unwrap_or(b','))
            .has_headers(false)
            .flexible(true)
            .trim(Trim::All);
        let is_blank = |row: &StringRecord| row.iter().all(str::is_empty);
        let rows = reader.from_reader(text.as_bytes()).into_records();
        let mut rows = rows.filter(|row| !row.as_ref().is_ok_and(is_blank));
        let names = rows.next().transpose().map_err(|error| error.to_string())?.unwrap_or_default();
        let [time, rate] = COLUMNS.map(|name| column(&names, name));
        let (time, rate) = (time?, rate?);
        let mut points: Vec<(f64, f64)> = Vec::new();
        for row in rows {
            let row = row.map_err(|error| error.to_string())?;
            let at_line = |why| format!("line {}: {why}", line(&text, &row));
            if row.iter().skip(names.len()).any(|field| !field.is_empty()) {
                let why = "there are more values than columns; write numbers without commas";
                return Err(at_line(why.to_owned()));
            }
            let read = |index| number(&row, &names, index, delimiter).map_err(at_line);
            let point = (read(time)?, read(rate)?);
            if let Some((last, _)) = points.last().filter(|(last, _)| *last >= point.0) {
                let why = format!(
                    "second {} is not after second {last}; sort the rows, and keep one for each time",
                    point.0
                );
                return Err(at_line(why));
            }
            points.push(point);
        }
        let (start, _) = *points.first().ok_or("the trace has no rows; add one such as `0,120`")?;
        Ok(Self(points.into_iter().map(|(at, rate)| (at - start, rate)).collect()))
    }
}

/// Returns the line on which a row starts. The parser's position includes empty lines before it.
fn line(text: &str, row: &StringRecord) -> u64 {
    let Some(position) = row.position() else { return 0 };
    let rest = text.bytes().skip(usize::try_from(position.byte()).unwrap_or(usize::MAX));
    position.line() + rest.take_while(|byte| *byte == b'\n').count() as u64
}

fn column(names: &StringRecord, name: &str) -> Result<usize, String> {
    let mut found = names
        .iter()
        .enumerate()
        .filter(|(_, one)| one.trim_matches('"').eq_ignore_ascii_case(name));
    match (found.next(), found.next()) {
        (Some((index, _)), None) => Ok(index),
        (Some(_), Some(_)) => Err(format!("the trace has two columns `{name}`; remove one")),
        (None, _) => Err(format!(
            "the trace has no column `{name}` among {:?}; save it as UTF-8, and begin it with the line `{}`",
            truncated(&names.iter().collect::<Vec<_>>().join(", "), 80),
            COLUMNS.join(",")
        )),
    }
}

/// Reads a number. Spreadsheets that separate columns by other means may use a decimal comma, but
/// between tabs, `1,000` may also be a thousand.
fn number(
    row: &StringRecord,
    names: &StringRecord,
    index: usize,
    delimiter: Option<u8>,
) -> Result<f64, String> {
    let field = row.get(index).unwrap_or_default().trim_matches('"');
    let may_be_grouped =
        field.split_once(',').is_some_and(|(whole, rest)| whole != "0" && rest.len() == 3);
    let allows_comma = delimiter.is_some_and(|one| one == b';' || !may_be_grouped);
    let parsed = if allows_comma { field.replace(',', ".").parse() } else { field.parse() };
    parsed.ok().filter(|value| (0.0..=MAX_NUMBER).contains(value)).ok_or_else(|| {
        let (name, value) = (names.get(index).unwrap_or_default(), truncated(field, 40));
        format!("`{name}` is {value:?}; write a number from 0 to {MAX_NUMBER:e}, such as 1200.5")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_is_interpolated_from_the_first_row_on_and_constant_after_the_last() {
        let rates = Rates::parse("seconds,requests_per_second\n600,10\n700,30\n").unwrap();
        assert_eq!([0.0, 25.0, 100.0, 1e6].map(|at| rates.at(at)), [10.0, 15.0, 30.0, 30.0]);
    }

    #[test]
    fn trace_reads_the_same_however_it_was_saved() {
        for text in [
            "seconds,requests_per_second\n0,1.5\n60,2",
            "\u{feff}seconds,requests_per_second\r\n0,1.5\r\n60,2\r\n,\r\n\r\n",
            "\rSeconds, \"Requests_per_second\"\r0, \"1.5\"\r60 ,2\r",
            "sep=;\n# exported\nseconds;requests_per_second\n0;1,5\n60;2\n",
            "note\trequests_per_second\tseconds\n\"a, b\"\t1.5\t0\n\t2e0\t60\n",
        ] {
            assert_eq!(Rates::parse(text), Ok(Rates(vec![(0.0, 1.5), (60.0, 2.0)])), "{text:?}");
        }
    }

    #[test]
    fn endless_trace_is_refused_with_its_limit() {
        let error = Rates::load(Path::new("/dev/zero")).unwrap_err();
        assert!(error.contains("/dev/zero") && error.contains(&MAX_BYTES.to_string()), "{error}");
    }

    #[test]
    fn error_in_a_trace_names_the_line_and_the_value() {
        for (rows, expected) in [
            ("", "no rows"),
            ("0,1\n\n60,-2\n", "line 4: `requests_per_second` is \"-2\""),
            ("0,NaN\n", "line 2: `requests_per_second` is \"NaN\""),
            ("0\n", "line 2: `requests_per_second` is \"\""),
            ("0,1,5\n", "line 2: there are more values than columns"),
            ("0,\"1,500\"\n", "line 2: `requests_per_second` is \"1,500\""),
            ("60,1\n60,1\n", "line 3: second 60 is not after second 60"),
        ] {
            let error = Rates::parse(&format!("seconds,requests_per_second\n{rows}")).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        assert!(Rates::parse("0,1\n").unwrap_err().contains("no column `seconds`"));
        assert!(Rates::parse("seconds\trequests_per_second\n0\t1,000\n").is_err());
    }
}
