use clap::Args;
use navarch_client::rpc::EndAdoption;
use navarch_proto::api;

use crate::{
    confirm::confirm,
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, Screen, message, message_value, render},
};

const WHAT: &str = "end adopt mode";
const MESSAGE: &str = "navarch.EndAdoptionResponse";

const COLUMNS: [Column; 6] = [
    Column::always("Pool"),
    Column::always("Target"),
    Column::always("Size"),
    Column::always("Pending launches"),
    Column::always("To launch"),
    Column::always("To terminate"),
];

/// `navarch snapshot end-adoption`
#[derive(Clone, Debug, Args)]
pub(crate) struct EndAdoptionArguments {
    /// Show what would be launched and terminated without changing anything
    #[arg(long)]
    dry_run: bool,
    /// Skip the confirmation prompt
    #[arg(long)]
    yes: bool,
    /// End the pause after a restore even if a provider's machines could not be listed or a machine
    /// could not be adopted
    #[arg(long)]
    force: bool,
}

impl EndAdoptionArguments {
    pub(super) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let request = api::EndAdoptionRequest { dry_run: true, force: self.force };
        let forecast = invocation.call::<EndAdoption>(WHAT, request).await?;
        if self.dry_run {
            return print(&forecast, invocation);
        }
        message(&render_forecast(&forecast, Screen::default()));
        if !self.yes {
            confirm(
                "ending the post-restore pause (adopt mode) allows the changes above",
                "end",
                "--yes",
            )
            .await?;
        }
        let request = api::EndAdoptionRequest { dry_run: false, force: self.force };
        let ended = invocation.call::<EndAdoption>(WHAT, request).await?;
        let value = message_value(MESSAGE, &ended)?;
        invocation.printer.result(
            "the restore no longer pauses launches and terminations: adopt mode has ended",
            "ended",
            &value,
        )
    }
}

fn print(forecast: &api::EndAdoptionResponse, invocation: &mut Invocation) -> Result<(), Failure> {
    let printer = &mut invocation.printer;
    match printer.format() {
        Format::Table | Format::Wide => {
            let text = render_forecast(forecast, printer.screen());
            printer.line(&text)?;
            message("nothing was changed (--dry-run)");
            Ok(())
        }
        Format::Name => forecast.pools.iter().try_for_each(|pool| printer.line(&pool.name)),
        Format::Json | Format::Yaml => printer.value(&message_value(MESSAGE, forecast)?),
    }
}

fn render_forecast(forecast: &api::EndAdoptionResponse, screen: Screen) -> String {
    let rows: Vec<Vec<Cell>> = forecast
        .pools
        .iter()
        .map(|pool| {
            let counts =
                [pool.target, pool.size, pool.unanswered_orders, pool.to_buy, pool.to_terminate];
            let counts = counts.iter().map(|count| Cell::from(count.to_string()));
            [Cell::from(pool.name.as_str())].into_iter().chain(counts).collect()
        })
        .collect();
    let mut parts = vec![match rows.is_empty() {
        true => "No pool launches machines.".to_owned(),
        false => render(&COLUMNS, &rows, true, screen),
    }];
    let unknown = match forecast.unknown_agents {
        0 => Vec::new(),
        count => vec![format!("{count} agents: {}", forecast.unknown_agent_ids.join(", "))],
    };
    let at = forecast.snapshot_time.map_or("the snapshot".to_owned(), |at| at.to_string());
    let unconfirmed = format!(
        "Nodes whose agents cannot report what happened after {at}, or have not yet.\n\
         Their records count as current from now on, so cordon each that has had a fault since:"
    );
    let sections: [(&str, _); _] = [
        ("Due to be terminated:", &forecast.terminations),
        ("Nodes whose jobs may be killed by a drain or repair:", &forecast.disruptions),
        (
            "Nodes that can get jobs, and had a hardware fault in the week before the snapshot:",
            &forecast.recently_faulty_nodes,
        ),
        (&unconfirmed, &forecast.unconfirmed_nodes),
        ("Nodes for which the webhook gets an uncordon:", &forecast.uncordons),
        ("Will be terminated unless their agents register in time:", &forecast.unregistered),
        (
            "Nodes that have sent no heartbeat to this leader yet. If they stay silent, they are \
             marked lost.\nThose that Navarch launched count toward their pool's size until then, \
             and are the first to be terminated or replaced:",
            &forecast.silent_nodes,
        ),
        ("Sending heartbeats but not registered; restart these agents:", &unknown),
        ("Reasons not to end the post-restore pause (adopt mode) now:", &forecast.objections),
    ];
    for (title, lines) in sections {
        if !lines.is_empty() {
            parts.push(format!("{title}\n  {}", lines.join("\n  ")));
        }
    }
    parts.join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preview_of_resuming_after_a_restore_lists_pools_and_machines_and_omits_empty_sections() {
        let forecast = api::EndAdoptionResponse {
            pools: vec![api::PoolForecast {
                name: "training".to_owned(),
                target: 2,
                size: 5,
                to_terminate: 3,
                ..Default::default()
            }],
            unregistered: vec!["i-7".to_owned()],
            unknown_agents: 2,
            unknown_agent_ids: vec!["n-1".to_owned(), "n-2".to_owned()],
            ..Default::default()
        };
        let text = render_forecast(&forecast, Screen::default());
        for part in ["training", "To terminate", "register in time:\n  i-7", "2 agents: n-1, n-2"] {
            assert!(text.contains(part), "{part} is missing in\n{text}");
        }
        assert!(!text.contains("Reasons not to end"), "{text}");
    }
}
