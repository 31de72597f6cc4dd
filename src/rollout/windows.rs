use navarch_config::LocalTime;
use navarch_fleet::{FleetState, LogTime, PoolName, Rollout};
use navarch_proto::fleet::MaintenanceWindow;

/// The step size of the search for the next maintenance window. Windows open at full local hours,
/// and all time zones are offset by a multiple of 15 minutes.
const STEP_MS: u64 = 900_000;
/// How far ahead to search for a maintenance window. Windows repeat weekly, but daylight saving
/// time can skip one, so the search covers a second week.
const HORIZON_MS: u64 = 15 * 86_400_000;

/// Returns whether a time is inside one of the maintenance windows. An empty list allows any time.
pub fn is_window_open(windows: &[MaintenanceWindow], at: LogTime) -> bool {
    let covers = |one: &MaintenanceWindow| {
        LocalTime::at(at.as_ms(), &one.time_zone).is_some_and(|time| time.is_in_maintenance(one))
    };
    windows.is_empty() || windows.iter().any(covers)
}

/// Returns the earliest time from `now` on that is inside a maintenance window of both lists. An
/// empty list allows any time.
fn first_open(lists: [&[MaintenanceWindow]; 2], now: LogTime) -> Option<LogTime> {
    let is_open =
        |at: &u64| lists.iter().all(|windows| is_window_open(windows, LogTime::from_ms(*at)));
    let first = now.as_ms() / STEP_MS + 1;
    let later = (first..first + HORIZON_MS / STEP_MS).map(|step| step * STEP_MS);
    [now.as_ms()].into_iter().chain(later).find(is_open).map(LogTime::from_ms)
}

/// Returns the first time from `now` on at which a rollout may work on a pool, if there is one.
pub(crate) fn opens_at(
    fleet: &FleetState,
    rollout: &Rollout,
    pool: Option<&PoolName>,
    now: LogTime,
) -> Option<LogTime> {
    let spec = pool.and_then(|pool| fleet.pool_spec(pool.as_str()));
    let spec = spec.filter(|_| !rollout.spec.ignores_pool_windows);
    let of_pool = spec.map_or(&[][..], |spec| &spec.maintenance_windows);
    first_open([&rollout.spec.windows, of_pool], now)
}

/// Returns why maintenance windows keep a rollout from working on a pool now, if they do.
pub fn window_wait(
    fleet: &FleetState,
    rollout: &Rollout,
    pool: Option<&PoolName>,
    now: LogTime,
) -> Option<String> {
    match opens_at(fleet, rollout, pool, now) {
        Some(at) if at == now => None,
        Some(at) => Some(format!("the next maintenance window opens at {}", at.to_timestamp())),
        None => Some(format!(
            "the rollout's window never opens during the `maintenance_windows` of pool {}",
            pool.map_or("", PoolName::as_str)
        )),
    }
}

#[cfg(test)]
mod tests {
    use navarch_config::parse_window;

    use super::*;

    fn opening(own: &str, of_pool: &str, now: &str) -> Option<String> {
        let lists = [own, of_pool].map(|text| Vec::from_iter(parse_window(text).ok()));
        let now = now.parse::<jiff::Timestamp>().unwrap().as_millisecond().try_into().unwrap();
        let at = first_open([&lists[0], &lists[1]], LogTime::from_ms(now))?;
        Some(at.to_timestamp().to_string())
    }

    #[test]
    fn maintenance_window_opens_at_its_start_hour_in_its_configured_time_zone() {
        let berlin = "{days: [sun], start: 2, end: 3, time_zone: Europe/Berlin}";
        let night = "{days: [fri], start: 22, end: 6}";
        let nepal = "{start: 9, end: 10, time_zone: Asia/Kathmandu}";
        for (window, now, expected) in [
            ("", "2027-01-04T10:07:00Z", "2027-01-04T10:07:00Z"),
            (berlin, "2027-01-04T10:07:00Z", "2027-01-10T01:00:00Z"),
            (berlin, "2027-07-05T10:07:00Z", "2027-07-11T00:00:00Z"),
            // Daylight saving time starts on 28 March, when clocks jump from 2:00 to 3:00.
            (berlin, "2027-03-21T02:00:00Z", "2027-04-04T00:00:00Z"),
            (night, "2027-01-09T05:59:00Z", "2027-01-09T05:59:00Z"),
            (night, "2027-01-09T06:00:00Z", "2027-01-15T22:00:00Z"),
            (nepal, "2027-01-04T00:00:00Z", "2027-01-04T03:15:00Z"),
        ] {
            assert_eq!(opening(window, "", now).unwrap(), expected, "{window} at {now}");
        }
    }

    #[test]
    fn rollout_may_run_only_when_its_own_and_the_pools_maintenance_windows_overlap() {
        let (now, of_pool) = ("2027-01-04T00:00:00Z", "{days: [sat], start: 0, end: 24}");
        let tokyo = "{days: [sun], start: 6, end: 12, time_zone: Asia/Tokyo}";
        assert_eq!(opening(tokyo, of_pool, now).unwrap(), "2027-01-09T21:00:00Z");
        assert_eq!(opening("{days: [sun], start: 6, end: 12}", of_pool, now), None);
    }
}
