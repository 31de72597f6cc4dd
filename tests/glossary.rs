//! Keeps nonstandard terms out of names, comments, messages and documentation.

use std::collections::BTreeSet;

use crate::architecture::files;

/// Words that must not appear, and the terms to use instead.
const BANNED: &[(&[&str], &str)] = &[
    (&["buy", "buys", "buying", "bought"], "launch"),
    (&["sell", "sells", "selling"], "has capacity"),
    (&["tell", "tells", "telling", "told"], "report, log, notify, return or configure"),
    (&["hear", "hears", "heard"], "receive, or last seen"),
    (&["beat", "beats", "beating"], "heartbeat"),
    (&["mend", "mends", "mended"], "fix or repair"),
    (&["figure", "figures"], "metric or measurement"),
    (&["whoever", "nobody", "somebody", "anybody", "everybody"], "the caller or the operator"),
    (&["give back", "gives back", "given back", "gave back"], "terminate"),
    (&["speak for", "speaks for"], "authenticate as"),
    (&["never served"], "never became ready"),
];

/// Names that must not be given to a type.
const BANNED_TYPES: [&str; 8] = ["Told", "Seen", "Known", "Found", "Own", "Asked", "Whom", "Means"];

/// Released names and stored texts that cannot change. Each line of the file has a path prefix and
/// the text that is allowed under that path.
const EXCEPTIONS: &str = include_str!("glossary_exceptions.txt");

const EXTENSIONS: [&str; 9] = ["rs", "proto", "md", "py", "sh", "yaml", "toml", "js", "c"];

fn exceptions() -> Vec<(&'static str, &'static str)> {
    let lines = EXCEPTIONS.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| line.split_once(' ').expect("an exception is a path and a text")).collect()
}

/// Splits `snake_case`, `CamelCase` and prose into lowercase words, each between two spaces.
fn words(line: &str) -> String {
    let mut words = String::from(" ");
    let mut previous = ' ';
    for character in line.chars().chain([' ']) {
        let starts_word = character.is_uppercase() && previous.is_lowercase();
        if (starts_word || !character.is_alphabetic()) && !words.ends_with(' ') {
            words.push(' ');
        }
        if character.is_alphabetic() {
            words.extend(character.to_lowercase());
        }
        previous = character;
    }
    words
}

/// Returns advice for the first banned term in a line.
fn advice(line: &str) -> Option<String> {
    let spaced = words(line);
    for (terms, better) in BANNED {
        let is_whole = |term: &str| {
            let bytes = spaced.as_bytes();
            let mut found = spaced.match_indices(term);
            found.any(|(at, _)| bytes[at - 1] == b' ' && bytes[at + term.len()] == b' ')
        };
        if let Some(term) = terms.iter().find(|term| spaced.contains(**term) && is_whole(term)) {
            return Some(format!("instead of \"{term}\", write {better}"));
        }
    }
    let mut tokens = line.split([' ', '<', '(', ';', ':']);
    tokens.find(|token| ["struct", "enum", "trait", "type"].contains(token))?;
    let name = tokens.next().filter(|name| BANNED_TYPES.contains(name))?;
    Some(format!("name the type `{name}` with a technical noun"))
}

#[test]
fn banned_terms_are_found_in_names_and_prose_but_not_inside_other_words() {
    for line in ["fn is_told()", "LastBeat", "// Nobody knows.", "give_back(x)", "struct Seen {"] {
        assert!(advice(line).is_some(), "{line}");
    }
    for line in ["heartbeat", "configure", "recommended", "struct SeenSet {", "LastSeen"] {
        assert_eq!(advice(line), None, "{line}");
    }
}

#[test]
fn sources_and_documentation_use_no_banned_terms() {
    let exceptions = exceptions();
    let mut unused: BTreeSet<_> = exceptions.iter().collect();
    let mut problems = Vec::new();
    for (name, text) in files(&EXTENSIONS).iter().filter(|(name, _)| name != file!()) {
        let allowed: Vec<_> =
            exceptions.iter().filter(|(path, _)| name.starts_with(path)).collect();
        for (index, line) in text.lines().enumerate() {
            let mut line = line.to_owned();
            for exception in &allowed {
                if line.contains(exception.1) {
                    line = line.replace(exception.1, " ");
                    unused.remove(exception);
                }
            }
            problems.extend(advice(&line).map(|advice| format!("{name}:{}: {advice}", index + 1)));
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
    assert!(unused.is_empty(), "remove {unused:?} from tests/glossary_exceptions.txt");
}
