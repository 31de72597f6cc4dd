use std::{
    cell::{OnceCell, RefCell},
    collections::HashSet,
    fmt,
    ops::Range,
    sync::Arc,
};

use miette::{LabeledSpan, NamedSource, SourceCode};

/// Maximum number of problems listed for one file. Further problems are only counted.
const MAX_LISTED: usize = 50;

/// A validation error or warning, with its location in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The full key, such as `pools.training.max_nodes`. Empty if the problem concerns the whole
    /// file.
    pub key: String,
    /// A description of the problem and how to fix it.
    pub message: String,
    /// Byte range in the file.
    pub span: Range<usize>,
    /// Line number, starting at 1.
    pub line: usize,
    /// Column number in characters, starting at 1.
    pub column: usize,
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}:{}: ", self.line, self.column)?;
        if !self.key.is_empty() {
            write!(formatter, "{}: ", self.key)?;
        }
        formatter.write_str(&self.message)
    }
}

/// All validation errors in one file. Each is displayed on its own line as
/// `FILE:LINE:COLUMN: KEY: MESSAGE`. As a [`miette::Diagnostic`], each is also labeled in the
/// source text.
#[derive(Debug)]
pub struct Problems {
    source: NamedSource<Arc<str>>,
    found: Vec<Problem>,
    more: usize,
}

impl Problems {
    /// Iterates over the problems in file order. There is always at least one.
    pub fn iter(&self) -> impl Iterator<Item = &Problem> {
        self.found.iter()
    }

    /// Returns the name of the file, as passed by the caller.
    pub fn file_name(&self) -> &str {
        self.source.name()
    }
}

impl fmt::Display for Problems {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (position, problem) in self.found.iter().enumerate() {
            if position > 0 {
                formatter.write_str("\n")?;
            }
            write!(formatter, "{}:{problem}", self.source.name())?;
        }
        match self.more {
            0 => Ok(()),
            more => write!(formatter, "\n{}: and {more} more", self.source.name()),
        }
    }
}

impl std::error::Error for Problems {}

impl miette::Diagnostic for Problems {
    fn source_code(&self) -> Option<&dyn SourceCode> {
        Some(&self.source)
    }

    fn labels(&self) -> Option<Box<dyn Iterator<Item = LabeledSpan> + '_>> {
        let label = |problem: &Problem| {
            LabeledSpan::new_with_span(Some(problem.message.clone()), problem.span.clone())
        };
        Some(Box::new(self.found.iter().map(label)))
    }
}

/// A validation error or warning before its line and column are computed, which happens only if it
/// is shown to the user.
#[derive(PartialEq, Eq, Hash)]
struct Note {
    key: String,
    span: Range<usize>,
    message: String,
}

/// Collects errors and warnings while a file is read, so that all of them are reported together.
pub struct Report {
    name: String,
    text: Arc<str>,
    /// The offset of each line break.
    line_ends: OnceCell<Vec<usize>>,
    problems: RefCell<Vec<Note>>,
    warnings: RefCell<Vec<Note>>,
}

impl Report {
    /// Creates an empty report for the file `name`, whose content is `text`.
    pub fn new(name: &str, text: &str) -> Self {
        Self {
            name: name.to_owned(),
            text: Arc::from(text),
            line_ends: OnceCell::new(),
            problems: RefCell::default(),
            warnings: RefCell::default(),
        }
    }

    /// Returns a separate report for the same text, for a preliminary pass whose problems are
    /// discarded.
    pub fn scratch(&self) -> Self {
        Self::new(&self.name, &self.text)
    }

    /// Records an error, which makes the file invalid.
    pub fn problem(&self, key: &str, span: Range<usize>, message: impl Into<String>) {
        let note = Note { key: key.to_owned(), span, message: message.into() };
        self.problems.borrow_mut().push(note);
    }

    /// Records a warning about a valid but probably unintended setting.
    pub(crate) fn warning(&self, key: &str, span: Range<usize>, message: impl Into<String>) {
        let note = Note { key: key.to_owned(), span, message: message.into() };
        self.warnings.borrow_mut().push(note);
    }

    /// Returns the formatted warnings, or the errors if any were recorded.
    pub fn finish(self) -> Result<Vec<String>, Box<Problems>> {
        if !self.problems.borrow().is_empty() {
            return Err(self.refuse());
        }
        let line = |warning: &Note| format!("{}:{}", self.name, self.locate(warning));
        Ok(distinct(&self.warnings.take()).map(line).collect())
    }

    /// Returns the recorded errors in file order. At least one error must have been recorded.
    pub fn refuse(self) -> Box<Problems> {
        let notes = self.problems.take();
        let mut found: Vec<_> = distinct(&notes).collect();
        found.sort_by_key(|problem| problem.span.start);
        let more = found.len().saturating_sub(MAX_LISTED);
        let found = found.into_iter().take(MAX_LISTED).map(|note| self.locate(note)).collect();
        let source = NamedSource::new(self.name, self.text).with_language("yaml");
        Box::new(Problems { source, found, more })
    }

    /// Returns the length of the file in bytes.
    pub(crate) fn length(&self) -> usize {
        self.text.len()
    }

    /// Returns the text that `span` covers, or an empty string if the span is out of range.
    pub fn slice(&self, span: &Range<usize>) -> &str {
        self.text.get(span.clone()).unwrap_or_default()
    }

    /// Returns the 1-based number of the line on which `span` starts.
    pub(crate) fn line_of(&self, span: &Range<usize>) -> usize {
        let find = || self.text.match_indices('\n').map(|(at, _)| at).collect();
        self.line_ends.get_or_init(find).partition_point(|end| *end < span.start) + 1
    }

    fn locate(&self, Note { key, span, message }: &Note) -> Problem {
        let before = self.text.get(..span.start).unwrap_or(&self.text);
        let line_start = before.rfind('\n').map_or(0, |at| at + 1);
        let line = self.line_of(span);
        let column = before.get(line_start..).unwrap_or_default().chars().count() + 1;
        Problem { key: key.clone(), message: message.clone(), span: span.clone(), line, column }
    }
}

/// Removes duplicate errors and warnings, which occur when part of a file is read twice.
fn distinct(notes: &[Note]) -> impl Iterator<Item = &Note> {
    let mut seen = HashSet::new();
    notes.iter().filter(move |note| seen.insert(*note))
}
