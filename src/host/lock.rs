pub use std::sync::MutexGuard;
use std::sync::{self, PoisonError};

/// A mutex that stays usable after a thread has panicked while holding it. A replica survives the
/// panic of a plugin or a controller, and its other tasks must not fail in turn.
#[derive(Debug, Default)]
pub struct Mutex<T>(sync::Mutex<T>);

impl<T> Mutex<T> {
    /// Creates an unlocked mutex.
    pub const fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }

    /// Blocks until the mutex is free, and locks it.
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the value without locking.
    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }

    /// Consumes the mutex, and returns its value.
    pub fn into_inner(self) -> T {
        self.0.into_inner().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    #[test]
    fn mutex_stays_usable_after_a_panic_of_its_holder() {
        let mutex = Mutex::new(0);
        let result = catch_unwind(|| {
            let mut value = mutex.lock();
            *value = 1;
            panic!("a plugin failed");
        });
        assert!(result.is_err());
        assert_eq!(*mutex.lock(), 1);
    }
}
