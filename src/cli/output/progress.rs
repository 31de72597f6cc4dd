use indicatif::ProgressBar;

use super::printer::message;

/// Shows progress on stderr: as a spinner on a terminal, and otherwise as one line per update.
pub(crate) struct Progress {
    bar: Option<ProgressBar>,
}

impl Progress {
    /// Creates a progress indicator with no message.
    pub(crate) fn start() -> Self {
        let bar = ProgressBar::new_spinner();
        // `indicatif` hides the spinner if stderr is not a terminal.
        let bar = (!bar.is_hidden()).then_some(bar);
        Self { bar }
    }

    /// Shows a new progress message.
    pub(crate) fn update(&self, text: &str) {
        match &self.bar {
            Some(bar) => {
                bar.set_message(text.to_owned());
                bar.tick();
            }
            None => message(text),
        }
    }

    /// Removes the spinner from the terminal.
    pub(crate) fn finish(self) {
        if let Some(bar) = self.bar {
            bar.finish_and_clear();
        }
    }
}
