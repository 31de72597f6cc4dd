use std::io::{self, BufRead as _, IsTerminal as _};

use clap::{Args, builder::FalseyValueParser};

use super::{blocking::blocking, failure::Failure, output::message};

/// Maximum number of names listed in a confirmation prompt.
const NAMED: usize = 5;

/// The flags of a command that can change many machines.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Confirmation {
    /// Print what would happen, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short = 'y', env = "NAVARCH_YES", value_parser = FalseyValueParser::new())]
    pub(crate) yes: bool,
}

impl Confirmation {
    /// Returns whether to prompt for confirmation before changing `count` resources. Without a
    /// terminal there is no prompt, so that scripts need no flag.
    pub(crate) fn asks(self, count: usize) -> bool {
        count > 1 && !self.yes && io::stdin().is_terminal()
    }

    /// Prompts for confirmation of the action `what` on the resources `names`. Does nothing if
    /// [`Self::asks`] returns false.
    pub(crate) async fn ask(self, what: &str, names: &[String]) -> Result<(), Failure> {
        if !self.asks(names.len()) {
            return Ok(());
        }
        let more = if names.len() > NAMED { ", ..." } else { "" };
        let named = names[..names.len().min(NAMED)].join(", ");
        confirm(&format!("This {what} ({named}{more})"), "yes", "--yes").await
    }
}

/// Prompts the user to type `word`. If stdin is not a terminal, fails with a hint to pass `flag`.
pub(crate) async fn confirm(question: &str, word: &str, flag: &str) -> Result<(), Failure> {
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
    Err(Failure::refused("the action was not confirmed; nothing was changed"))
}
