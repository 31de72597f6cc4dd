use navarch_config::{LocalTime, describe_times};
use navarch_proto::fleet::{Scheduled, Window};

use super::{
    decision::{Cause, Decision},
    view::{Limits, PoolView},
};

const MINUTE_MS: u64 = 60_000;
/// The longest time by which machines are launched ahead of a window, in minutes.
const MAX_LEAD_MINUTES: u64 = 120;

/// Returns the first window that is open at a time. One that begins in an hour that the clocks skip opens after it.
fn window_at(scheduled: &Scheduled, at_ms: u64) -> Option<&Window> {
    let zone = &scheduled.time_zone;
    let (now, skipped) = (LocalTime::at(at_ms, zone)?, LocalTime::skipped_at(at_ms, zone));
    scheduled.schedule.iter().find(|one| {
        now.is_in_schedule(one)
            || skipped.is_some_and(|[skipped, before]| {
                skipped.is_in_schedule(one) && !before.is_in_schedule(one)
            })
    })
}

/// Applies the size limits of the first schedule window that matches the current day and time, then
/// runs the fallback strategy. Without a fallback, the target is the minimum size, so that an
/// earlier window's machines are terminated. A higher minimum applies as soon as its machines must be launched.
pub(super) fn decide(scheduled: &Scheduled, view: &PoolView) -> Decision {
    if LocalTime::at(view.now_ms, &scheduled.time_zone).is_none() {
        let missing = format!("time zone `{}` is not known to this replica", scheduled.time_zone);
        return Decision::no_data(view, &missing);
    }
    let limits_of = |window: Option<&Window>| {
        window.map_or(view.limits, |one| Limits { min: one.min_nodes, max: one.max_nodes })
    };
    let current = window_at(scheduled, view.now_ms);
    let lead = view.provisioning_delay_ms.div_ceil(MINUTE_MS).min(MAX_LEAD_MINUTES);
    let coming = (1..=lead)
        .map(|minutes| window_at(scheduled, view.now_ms.saturating_add(minutes * MINUTE_MS)));
    let coming = coming
        .max_by_key(|one| limits_of(*one).min)
        .filter(|one| limits_of(*one).min > limits_of(current).min);
    let (window, when) = coming.map_or((current, ""), |window| (window, "coming up, "));
    // The present maximum lasts until its window ends.
    let (Limits { min, .. }, Limits { max, .. }) = (limits_of(window), limits_of(current));
    let inner = PoolView { limits: Limits { min, max: max.max(min) }, ..view.clone() };
    let mut decision = match &scheduled.fallback {
        Some(fallback) => super::decide(fallback, &inner),
        None => minimum(&inner),
    };
    let zone = match scheduled.time_zone.as_str() {
        "" => "UTC",
        zone => zone,
    };
    decision.reason = match window {
        Some(window) => format!(
            "{when}window {} {zone} ({} to {} nodes): {}",
            describe_times(window),
            window.min_nodes,
            window.max_nodes,
            decision.reason
        ),
        None => format!("{when}outside all schedule windows: {}", decision.reason),
    };
    decision
}

