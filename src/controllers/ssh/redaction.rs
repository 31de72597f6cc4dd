//! Redacts setup commands and their output. Both may contain secrets, and failure reasons are kept
//! in the event log.

use navarch_util::truncated;

/// Maximum number of lines of a command's output to report.
const MAX_LINES: usize = 5;
const MAX_BYTES: usize = 400;

/// Substrings that mark a word as naming a secret. The word's value, or else the next word, is
/// redacted.
const SECRET: [&str; 8] =
    ["token", "secret", "passw", "passphrase", "credential", "authorization", "bearer", "key="];
const HIDDEN: &str = "***";

/// Returns only the program name of a command, because its arguments and variables may contain
/// secrets.
pub(crate) fn program(command: &str) -> &str {
    let mut words = command.lines().filter(|line| !line.trim_start().starts_with('#'));
    let mut words = words.by_ref().flat_map(str::split_whitespace);
    let word = words.find(|word| !word.contains('=')).unwrap_or("sh");
    truncated(word, 40)
}

/// Joins the last lines of `output` into one line, without control characters and secrets.
pub(crate) fn last_lines(output: &str) -> String {
    let mut lines = Vec::new();
    let mut in_key = false;
    for line in output.lines() {
        let begins = line.contains("-----BEGIN ") && line.contains("PRIVATE KEY");
        if begins || in_key {
            in_key = !line.contains("-----END ");
            if begins {
                lines.push(HIDDEN.to_owned());
            }
            continue;
        }
        let line = clean(line);
        if !line.is_empty() {
            lines.push(line);
        }
    }
    let first = lines.len().saturating_sub(MAX_LINES);
    let text = lines[first..].join("; ");
    match text.len() > MAX_BYTES {
        true => format!("\u{2026}{}", &text[text.ceil_char_boundary(text.len() - MAX_BYTES)..]),
        false => text,
    }
}

/// Removes control characters and secrets from a line.
fn clean(line: &str) -> String {
    let line: String = without_escapes(line);
    let mut words = Vec::new();
    let mut hide_next = false;
    for word in line.split_whitespace() {
        let lower = word.to_lowercase();
        let value = word.find(['=', ':']).map(|at| at + 1).filter(|at| *at < word.len());
        let is_secret = SECRET.iter().any(|secret| lower.contains(secret));
        match value {
            _ if hide_next && !is_secret => words.push(HIDDEN.to_owned()),
            Some(at) if is_secret => words.push(format!("{}{HIDDEN}", &word[..at])),
            _ => words.push(without_password(word)),
        }
        hide_next = is_secret && value.is_none();
    }
    words.join(" ")
}

/// Removes ANSI escape sequences, which start with an escape character and end with a letter.
fn without_escapes(line: &str) -> String {
    let mut text = String::with_capacity(line.len());
    let mut letters = line.chars().peekable();
    while let Some(letter) = letters.next() {
        if letter == '\u{1b}' && letters.next_if_eq(&'[').is_some() {
            let _ = letters.by_ref().find(char::is_ascii_alphabetic);
        } else {
            text.push(if letter.is_control() { ' ' } else { letter });
        }
    }
    text
}

/// Redacts the credentials in a URL such as `https://user:password@host`.
fn without_password(word: &str) -> String {
    let hidden = word.split_once("://").and_then(|(scheme, rest)| {
        let (_, host) = rest.split_once('@')?;
        Some(format!("{scheme}://{HIDDEN}@{host}"))
    });
    hidden.unwrap_or_else(|| word.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setup_command_is_reported_by_executable_name_without_its_arguments() {
        for (command, expected) in [
            ("apt-get install -y x", "apt-get"),
            ("TOKEN=abc ./install.sh --key k", "./install.sh"),
            ("# agent\n  navarch agent &", "navarch"),
            ("A=b", "sh"),
        ] {
            assert_eq!(program(command), expected, "{command}");
        }
    }

    #[test]
    fn reported_ssh_command_output_omits_secrets_and_control_characters() {
        for (output, expected) in [
            ("a\n\nb\r\nc\u{7}d\n", "a; b; c d"),
            ("1\n2\n3\n4\n5\n6\n", "2; 3; 4; 5; 6"),
            ("\u{1b}[1;31mE:\u{1b}[0m no package", "E: no package"),
            ("+ x --token abc --pool p", "+ x --token *** --pool p"),
            (
                "API_TOKEN=abc Authorization: Bearer abc d",
                "API_TOKEN=*** Authorization: Bearer *** d",
            ),
            ("get https://me:pass@host/x", "get https://***@host/x"),
            (
                "x\n-----BEGIN OPENSSH PRIVATE KEY-----\nabc\n-----END OPENSSH PRIVATE KEY-----\ny",
                "x; ***; y",
            ),
            ("-----BEGIN RSA PRIVATE KEY-----\nabc\ndef", "***"),
        ] {
            assert_eq!(last_lines(output), expected, "{output}");
        }
        let long = last_lines(&"ä".repeat(10_000));
        assert!(long.len() < MAX_BYTES + 8 && long.starts_with('\u{2026}'), "{}", long.len());
    }
}
