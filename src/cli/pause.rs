//! `navarch pause` and `navarch resume`.

use std::time::Duration;

use clap::Args;
use navarch_client::rpc::PauseFleet;
use navarch_proto::api::{FleetPause, PauseFleetRequest};

use super::{
    duration,
    failure::Failure,
    invocation::Invocation,
    output::{Cell, CellStyle, age, message_value},
};

/// The flags of `navarch pause` and `navarch pool pause`.
#[derive(Clone, Debug, Args)]
pub(crate) struct PauseArguments {
    /// Reason to record in the event log
    #[arg(long, default_value = "")]
    pub(crate) reason: String,
    /// Resume automatically after this duration [default: stay paused until resumed]
    #[arg(long = "for", value_parser = duration::parse_positive, value_name = "DURATION")]
    pub(crate) duration: Option<Duration>,
}

/// `navarch resume`
#[derive(Clone, Debug, Args)]
pub(crate) struct ResumeArguments {
    /// Reason to record in the event log
    #[arg(long, default_value = "")]
    reason: String,
}

impl PauseArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let duration_ms = self.duration.map_or(0, duration::millis);
        send(PauseFleetRequest { paused: true, reason: self.reason, duration_ms }, invocation).await
    }
}

impl ResumeArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        send(PauseFleetRequest { reason: self.reason, ..Default::default() }, invocation).await
    }
}

async fn send(request: PauseFleetRequest, invocation: &mut Invocation) -> Result<(), Failure> {
    let verb = if request.paused { "pause" } else { "resume" };
    let answer = invocation.call::<PauseFleet>(&format!("{verb} the fleet"), request).await?;
    for warning in &answer.warnings {
        invocation.printer.warn(warning);
    }
    let text = match answer.pause.as_ref().map(|pause| pause.until) {
        None => "the fleet is resumed".to_owned(),
        Some(None) => "the fleet is paused until you run `navarch resume`".to_owned(),
        Some(Some(until)) => format!("the fleet is paused until {until}"),
    };
    let value = message_value("navarch.PauseFleetResponse", &answer)?;
    invocation.printer.result(&text, "fleet", &value)
}

/// Describes the fleet's pause for `status` and `top`.
pub(crate) fn line(pause: &FleetPause, now_ms: u64) -> (&'static str, Cell) {
    let actor = if pause.actor.is_empty() { "an operator" } else { &pause.actor };
    let mut text = format!("{actor} paused the fleet");
    if pause.until.is_some() {
        text += &format!(", for another {}", age::ahead(pause.until.as_ref(), now_ms));
    }
    if !pause.reason.is_empty() {
        text += &format!(" ({})", pause.reason);
    }
    ("Paused", Cell::styled(text + "; `navarch resume` ends the pause", CellStyle::Warning))
}
