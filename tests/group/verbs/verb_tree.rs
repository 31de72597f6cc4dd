use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    process::Command,
};

/// The name of the binary, which is the root of the tree.
const ROOT: &str = "navarch";

/// The binary's command tree, and the commands that the test has run.
pub(super) struct VerbTree {
    /// Maps a command and the next word on the command line to a subcommand. An alias maps to the
    /// same subcommand as the full name.
    edges: BTreeMap<(String, String), String>,
    run: RefCell<BTreeSet<String>>,
}

impl VerbTree {
    /// Reads the command tree from the bash completion script, which, unlike `--help`, also lists
    /// hidden commands. `all_subcommands` in `aot/shells/bash.rs` of `clap_complete` writes
    /// `PARENT,WORD)` and `cmd="CHILD"` for every subcommand.
    pub(super) fn of_binary() -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
        let script = command.args(["completion", "bash"]).output().unwrap().stdout;
        let script = String::from_utf8(script).unwrap();
        let lines: Vec<&str> = script.lines().map(str::trim).collect();
        let edges = lines.windows(2).filter_map(|pair| {
            let (parent, word) = pair[0].strip_suffix(')')?.split_once(',')?;
            let child = pair[1].strip_prefix("cmd=\"")?.strip_suffix('"')?;
            Some(((parent.to_owned(), word.to_owned()), child.to_owned()))
        });
        Self { edges: edges.collect(), run: RefCell::default() }
    }

    /// Records that the CLI command at the start of `line` was run and checked.
    pub(super) fn record(&self, line: &str) {
        let mut command = ROOT;
        for word in line.split_whitespace() {
            let Some(child) = self.edges.get(&(command.to_owned(), word.to_owned())) else { break };
            command = child;
        }
        assert!(self.is_runnable(command), "`{line}` is not a known command");
        self.run.borrow_mut().insert(command.to_owned());
    }

    /// Returns the CLI commands that the test never ran and checked.
    pub(super) fn without_a_run(&self) -> Vec<String> {
        let (mut missing, mut open) = (Vec::new(), vec![(ROOT, ROOT.to_owned())]);
        while let Some((command, typed)) = open.pop() {
            // Clap repeats the whole command tree below each `help` subcommand, so all `help`
            // subcommands count as a single command.
            let children = self.children(command).filter(|(word, _)| *word != "help");
            open.extend(children.map(|(word, child)| (child, format!("{typed} {word}"))));
            if self.is_runnable(command) && !self.run.borrow().contains(command) {
                missing.push(typed);
            }
        }
        missing
    }

    /// Only `agent`, `dev` and `topology` have subcommands and also run without one.
    fn is_runnable(&self, command: &str) -> bool {
        let is_both =
            |(word, child)| ["agent", "dev", "topology"].contains(&word) && child == command;
        self.children(command).next().is_none() || self.children(ROOT).any(is_both)
    }

    fn children<'a>(&'a self, command: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let edges = self.edges.iter().filter(move |((parent, _), _)| parent == command);
        edges.map(|((_, word), child)| (word.as_str(), child.as_str()))
    }
}

#[test]
fn coverage_check_lists_a_cli_command_as_untested_until_the_command_or_an_alias_runs() {
    let verbs = VerbTree::of_binary();
    let is_missing = |verb: &str| verbs.without_a_run().contains(&format!("navarch {verb}"));
    assert!(is_missing("gpu forgive") && is_missing("man-pages") && !is_missing("gpu"));
    verbs.record("gpu release GPU-1");
    assert!(!is_missing("gpu forgive") && is_missing("gpu list"));
}
