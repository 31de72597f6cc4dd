use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{FleetState, Instance, LogTime, dollars};
use navarch_proto::{
    api::{CostGroup, CostInfo, GetCostsRequest, GetCostsResponse},
    timestamp::to_unix_ms,
};
use navarch_store::liveness::Liveness;
use tonic::Status;

use crate::{
    call::{Answer, Call},
    paging::known_enum,
};

/// Returns instance costs grouped by day, month, pool or provider.
pub(crate) async fn get_costs(
    call: Call,
    request: GetCostsRequest,
) -> Result<Answer<GetCostsResponse>, Status> {
    let by: CostGroup = known_enum("by", request.by)?;
    let view = call.view().await?;
    let now = call.api.store.log_time();
    let day =
        |at: Option<&prost_types::Timestamp>| at.map(|at| LogTime::from_ms(to_unix_ms(at)).day());
    let days = (
        day(request.from.as_ref()).unwrap_or_else(|| now.first_day_of_month()),
        day(request.to.as_ref()).unwrap_or_else(|| now.day()).min(now.day()),
    );
    if days.0 > days.1 {
        return Err(Status::invalid_argument(
            "`from` must not be after the last day of the date range",
        ));
    }
    Ok(Answer { message: costs(&view.fleet, &call.api.liveness, by, days, now), index: view.index })
}

pub(super) fn costs(
    fleet: &FleetState,
    liveness: &Liveness,
    by: CostGroup,
    days: (u32, u32),
    now: LogTime,
) -> GetCostsResponse {
    let mut nano = BTreeMap::<String, u64>::new();
    for (key, nano_dollars) in fleet.spending(days, now) {
        let name = match by {
            CostGroup::Unspecified | CostGroup::Pool => key.pool.to_string(),
            CostGroup::Provider => key.provider.to_string(),
            CostGroup::Day | CostGroup::Month => period(by, key.day),
        };
        let sum = nano.entry(name).or_default();
        *sum = sum.saturating_add(nano_dollars);
    }
    let total = nano.values().copied().fold(0, u64::saturating_add);
    let cost = |name: &str, nano| CostInfo {
        name: name.to_owned(),
        dollars: dollars(nano),
        ..CostInfo::default()
    };
    let mut costs: BTreeMap<String, CostInfo> =
        nano.iter().map(|(name, nano)| (name.clone(), cost(name, *nano))).collect();
    let mut total = CostInfo { dollars_an_hour: Some(0.0), ..cost("total", total) };
    let name_of = |instance: &Instance| match by {
        CostGroup::Unspecified | CostGroup::Pool => Some(instance.pool.to_string()),
        CostGroup::Provider => Some(instance.provider.to_string()),
        CostGroup::Day | CostGroup::Month => None,
    };
    for instance in fleet.billed_instances() {
        add(&mut total, instance);
        if let Some(name) = name_of(instance) {
            let entry = costs.entry(name).or_insert_with_key(|name| cost(name, 0));
            add(entry, instance);
        } else if instance.price_per_hour <= 0.0 {
            let billed_days = days.0.max(instance.rented_from().day())..=days.1;
            for name in billed_days.map(|day| period(by, day)).collect::<BTreeSet<_>>() {
                costs
                    .entry(name)
                    .or_insert_with_key(|name| cost(name, 0))
                    .machines_without_price += 1;
            }
        }
    }
    let spares = fleet
        .pools()
        .filter_map(|pool| {
            Some((pool.name.to_string(), crate::pool_info::spares(fleet, liveness, pool, now)?))
        })
        .collect();
    let checked = fleet.pools().filter(|pool| pool.check_gpu_ms > 0);
    let check_gpu_seconds =
        checked.map(|pool| (pool.name.to_string(), pool.check_gpu_ms / 1_000)).collect();
    GetCostsResponse {
        costs: costs.into_values().collect(),
        spares,
        check_gpu_seconds,
        total: Some(total),
    }
}

/// Returns the cost table's row label for `day`: its date, or its month when grouping by month.
fn period(by: CostGroup, day: u32) -> String {
    date(day)[..if by == CostGroup::Month { 7 } else { 10 }].to_owned()
}

fn add(cost: &mut CostInfo, instance: &Instance) {
    cost.machines += 1;
    cost.machines_without_price += u32::from(instance.price_per_hour <= 0.0);
    *cost.dollars_an_hour.get_or_insert_default() += instance.price_per_hour;
}

/// Formats a day number as a timestamp, such as `2026-12-24T00:00:00Z`.
fn date(day: u32) -> String {
    LogTime::of_day(day).to_timestamp().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_since_the_unix_epoch_are_formatted_as_a_timestamp_at_midnight_utc() {
        assert_eq!(date(20_811), "2026-12-24T00:00:00Z");
    }
}
