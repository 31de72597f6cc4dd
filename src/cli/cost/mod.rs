//! `navarch cost`: shows the costs of instances.

pub(crate) mod rows;

use std::collections::BTreeMap;

use clap::{Args, ValueEnum};
use navarch_client::rpc::GetCosts;
use navarch_proto::{api, timestamp::from_unix_ms};

use super::{
    failure::Failure,
    invocation::Invocation,
    output::{Format, message, message_value},
    time::Time,
};

/// The dimension that costs are grouped by.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum By {
    Pool,
    Provider,
    Day,
    Month,
}

/// `navarch cost`
#[derive(Clone, Debug, Args)]
pub(crate) struct CostArguments {
    /// Dimension to group costs by
    #[arg(long, value_enum, default_value = "pool")]
    by: By,
    /// Start of the period, such as `30d` or `2026-12-01`; uses whole UTC days, up to 13 months
    /// [default: the first day of this month]
    #[arg(long, value_name = "TIME")]
    since: Option<Time>,
}

impl CostArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let from_ms = self.since.map(|since| since.unix_ms(invocation.clock.wall_ms()));
        let by = match self.by {
            By::Pool => api::CostGroup::Pool,
            By::Provider => api::CostGroup::Provider,
            By::Day => api::CostGroup::Day,
            By::Month => api::CostGroup::Month,
        };
        let from = from_ms.map(from_unix_ms);
        let request = api::GetCostsRequest { by: by.into(), from, to: None };
        let answer = invocation.call::<GetCosts>("get costs", request).await?;
        let Some(total) = answer.total.clone() else { return Ok(()) };
        match invocation.printer.format() {
            Format::Json | Format::Yaml => {
                let value = message_value("navarch.GetCostsResponse", &answer)?;
                return invocation.printer.value(&value);
            }
            Format::Name => {
                return invocation.printer.list(&answer.costs, "no costs recorded");
            }
            Format::Table | Format::Wide => {}
        }
        let rows: Vec<_> = answer.costs.into_iter().chain([total.clone()]).collect();
        invocation.printer.list(&rows, "no costs recorded")?;
        for (pool, info) in &answer.spares {
            invocation
                .printer
                .line(&format!("spares of {pool}: {}", navarch_analysis::spares_summary(info)))?;
        }
        for line in check_lines(&answer.check_gpu_seconds) {
            invocation.printer.line(&line)?;
        }
        if total.is_upper_bound {
            message(navarch_fleet::UPPER_BOUND_NOTE);
        }
        if total.machines_without_price > 0 {
            message(&format!(
                "machines without a price: {}; set `prices` for a provider of type aws, gcp or \
                 kubernetes, and `price_per_hour` for a static host or in a pool's `external` \
                 block; other providers must report their prices",
                total.machines_without_price
            ));
        }
        Ok(())
    }
}

/// Returns a line for each pool whose hardware tests (active checks) have used GPUs, sorted by
/// pool.
fn check_lines<'a>(gpu_seconds: impl IntoIterator<Item = (&'a String, &'a u64)>) -> Vec<String> {
    let used: BTreeMap<_, _> = gpu_seconds.into_iter().filter(|(_, used)| **used > 0).collect();
    let line = |(pool, seconds): (&String, &u64)| {
        let hours = match seconds {
            ..360 => "less than 0.1".to_owned(),
            _ => format!("{:.1}", *seconds as f64 / 3_600.0),
        };
        format!("active checks of {pool}: {hours} GPU-hours since the pool was created")
    };
    used.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cost_output_shows_gpu_hours_spent_on_active_health_checks_only_if_nonzero() {
        let used = [("c", 5_400), ("b", 0), ("a", 20)].map(|(pool, used)| (pool.to_owned(), used));
        let expected = [
            "active checks of a: less than 0.1 GPU-hours since the pool was created",
            "active checks of c: 1.5 GPU-hours since the pool was created",
        ];
        assert_eq!(check_lines(&BTreeMap::from(used)), expected);
    }
}
