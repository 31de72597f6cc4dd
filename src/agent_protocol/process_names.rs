//! Removes process names from the NVIDIA driver's messages, because they reveal users and jobs.

/// The maximum length of a process name in the kernel (`TASK_COMM_LEN`, less the terminator).
const MAX_NAME_CHARS: usize = 15;
/// The texts before and after a name, in an XID message and in an "API mismatch" message.
const DELIMITERS: [(&str, char); 2] = [("name=", ','), ("client '", '\'')];

/// Returns `line` with a placeholder for each process name.
pub fn remove(line: &str) -> String {
    DELIMITERS.into_iter().fold(line.to_owned(), |line, (start, end)| {
        let (mut kept, mut rest) = (String::new(), line.as_str());
        while let Some((before, name)) = rest.split_once(start) {
            // The placeholder has the maximum length, so that a second pass removes nothing more.
            kept.extend([before, start, "(name withheld)"]);
            rest = &name[name_length(name, end)..];
        }
        kept + rest
    })
}

/// Returns the length of the name that starts `text`. A name may contain its own delimiter, so the
/// longest possible one is assumed.
fn name_length(text: &str, end: char) -> usize {
    let near = text.char_indices().take(MAX_NAME_CHARS + 1).filter(|(_, one)| *one == end);
    near.map(|(at, _)| at).max().or_else(|| text.find(end)).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::remove;

    #[test]
    fn process_names_are_removed_and_the_fault_is_kept() {
        for (line, expected) in [
            ("79, pid=1, name=ann, GPU has fallen off", "79, pid=1, name=@, GPU has fallen off"),
            ("name=a, b é, Uncontained: FBHUB, RST", "name=@, Uncontained: FBHUB, RST"),
            ("name=a-name-of-more-than-15, Ch 8, intr", "name=@, Ch 8, intr"),
            ("name=cut-o", "name=@"),
            ("the client 'ann's' (pid 7) has", "the client '@' (pid 7) has"),
            ("64, Row remapping failure", "64, Row remapping failure"),
        ] {
            let expected = expected.replace('@', "(name withheld)");
            assert_eq!([remove(line), remove(&expected)], [expected.as_str(); 2]);
        }
    }
}
