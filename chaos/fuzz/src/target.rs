use std::{env, fmt, fs, io, path::PathBuf, process, str::FromStr, time::Instant};

use crate::{
    finding::{corpus, failure, keep, shorten},
    mutator::{Mutator, Shape},
    random::Random,
};

/// Default number of inputs per fuzz target.
const CASES: usize = 2_000;
/// Default random seed.
const SEED: u64 = 0x6e61_7661_7263_6800;

/// A fuzz target: a parser of untrusted bytes that must never panic.
#[derive(Debug)]
pub struct Target {
    name: &'static str,
    shape: Shape,
    seeds: Vec<Vec<u8>>,
    cases: usize,
}

impl Target {
    fn new(name: &'static str, shape: Shape) -> Self {
        Self { name, shape, seeds: Vec::new(), cases: CASES }
    }

    /// Creates a target for raw bytes. `name` is its directory in `chaos/fuzz/corpus`.
    #[must_use]
    pub fn bytes(name: &'static str) -> Self {
        Self::new(name, Shape::Bytes)
    }

    /// Creates a target for a protobuf message. Mutations keep the length prefixes valid.
    #[must_use]
    pub fn message(name: &'static str) -> Self {
        Self::new(name, Shape::Message)
    }

    /// Creates a target for text, with `words` as the keyword dictionary.
    #[must_use]
    pub fn text(name: &'static str, words: &'static [&'static str]) -> Self {
        Self::new(name, Shape::Text(words))
    }

    /// Creates a target for JSON, XML or a similar format. Most mutations replace a number, or a
    /// string with one of `words`, so that the input reaches the code behind the parser.
    #[must_use]
    pub fn document(name: &'static str, words: &'static [&'static str]) -> Self {
        Self::new(name, Shape::Document(words))
    }

    /// Sets the number of inputs, for slow targets. `NAVARCH_FUZZ_CASES` takes precedence.
    #[must_use]
    pub fn cases(mut self, cases: usize) -> Self {
        self.cases = cases;
        self
    }

    /// Adds a valid input, which is tested as is and used as a base for mutations.
    #[must_use]
    pub fn seed(mut self, input: impl Into<Vec<u8>>) -> Self {
        self.seeds.push(input.into());
        self
    }

    /// Runs `check` on the corpus, the seed inputs and the configured number of mutated inputs.
    ///
    /// # Panics
    ///
    /// Panics if `check` panics. The message names the file that contains the shrunk input.
    pub fn check(mut self, check: impl Fn(&[u8])) {
        for (path, input) in self.load_corpus() {
            if let Some(reason) = failure(&check, &input) {
                panic!("{}: {}: {reason}", self.name, path.display());
            }
            self.seeds.push(input);
        }
        for (place, seed) in self.seeds.iter().enumerate() {
            if let Some(reason) = failure(&check, seed) {
                panic!("{}: seed {place}: {reason}", self.name);
            }
        }
        let cases = variable("NAVARCH_FUZZ_CASES");
        let begin = variable("NAVARCH_FUZZ_SEED").unwrap_or(SEED);
        let random = Random::new(begin);
        let mut mutator = Mutator { shape: self.shape, seeds: &self.seeds, random };
        let mut slowest = Slowest::default();
        for _ in 0..cases.unwrap_or(self.cases) {
            let input = mutator.next();
            if cases.is_some() {
                self.save_current_input(&input);
            }
            let failed = slowest.time(&input, || failure(&check, &input));
            if let Some(reason) = failed {
                let shorter = shorten(&check, input);
                let reason = failure(&check, &shorter).unwrap_or(reason);
                let place = match keep(self.name, &shorter) {
                    Ok(path) => path.display().to_string(),
                    Err(error) => {
                        format!("(could not save the input: {error}) {}", shorter.escape_ascii())
                    }
                };
                panic!("{}: {place}: {reason}", self.name);
            }
        }
        println!(
            "{}: {} inputs from seed {begin:#x}; {slowest}",
            self.name,
            cases.unwrap_or(self.cases)
        );
    }

    /// Loads the target's saved corpus, sorted by path.
    fn load_corpus(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let entries = match fs::read_dir(corpus(self.name)) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Vec::new(),
            Err(error) => panic!("{}: cannot list the corpus: {error}", self.name),
        };
        let read = |entry: io::Result<fs::DirEntry>| {
            let path = entry?.path();
            fs::read(&path).map(|input| (path, input))
        };
        let mut inputs: Vec<_> = match entries.map(read).collect() {
            Ok(inputs) => inputs,
            Err(error) => panic!("{}: cannot read the corpus: {error}", self.name),
        };
        inputs.sort();
        inputs
    }

    /// Writes the current input to a temporary file, so that it can be recovered after an abort or
    /// a hang.
    fn save_current_input(&self, input: &[u8]) {
        let path = env::temp_dir().join(format!("navarch-fuzz-{}-{}", self.name, process::id()));
        if let Err(error) = fs::write(&path, input) {
            panic!("{}: {}: {error}", self.name, path.display());
        }
    }
}

/// Parses a number from an environment variable.
fn variable<T: FromStr>(name: &str) -> Option<T> {
    let text = env::var(name).ok()?;
    match text.parse() {
        Ok(number) => Some(number),
        Err(_) => panic!("{name}={text}: expected an unsigned integer"),
    }
}

/// Tracks the slowest input, for reporting only.
#[derive(Default)]
struct Slowest {
    micros: u128,
    bytes: usize,
}

impl Slowest {
    #[allow(clippy::disallowed_methods, reason = "the measured time is only reported")]
    fn time<T>(&mut self, input: &[u8], run: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let done = run();
        let micros = begun.elapsed().as_micros();
        if micros > self.micros {
            *self = Self { micros, bytes: input.len() };
        }
        done
    }
}

impl fmt::Display for Slowest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "slowest input took {} us ({} bytes)", self.micros, self.bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::panic;

    use super::*;

    #[test]
    fn fuzzer_finds_shrinks_and_saves_panicking_input() {
        let reader = |input: &[u8]| {
            // This test parser has a deliberate bug for the fuzzer to find: it trusts the length
            // prefix.
            let (Some(length), Some(text)) = (input.get(1), input.get(2..)) else { return };
            if input[0] == 10 {
                let _ = &text[..usize::from(*length)];
            }
        };
        let target = Target::message("its-own-test").seed([10, 1, b'a']).cases(10_000);
        let found = panic::catch_unwind(|| target.check(reader)).unwrap_err();
        let text = found.downcast_ref::<String>().unwrap();
        let (_, path) = text.split_once(": ").unwrap();
        let (path, reason) = path.split_once(": ").unwrap();
        assert!(reason.contains("out of range"), "{text}");
        let kept = fs::read(path).unwrap();
        assert!(failure(&reader, &kept).is_some() && kept.len() <= 4, "{kept:?}");
        let again = panic::catch_unwind(|| Target::bytes("its-own-test").cases(0).check(reader));
        assert!(again.unwrap_err().downcast_ref::<String>().unwrap().contains(path));
        fs::remove_dir_all(corpus("its-own-test")).unwrap();
    }
}
