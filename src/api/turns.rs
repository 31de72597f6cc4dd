//! Spreads the registrations of many agents over time.

use std::{ops::Add, time::Duration};

/// A queue of evenly spaced times of type `T`.
#[derive(Debug)]
pub(crate) struct Turns<T> {
    /// The earliest time that is not taken yet.
    next: Option<T>,
}

impl<T> Default for Turns<T> {
    fn default() -> Self {
        Self { next: None }
    }
}

impl<T: Copy + Ord + Add<Duration, Output = T>> Turns<T> {
    /// Takes the next free time and the `spacing` after it, if that time is less than `within` away.
    pub(crate) fn take(&mut self, now: T, spacing: Duration, within: Duration) -> Option<T> {
        let turn = self.next.map_or(now, |next| next.max(now));
        if turn >= now + within {
            return None;
        }
        self.next = Some(turn + spacing);
        Some(turn)
    }
}
