use std::{collections::HashMap, sync::Arc};

use cel::{Context, ExecutionError, extractors::This};
use regex_automata::{
    Input,
    dfa::{Automaton as _, StartKind, dense},
    nfa::thompson,
    util::syntax,
};

/// Maximum length of a regular expression, in bytes.
const MAX_PATTERN: usize = 256;
/// Maximum size of one compiled regular expression, in bytes.
const MAX_COMPILED: usize = 256 * 1024;
/// Maximum total size of a policy's compiled regular expressions, in bytes.
const MAX_ALL_COMPILED: usize = 2 << 20;

/// A policy's regular expressions, compiled once to DFAs so that matching takes constant time per
/// input byte. An expression that needs too many states is rejected. Classes such as `\d` and `\w`
/// are ASCII-only, and input is matched as bytes.
#[derive(Default)]
pub(super) struct Patterns {
    compiled: HashMap<String, dense::DFA<Vec<u32>>>,
    bytes: usize,
}

impl Patterns {
    /// Compiles and stores a regular expression. The error is a message for the policy's author.
    pub(super) fn add(&mut self, pattern: &str) -> Result<(), String> {
        if pattern.len() > MAX_PATTERN {
            let bytes = pattern.len();
            return Err(format!(
                "the regular expression is {bytes} bytes long, but at most {MAX_PATTERN} are \
                 allowed"
            ));
        }
        if self.compiled.contains_key(pattern) {
            return Ok(());
        }
        let limit = MAX_COMPILED.min(MAX_ALL_COMPILED.saturating_sub(self.bytes));
        let compiled = compile(pattern, limit).map_err(|error| match error {
            Some(error) => format!("invalid regular expression: {error}"),
            None if limit < MAX_COMPILED => format!(
                "the policy's regular expressions together need more than {MAX_ALL_COMPILED} \
                 bytes of memory; use fewer regular expressions"
            ),
            None => format!(
                "the regular expression needs more than {MAX_COMPILED} bytes of memory; use \
                 smaller repetition counts"
            ),
        })?;
        self.bytes += compiled.memory_usage();
        self.compiled.insert(pattern.to_owned(), compiled);
        Ok(())
    }

    /// Adds the `matches` function to a CEL context if any rule uses it.
    pub(super) fn provide(self: &Arc<Self>, context: &mut Context<'_, '_>) -> Result<(), String> {
        if self.compiled.is_empty() {
            return Ok(());
        }
        let patterns = Arc::clone(self);
        let matches = move |This(text): This<Arc<String>>, pattern: Arc<String>| {
            patterns.is_match(&pattern, &text)
        };
        let provided = context.add_function("matches", matches);
        provided.map_err(|error| error.to_string())
    }

    fn is_match(&self, pattern: &str, text: &str) -> Result<bool, ExecutionError> {
        // Every pattern was compiled with the policy, because conditions with a non-literal pattern
        // are rejected.
        let wrong = |message: &str| ExecutionError::function_error("matches", message);
        let compiled = self
            .compiled
            .get(pattern)
            .ok_or_else(|| wrong("internal error: the regular expression was not precompiled"))?;
        let found = compiled.try_search_fwd(&Input::new(text).earliest(true));
        found.map(|found| found.is_some()).map_err(|error| wrong(&error.to_string()))
    }
}

/// Compiles a pattern to a DFA. `Err(None)` means that the DFA exceeds the size limit.
fn compile(pattern: &str, limit: usize) -> Result<dense::DFA<Vec<u32>>, Option<String>> {
    let nfa = thompson::Compiler::new()
        .configure(thompson::Config::new().nfa_size_limit(Some(limit)).utf8(false))
        .syntax(syntax::Config::new().unicode(false).utf8(false))
        .build(pattern)
        .map_err(|error| error.size_limit().is_none().then(|| chain(&error)))?;
    let config = dense::Config::new()
        .start_kind(StartKind::Unanchored)
        .dfa_size_limit(Some(limit))
        .determinize_size_limit(Some(2 * limit));
    let built = dense::Builder::new().configure(config).build_from_nfa(&nfa);
    built.map_err(|error| (!error.is_size_limit_exceeded()).then(|| chain(&error)))
}

/// Formats an error together with its source.
fn chain(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}