fn minimum(view: &PoolView) -> Decision {
    let held = Decision::within_limits(view);
    match held.cause {
        Cause::Limits => held,
        _ => Decision::demand(
            view,
            view.limits.min,
            "using the pool's minimum size, because no fallback strategy is configured",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jiff::Timestamp;
    use navarch_proto::fleet::{Autoscaling, Queue, autoscaling::Strategy};

    fn window(
        days: &[&str],
        start_hour: u32,
        end_hour: u32,
        min_nodes: u32,
        max_nodes: u32,
    ) -> Window {
        Window {
            days: days.iter().map(|day| (*day).to_owned()).collect(),
            start_hour,
            end_hour,
            min_nodes,
            max_nodes,
            ..Window::default()
        }
    }

    fn at(time: &str, target: u32) -> PoolView {
        let now: Timestamp = time.parse().expect("the test time must be valid");
        PoolView {
            target,
            size: target,
            limits: Limits { min: 1, max: 20 },
            now_ms: u64::try_from(now.as_millisecond()).expect("the test time must be after 1970"),
            ..PoolView::default()
        }
    }

    fn schedule() -> Scheduled {
        Scheduled {
            schedule: vec![
                window(&["monday", "friday"], 9, 18, 10, 12),
                window(&["friday"], 22, 6, 5, 6),
                window(&["sunday"], 0, 24, 0, 0),
                window(&[], 3, 4, 7, 7),
            ],
            ..Scheduled::default()
        }
    }

    #[test]
    fn schedule_window_matches_day_and_hour_including_past_midnight() {
        for (time, limits) in [
            ("2026-11-02T08:59:59Z", (1, 20)), // This date is a Monday.
            ("2026-11-02T09:00:00Z", (10, 12)),
            ("2026-11-02T17:59:59Z", (10, 12)),
            ("2026-11-02T18:00:00Z", (1, 20)),
            ("2026-11-03T10:00:00Z", (1, 20)),
            ("2026-11-03T03:30:00Z", (7, 7)),
            ("2026-11-06T21:59:59Z", (1, 20)),
            ("2026-11-06T22:00:00Z", (5, 6)),
            ("2026-11-07T03:30:00Z", (5, 6)), // The first matching window wins.
            ("2026-11-07T05:59:59Z", (5, 6)),
            ("2026-11-07T06:00:00Z", (1, 20)),
            ("2026-11-06T05:00:00Z", (1, 20)), // Early Friday is part of Thursday night.
            ("2026-11-08T00:00:00Z", (0, 0)),
            ("2026-11-08T23:59:59Z", (0, 0)),
        ] {
            let decision = decide(&schedule(), &at(time, 3));
            let seen = (decision.limits.min, decision.limits.max);
            assert_eq!(seen, limits, "{time}: {}", decision.reason);
            assert_eq!(
                decision.target, limits.0,
                "{time}: without a fallback, the target must be the effective minimum"
            );
        }
    }

    #[test]
    fn schedule_hours_follow_the_time_zone_and_daylight_saving() {
        let mut scheduled = schedule();
        scheduled.time_zone = "America/New_York".to_owned();
        for (time, min) in [
            ("2026-07-06T13:00:00Z", 10), // This is 9:00 EDT.
            ("2026-07-06T12:59:59Z", 1),
            ("2026-12-07T13:30:00Z", 1), // This is 8:30 EST.
            ("2026-12-07T14:00:00Z", 10),
        ] {
            assert_eq!(decide(&scheduled, &at(time, 3)).limits.min, min, "{time}");
        }
        scheduled.time_zone = "Mars/Olympus".to_owned();
        let unknown = decide(&scheduled, &at("2026-11-02T10:00:00Z", 3));
        assert_eq!((unknown.target, unknown.cause), (3, Cause::NoData));
    }

    #[test]
    fn machines_are_launched_ahead_of_a_window_by_their_boot_time_and_stay_until_its_end() {
        let short = Window { start_minute: 30, end_minute: 35, ..window(&[], 6, 6, 4, 9) };
        let scheduled = Scheduled { schedule: vec![short], ..Scheduled::default() };
        for (time, target) in [("06:21", 1), ("06:22", 4), ("06:29", 4), ("06:34", 4), ("06:35", 1)]
        {
            let view = PoolView {
                provisioning_delay_ms: 480_000,
                ..at(&format!("2026-11-02T{time}:00Z"), 3)
            };
            assert_eq!(decide(&scheduled, &view).target, target, "{time}");
        }
    }

    #[test]
    fn window_in_an_hour_that_the_clocks_skip_opens_after_it() {
        // In Berlin, the clocks jump from 2:00 to 3:00 at 01:00 UTC.
        for (start, end, time, target) in
            [(2, 3, "00:59", 1), (2, 3, "01:00", 4), (2, 3, "02:00", 1), (1, 3, "01:00", 1)]
        {
            let (schedule, time_zone) =
                (vec![window(&[], start, end, 4, 9)], "Europe/Berlin".to_owned());
            let scheduled = Scheduled { schedule, time_zone, fallback: None };
            assert_eq!(
                decide(&scheduled, &at(&format!("2027-03-28T{time}:00Z"), 3)).target,
                target,
                "{start} {time}"
            );
        }
    }

    #[test]
    fn schedule_window_limits_cap_the_pool_size_chosen_by_the_fallback_autoscaling_strategy() {
        let mut scheduled = schedule();
        scheduled.fallback = Some(Box::new(Autoscaling {
            strategy: Some(Strategy::Queue(Queue { jobs_per_node: 1 })),
        }));
        let mut view = at("2026-11-02T10:00:00Z", 11);
        view.queue_depth = Some(50);
        let decision = decide(&scheduled, &view);
        assert_eq!((decision.target, decision.cause), (12, Cause::Demand));
        assert_eq!(
            decision.reason,
            "window 9 to 18 h UTC (10 to 12 nodes): queue depth 50: 50 nodes at 1 job per node: 11 to 12, limited to the maximum 12"
        );
        view.queue_depth = None;
        assert_eq!(decide(&scheduled, &view).cause, Cause::NoData);
    }
}
