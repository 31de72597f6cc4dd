use clap::Args;
use navarch_client::rpc::{ChangeLevel, GetLevel};
use navarch_proto::api::{self, LevelChange};

use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, CellStyle, Column, Format, Record, message_value, render_pairs},
};

/// `navarch replica level`
#[derive(Clone, Debug, Args)]
pub(crate) struct LevelArguments {
    /// Raise the feature level by one now; afterward, replicas cannot be rolled back to the
    /// previous release
    #[arg(long, conflicts_with_all = ["hold", "release"])]
    raise: bool,
    /// Stay at the current feature level until `--release`, so that replicas can be rolled back to
    /// the previous release
    #[arg(long, conflicts_with = "release")]
    hold: bool,
    /// Undo `--hold`, so that the feature level can be raised again
    #[arg(long)]
    release: bool,
    /// Reason to record for `--hold`
    #[arg(long, default_value = "", requires = "hold")]
    reason: String,
}

impl LevelArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let change = match (self.raise, self.hold, self.release) {
            (true, ..) => LevelChange::Raise,
            (_, true, _) => LevelChange::Hold,
            (.., true) => LevelChange::Release,
            _ => return show(invocation).await,
        };
        let what = match change {
            LevelChange::Raise => "raise the replica group's feature level",
            LevelChange::Hold => "block upgrades of the replica group's feature level",
            _ => "allow upgrades of the replica group's feature level",
        };
        let request = api::ChangeLevelRequest { change: change.into(), reason: self.reason };
        let answer = invocation.call::<ChangeLevel>(what, request).await?;
        let level = answer.level;
        let done = match change {
            LevelChange::Raise => format!("the group is at feature level {level}"),
            LevelChange::Hold => {
                format!(
                    "the group stays at feature level {level} until you run `navarch replica \
                     level --release`"
                )
            }
            _ => {
                format!("the group is at feature level {level}; raising the level is allowed again")
            }
        };
        let unreached = match answer.not_told.as_slice() {
            [] => String::new(),
            names => format!("; {} did not respond and will be updated later", names.join(", ")),
        };
        let value = message_value("navarch.ChangeLevelResponse", &answer)?;
        invocation.printer.result(&(done + &unreached), &level.to_string(), &value)
    }
}

async fn show(invocation: &mut Invocation) -> Result<(), Failure> {
    let what = "read the replica group's feature level";
    let answer = invocation.call::<GetLevel>(what, api::GetLevelRequest {}).await?;
    let now_ms = invocation.clock.wall_ms();
    let printer = &mut invocation.printer;
    match printer.format() {
        Format::Table | Format::Wide => {
            let summary = render_pairs(&summary(&answer, now_ms), printer.screen());
            printer.line(&format!("{summary}\n"))?;
            printer.list(&answer.replicas, "no replicas")
        }
        Format::Name => printer.line(&answer.level.to_string()),
        Format::Json | Format::Yaml => {
            printer.value(&message_value("navarch.GetLevelResponse", &answer)?)
        }
    }
}

fn summary(answer: &api::GetLevelResponse, now_ms: u64) -> Vec<(&'static str, Cell)> {
    let mut pairs = vec![("Level", answer.level.to_string().into())];
    if answer.held {
        let reason = if answer.hold_reason.is_empty() { "" } else { ": " };
        let text = format!("by an operator{reason}{}", answer.hold_reason);
        pairs.push(("Held", Cell::styled(text, CellStyle::Warning)));
    }
    if answer.next_level > 0 {
        pairs.push(("Next", next(answer, now_ms)));
    }
    pairs
}

fn next(answer: &api::GetLevelResponse, now_ms: u64) -> Cell {
    let next = answer.next_level;
    if !answer.obstacles.is_empty() {
        let text = format!("{next}, blocked: {}", answer.obstacles.join("; "));
        return Cell::styled(text, CellStyle::Warning);
    }
    let due_ms = answer.due.as_ref().map_or(0, navarch_proto::timestamp::to_unix_ms);
    let left_ms = due_ms.saturating_sub(now_ms);
    let text = match (answer.held, left_ms) {
        (true, _) => format!("{next}, after `navarch replica level --release`"),
        (false, 0) => format!("{next}, within seconds"),
        (false, _) => {
            let left = crate::output::age::humanize(left_ms);
            format!("{next}, automatically in {left}, or now with --raise")
        }
    };
    text.into()
}

impl Record for api::ReplicaBuild {
    const MESSAGE: &'static str = "navarch.ReplicaBuild";
    const COLUMNS: &'static [Column] = &[
        Column::always("ID"),
        Column::always("Name"),
        Column::always("Build"),
        Column::always("Supported levels"),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, _now_ms: u64) -> Vec<Cell> {
        let (build, levels) = match self.error.as_str() {
            "" => (
                Cell::from(self.version.as_str()),
                format!("{} to {}", self.lowest_level, self.highest_level),
            ),
            _ => (Cell::styled("not responding", CellStyle::Bad), String::new()),
        };
        vec![self.id.to_string().into(), self.name.as_str().into(), build, levels.into()]
    }
}
