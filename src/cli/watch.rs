//! Repeats a list command for `--watch`.

use std::time::Duration;

use clap::{ArgMatches, FromArgMatches as _};

use super::{
    arguments::Arguments,
    failure::Failure,
    invocation::Invocation,
    output::{CLEAR, Format, message},
    signals,
};

const INTERVAL: Duration = Duration::from_secs(2);

/// Repeats a command until it is interrupted, even while the replicas are unreachable.
pub(crate) async fn run(matches: &ArgMatches, invocation: &mut Invocation) -> Result<(), Failure> {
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
