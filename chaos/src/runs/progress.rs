use std::io::{self, IsTerminal as _, Write as _};

/// Prints progress to stderr. `of` is 0 if the total is unknown. When stderr is not a terminal,
/// prints only every tenth step and the last.
pub(super) fn print_progress(done: usize, of: usize, what: &str) {
    let terminal = io::stderr().is_terminal();
    if terminal || done.is_multiple_of(10) || done == of {
        print_step(done, of, what);
    }
}

/// Prints one step to stderr, whether or not it is a terminal.
pub(super) fn print_step(done: usize, of: usize, what: &str) {
    // A failure to print progress must not fail the run.
    let _ = match of {
        0 => writeln!(io::stderr(), "{done}: {what}"),
        of => writeln!(io::stderr(), "{done} of {of}: {what}"),
    };
}

/// Prints that part of a run was skipped, which counts as neither a pass nor a failure.
pub(super) fn skipped(what: &str, why: &str) {
    // A failed write to stderr cannot be reported anywhere.
    let _ = writeln!(io::stderr(), "SKIPPED: {what}: {why}");
}
