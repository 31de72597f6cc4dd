use std::{collections::HashMap, time::Duration};

use clap::Args;
use navarch_client::{CallOptions, Client, rpc::GetCosts};
use navarch_proto::api;

use super::{
    fetch_overview,
    overview::{Overview, redundancy_line},
    problems,
};
use crate::{
    cost::rows::cost_amount,
    duration,
    failure::Failure,
    invocation::Invocation,
    output::{CLEAR, Cell, Column, message, render, render_pairs},
    signals,
};

const POOLS: [Column; 8] = [
    Column::always("Pool"),
    Column::always("Machines"),
    Column::always("In service"),
    Column::always("Out of service"),
    Column::always("Cost per hour"),
    Column::always("This month"),
    Column::always("Reason"),
    Column::wide("Held"),
];

/// `navarch top`
#[derive(Clone, Debug, Args)]
pub(crate) struct TopArguments {
    /// Refresh interval
    #[arg(long, default_value = "2s", value_parser = duration::parse_positive)]
    every: Duration,
    /// Print once and exit
    #[arg(long)]
    once: bool,
}

impl TopArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let client = invocation.client()?;
        let stop = signals::stop_on_signal(&invocation.spawner)?;
        let is_terminal = invocation.printer.screen().width.is_some();
        let _keys = (is_terminal && !self.once)
            .then(|| super::quit_key::QuitKey::watch(stop.clone(), &*invocation.spawner));
        while !stop.is_cancelled() {
            invocation.printer.resize();
            let fetched = tokio::select! {
                fetched = render_screen(&client, invocation) => fetched,
                () = stop.cancelled() => break,
            };
            match fetched {
                Ok(text) if is_terminal && !self.once => {
                    invocation.printer.line(&format!("{CLEAR}{text}"))?;
                }
                Ok(text) => invocation.printer.line(&text)?,
                // Transient errors are printed, and the next refresh retries.
                Err(failure) if !self.once && failure.is_transient() => {
                    message(&failure.to_string())
                }
                Err(failure) => return Err(failure),
            }
            if self.once || !is_terminal {
                break;
            }
            tokio::select! {
                () = invocation.clock.sleep(self.every) => {}
                () = stop.cancelled() => {}
            }
        }
        Ok(())
    }
}

async fn render_screen(client: &Client, invocation: &Invocation) -> Result<String, Failure> {
    const WHAT: &str = "read the fleet status";
    let options = CallOptions { prefer_leader: true, ..invocation.call_options() };
    let (Overview { fleet, group }, costs) = tokio::try_join!(
        fetch_overview(client, &options),
        invocation.call_on::<GetCosts>(client, WHAT, api::GetCostsRequest::default()),
    )?;
    let screen = invocation.printer.screen();
    let costs_of: HashMap<_, _> = costs.costs.iter().map(|one| (one.name.as_str(), one)).collect();
    let pool = |pool: &api::PoolInfo| -> Vec<Cell> {
        let cost = costs_of.get(pool.name.as_str());
        let why = if pool.held_reason.is_empty() { &pool.reason } else { &pool.held_reason };
        let wanted = pool.target + pool.spares.as_ref().map_or(0, |spares| spares.wanted);
        vec![
            pool.name.as_str().into(),
            format!("{} of {wanted}", pool.size).into(),
            pool.in_service().to_string().into(),
            pool.out_of_service().to_string().into(),
            cost.and_then(|one| Some(cost_amount(one, one.dollars_an_hour?)))
                .unwrap_or_default()
                .into(),
            cost.map(|one| cost_amount(one, one.dollars)).unwrap_or_default().into(),
            why.as_str().into(),
            pool.held_reason.as_str().into(),
        ]
    };
    let (total, now_ms) = (costs.total.unwrap_or_default(), invocation.clock.wall_ms());
    let cost = format!(
        "{} machines, {} per hour, {} this month",
        total.machines,
        cost_amount(&total, total.dollars_an_hour.unwrap_or_default()),
        cost_amount(&total, total.dollars),
    );
    let mut pairs: Vec<_> =
        fleet.pause.iter().map(|pause| crate::pause::line(pause, now_ms)).collect();
    pairs.extend([
        ("Problems", problems::summary(&fleet)),
        ("Nodes", problems::states(&fleet).to_string().into()),
    ]);
    pairs.extend((total.machines > 0 || total.dollars > 0.0).then(|| ("Cost", cost.into())));
    pairs.push(("Redundancy", redundancy_line(&group)));
    let rows: Vec<_> = fleet.pools.iter().map(pool).collect();
    let mut parts = vec![render_pairs(&pairs, screen)];
    parts.extend(problems::list(&fleet, now_ms, false, screen));
    parts.extend((!rows.is_empty()).then(|| render(&POOLS, &rows, false, screen)));
    parts.extend(problems::out_of_service(&fleet, screen));
    Ok(parts.join("\n\n"))
}
