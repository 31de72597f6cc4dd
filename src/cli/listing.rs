//! The `--watch` and `-o csv` options, which all list commands share.

use clap::{Arg, ArgAction, ArgMatches, Command};

use super::failure::Failure;

const LISTS: [&str; 20] = [
    "audit",
    "breaker list",
    "check list",
    "command list",
    "config history",
    "cost",
    "events",
    "get",
    "gpu list",
    "incident list",
    "instance list",
    "list",
    "node list",
    "node suspects",
    "operation list",
    "pool list",
    "reliability",
    "replica list",
    "rollout list",
    "token list",
];
const WATCH: &str = "watch_list";

/// Adds `--watch` to the list commands at or below `command`, whose full name is `path`.
pub(crate) fn with_watch(command: Command, path: &str) -> Command {
    if !LISTS.contains(&path) {
        return command.mut_subcommands(|inner| {
            let path = format!("{path} {}", inner.get_name());
            with_watch(inner, path.trim_start())
        });
    }
    if command.get_arguments().any(|flag| flag.get_id() == "follow") {
        return command.mut_arg("follow", |flag| flag.visible_alias("watch").short('w'));
    }
    let help = "Repeat every two seconds, and print the result again if it has changed";
    command.arg(Arg::new(WATCH).long("watch").short('w').action(ArgAction::SetTrue).help(help))
}

/// Returns the name of the selected command, such as `pool list`, and its flags.
pub(crate) fn selected(mut matches: &ArgMatches) -> (String, &ArgMatches) {
    let mut names = Vec::new();
    while let Some((name, inner)) = matches.subcommand() {
        names.push(name);
        matches = inner;
    }
    (names.join(" "), matches)
}

fn is_set(flags: &ArgMatches, id: &str) -> bool {
    matches!(flags.try_get_one::<bool>(id), Ok(Some(true)))
}

pub(crate) fn is_watched(flags: &ArgMatches) -> bool {
    is_set(flags, WATCH)
}

/// Fails unless the command prints exactly one list.
pub(crate) fn require_one_list(name: &str, flags: &ArgMatches) -> Result<(), Failure> {
    if is_watched(flags) || is_set(flags, "follow") {
        let text = "-o csv cannot be combined with --watch or --follow";
        return Err(Failure::usage(text).help("use -o json with --watch or --follow"));
    }
    if !LISTS.contains(&name) {
        let help = format!("use -o json; -o csv works with {}", LISTS.join(", "));
        return Err(Failure::usage(format!("`navarch {name}` has no CSV output")).help(help));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::definition;

    #[test]
    fn every_list_command_supports_watch_and_csv_output_but_not_both_together() {
        for list in LISTS {
            for (flag, has_csv) in [("", true), ("--watch", false), ("-w", false)] {
                let node = if matches!(list, "get" | "command list") { "n" } else { "" };
                let line = format!("navarch {list} {node} {flag}");
                let matches = definition().try_get_matches_from(line.split_whitespace()).unwrap();
                let (name, flags) = selected(&matches);
                assert_eq!(require_one_list(&name, flags).is_ok(), has_csv, "{line}");
            }
        }
    }
}
