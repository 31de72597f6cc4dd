//! Lets the key `q` end a live view.

use std::io::{self, Read as _};

use navarch_host::Spawner;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};
use tokio_util::sync::CancellationToken;

/// A guard that restores the terminal's settings on drop.
pub(crate) struct QuitKey(Termios);

impl QuitKey {
    /// Cancels `stop` when the user presses `q`. Does nothing unless the process runs in the
    /// foreground of a terminal.
    pub(crate) fn watch(
        stop: CancellationToken,
        spawner: &(dyn Spawner + 'static),
    ) -> Option<Self> {
        tcgetpgrp(io::stdin()).ok().filter(|group| *group == rustix::process::getpgrp())?;
        let guard = Self(tcgetattr(io::stdin()).ok()?);
        let mut unbuffered = guard.0.clone();
        unbuffered.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        tcsetattr(io::stdin(), OptionalActions::Now, &unbuffered).ok()?;
        let read = move || {
            if io::stdin().lock().bytes().map_while(Result::ok).any(|key| key == b'q') {
                stop.cancel();
            }
        };
        spawner.on_thread("keyboard", read).ok().map(|_| guard)
    }
}

impl Drop for QuitKey {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.0);
    }
}
