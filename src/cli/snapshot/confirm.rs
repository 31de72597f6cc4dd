use std::io::{self, BufRead as _, IsTerminal as _};

use super::file::blocking;
use crate::{failure::Failure, output::message};

/// Prompts the user to type `word`. If stdin is not a terminal, fails with a hint to pass `flag`.
pub(super) async fn confirm(question: &str, word: &str, flag: &str) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        return Err(Failure::usage(format!(
            "{question}: confirmation is required, but stdin is not a terminal"
        ))
        .help(format!("confirm with {flag}")));
    }
    message(&format!("{question}. Type {word} to continue:"));
    let typed = blocking(|| {
        let mut line = String::new();
        let read = io::stdin().lock().read_line(&mut line);
        read.map_err(|error| Failure::refused(format!("cannot read the confirmation: {error}")))?;
        Ok(line)
    });
    if typed.await?.trim() == word {
        return Ok(());
    }
    Err(Failure::refused("not confirmed; nothing was changed"))
}
