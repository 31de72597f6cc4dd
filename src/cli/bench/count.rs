/// Maximum number of clients, nodes or connections that one process is expected to handle.
const MAX_COUNT: usize = 1_000_000;

/// Parses a count from 1 to `MAX_COUNT`.
pub(super) fn count(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count) if (1..=MAX_COUNT).contains(&count) => Ok(count),
        _ => Err(format!("`{text}` is not a number from 1 to {MAX_COUNT}")),
    }
}
