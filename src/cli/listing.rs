//! The `--watch` and `-o csv` options, which all list commands share.

use std::time::Duration;

use clap::{Arg, ArgAction, ArgMatches, Command, CommandFactory as _, FromArgMatches as _};

use super::{
    arguments::Arguments,
    failure::Failure,
    invocation::Invocation,
    output::{CLEAR, Format, message},
    signals,
};

const LISTS: [&str; 18] = [
    "audit",
    "breaker list",
    "check list",
    "command list",
    "config history",
    "cost",
    "events",
    "get",
    "gpu list",
    "instance list",
    "list",
    "node list",
    "node suspects",
    "operation list",
    "pool list",
    "replica list",
    "rollout list",
    "token list",
];
const WATCH: &str = "watch_list";
const INTERVAL: Duration = Duration::from_secs(2);

/// Returns the definition of the whole command line.
pub(crate) fn definition() -> Command {
    with_watch(Arguments::command(), "")
}

fn with_watch(command: Command, path: &str) -> Command {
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

/// Repeats a command until it is interrupted, even while the replicas are unreachable.
pub(crate) async fn watch(
    matches: &ArgMatches,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let stop = signals::stop_on_signal(&invocation.spawner)?;
    stop.run_until_cancelled(repeat(matches, invocation)).await.unwrap_or(Ok(()))
}

async fn repeat(matches: &ArgMatches, invocation: &mut Invocation) -> Result<(), Failure> {
    let is_terminal = invocation.printer.screen().width.is_some();
    let separator = match invocation.printer.format() {
        Format::Table | Format::Wide if is_terminal => CLEAR,
        Format::Table | Format::Wide | Format::Name => "\n",
        Format::Yaml => "---\n",
        Format::Json => "",
    };
    let mut shown = None;
    loop {
        let arguments = Arguments::from_arg_matches(matches);
        let command = arguments.map_err(|error| Failure::usage(error.to_string()))?.command;
        invocation.printer.resize();
        invocation.printer.capture();
        let result = Box::pin(command.run(invocation)).await;
        let captured = invocation.printer.take_captured();
        match result {
            Ok(()) if shown.as_ref() == Some(&captured) => {}
            Ok(()) => {
                invocation.printer.text(&format!("{separator}{}", captured.output))?;
                captured.notes.iter().for_each(|note| message(note));
                shown = Some(captured);
            }
            Err(failure) if failure.is_transient() => {
                message(&failure.to_string());
                shown = None;
            }
            Err(failure) => return Err(failure),
        }
        invocation.clock.sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
