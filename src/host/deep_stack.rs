use std::{io, thread};

/// Runs `body` on a new thread with `stack_bytes` of stack, and blocks until it finishes. Use this
/// for parsers that recurse as deeply as their input is nested.
///
/// # Errors
///
/// Fails if the thread cannot be started or `body` panics.
pub fn with_deep_stack<T: Send>(
    name: &str,
    stack_bytes: usize,
    body: impl FnOnce() -> T + Send,
) -> io::Result<T> {
    thread::scope(|scope| {
        let builder = thread::Builder::new().name(name.to_owned());
        let running = builder.stack_size(stack_bytes).spawn_scoped(scope, body)?;
        let panicked = |_| io::Error::other(format!("the thread `{name}` panicked"));
        running.join().map_err(panicked)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn depth(levels: u64) -> u64 {
        let padding = std::hint::black_box([levels; 64]);
        match levels {
            0 => 0,
            _ => 1 + depth(levels - 1) + padding[0] - levels,
        }
    }

    #[test]
    fn deep_recursion_succeeds_with_a_large_stack() {
        let levels = with_deep_stack("deep", 64 << 20, || depth(50_000)).expect("runs");
        assert_eq!(levels, 50_000);
    }

    #[test]
    fn panic_on_the_large_stack_thread_is_returned_as_an_error() {
        let result = with_deep_stack("panics", 1 << 20, || assert!(std::hint::black_box(false)));
        assert!(result.is_err());
    }
}
