//! Classifies the words of a text by whether they can be secrets.

/// Returns whether a character separates two words.
pub(super) fn is_separator(character: char) -> bool {
    !character.is_alphanumeric() && !"-_".contains(character)
}

/// Returns whether a word consists of ordinary words, numbers and short codes such as `h100`.
/// Generated keys and tokens do not.
pub(super) fn is_plain(word: &str) -> bool {
    let is_word = |part: &str| {
        part.chars().all(char::is_uppercase)
            || (part.starts_with(char::is_alphabetic)
                && part.chars().skip(1).all(char::is_lowercase))
    };
    let is_quantity = |part: &str| part.chars().all(|one| "0123456789hmsZ".contains(one));
    let is_term = |part: &str| ["NVLink", "NVLinks", "NVSwitch", "InfiniBand"].contains(&part);
    let parts = word.split(['-', '_']);
    let unusual = parts
        .filter(|part| part.len() > 15 || !(is_word(part) || is_quantity(part) || is_term(part)));
    unusual.map(str::len).sum::<usize>() <= 6
}

/// Splits a URL without its scheme into the credentials, the host and the rest.
pub(super) fn url_parts(address: &str) -> (&str, &str, &str) {
    let (authority, rest) =
        address.split_at(address.find(['/', '?', '#']).unwrap_or(address.len()));
    match authority.rsplit_once('@') {
        // A password may contain a slash, so the host cannot be identified.
        _ if rest.contains('@') => ("", "", address),
        Some((credentials, host)) => (credentials, host, rest),
        None => ("", authority, rest),
    }
}
