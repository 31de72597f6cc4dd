use crate::{bytes, random::Random, values, wire};

/// The input format, which determines the mutations to use.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    Bytes,
    /// A protobuf message.
    Message,
    /// Text, with a dictionary of the format's keywords.
    Text(&'static [&'static str]),
    /// Text with a strict syntax, such as JSON or XML, with a dictionary of replacement strings.
    Document(&'static [&'static str]),
}

/// Tokens that commonly trigger bugs in text parsers.
const WORDS: [&str; 16] = [
    "null",
    "true",
    "-1",
    "0",
    "1e999",
    "18446744073709551616",
    "\"\"",
    "[",
    "{",
    "]",
    "}",
    ":",
    "\u{0}",
    "\\ud800",
    "\u{1f600}",
    "\n",
];

/// Generates fuzz inputs by mutating seed inputs.
pub(crate) struct Mutator<'a> {
    pub(crate) shape: Shape,
    pub(crate) seeds: &'a [Vec<u8>],
    pub(crate) random: Random,
}

impl Mutator<'_> {
    /// Returns a seed input with one to eight mutations, or occasionally random bytes.
    pub(crate) fn next(&mut self) -> Vec<u8> {
        let random = &mut self.random;
        if self.seeds.is_empty() || random.once_in(64) {
            return (0..random.below(200)).map(|_| random.byte()).collect();
        }
        let mut input = random.of(self.seeds).cloned().unwrap_or_default();
        for _ in 0..=random.below(8) {
            let other = random.of(self.seeds).map_or(&[][..], Vec::as_slice);
            match self.shape {
                Shape::Message
                    if !random.once_in(16) && wire::mutate(&mut input, other, random) => {}
                Shape::Document(words)
                    if !random.once_in(8) && values::mutate(&mut input, words, random) => {}
                Shape::Text(words) | Shape::Document(words) if !random.once_in(3) => {
                    let words = if random.once_in(2) { words } else { &WORDS };
                    bytes::insert_word(&mut input, words, random);
                }
                Shape::Bytes | Shape::Message | Shape::Text(_) | Shape::Document(_) => {
                    bytes::mutate(&mut input, other, random);
                }
            }
        }
        input
    }
}
