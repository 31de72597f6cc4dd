use navarch_proto::api::PoolInfo;
use navarch_proto::timestamp::to_unix_ms;
use navarch_util::plural;

use crate::output::{Cell, CellStyle, Column, Record, age};

impl Record for PoolInfo {
    const MESSAGE: &'static str = "navarch.PoolInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("Name"),
        Column::always("Target"),
        Column::always("Size"),
        Column::always("Running"),
        Column::always("Healthy"),
        Column::always("In service"),
        Column::always("Min"),
        Column::always("Max"),
        Column::wide("Provisioning"),
        Column::wide("Pending"),
        Column::wide("Terminating"),
        Column::wide("Failed"),
        Column::wide("Occupancy"),
        Column::always("Instance type"),
        Column::wide("Providers"),
        Column::wide("Autoscaler"),
        Column::wide("Cooldown"),
        Column::wide("Hold"),
        Column::always("Note"),
    ];

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        let limit = |count: u32| if self.external { "-".to_owned() } else { count.to_string() };
        vec![
            self.name.as_str().into(),
            limit(self.target).into(),
            styled(
                self.size,
                self.size == self.target + self.spares.map_or(0, |spares| spares.wanted),
            ),
            styled(self.running, self.running >= self.target),
            styled(self.healthy_nodes, self.healthy_nodes >= self.target),
            self.in_service.map_or("".into(), |count| styled(count, count >= self.target)),
            limit(self.min_nodes).into(),
            limit(self.max_nodes).into(),
            self.provisioning.to_string().into(),
            self.pending_registration.to_string().into(),
            self.terminating.to_string().into(),
            styled(self.failed, self.failed == 0),
            self.occupancy.to_string().into(),
            self.instance_type.as_str().into(),
            self.providers.join(",").into(),
            self.autoscaler.as_str().into(),
            cooldown(self, now_ms).into(),
            age::ahead(self.hold_until.as_ref(), now_ms).into(),
            note(self, now_ms),
        ]
    }
}

/// Formats the remaining scaling cooldown, with separate scale-up and scale-down values if they
/// differ.
fn cooldown(pool: &PoolInfo, now_ms: u64) -> String {
    if pool.scale_up_after == pool.scale_down_after {
        return age::ahead(pool.cooldown_until.as_ref(), now_ms);
    }
    let left = |at| age::ahead(at, now_ms);
    match (left(pool.scale_up_after.as_ref()), left(pool.scale_down_after.as_ref())) {
        (up, down) if up == down => up,
        (up, down) => format!("up {up}, down {down}"),
    }
}

/// Returns the text of the pool table's Note column: the reason the pool is blocked, or else the
/// reason for its target.
fn note(pool: &PoolInfo, now_ms: u64) -> Cell {
    if pool.retiring {
        let held = if pool.paused { " (paused)" } else { "" };
        let text = format!("being removed, {} machines left{held}", pool.occupancy);
        return Cell::styled(text, CellStyle::Warning);
    }
    if pool.paused {
        let until = pool.paused_until.as_ref();
        let left = until.map(|_| format!(", for another {}", age::ahead(until, now_ms)));
        let how = match (pool.fleet_paused, pool.pool_paused) {
            (true, true) => "separately and with the fleet",
            (true, false) => "with the fleet",
            (false, _) => "by an operator",
        };
        let text = format!("paused {how}{}", left.unwrap_or_default());
        return Cell::styled(text, CellStyle::Warning);
    }
    if !pool.held_reason.is_empty() {
        return Cell::styled(format!("held: {}", pool.held_reason), CellStyle::Bad);
    }
    if !pool.replacement_held.is_empty() && (!pool.external || pool.mode == "repair") {
        let text = format!("replacement held: {}", pool.replacement_held);
        return Cell::styled(text, CellStyle::Warning);
    }
    if !pool.scale_down_held.is_empty() {
        let text = format!("scale-down held: {}", pool.scale_down_held);
        return Cell::styled(text, CellStyle::Warning);
    }
    // Prefer the scheduler's current demand to the pool's stored reason, which dates from the last
    // scaling decision.
    let is_manual = pool.hold_until.is_some_and(|until| to_unix_ms(&until) > now_ms);
    let reason = match pool.demand.is_empty() || is_manual {
        true => pool.reason.clone(),
        false => format!("{} (for {})", pool.demand, age::age(pool.demand_since.as_ref(), now_ms)),
    };
    let is_limited = !pool.external && matches!(pool.mode.as_str(), "observe" | "cordon");
    let reason = if is_limited { format!("{reason}; in {} mode", pool.mode) } else { reason };
    if pool.drifted > 0 {
        let differ = plural(pool.drifted, "machine differs", "machines differ");
        let text = format!("{reason}; {} {differ} from the pool's configuration", pool.drifted);
        return Cell::styled(text, CellStyle::Warning);
    }
    match pool.spares.filter(|spares| spares.wanted > 0) {
        Some(spares) => {
            let why = navarch_analysis::spares_shortfall(pool).map(|why| format!(": {why}"));
            let why = why.unwrap_or_default();
            format!("{reason}; {} of {} spares ready{why}", spares.ready, spares.wanted).into()
        }
        None => reason.into(),
    }
}

fn styled(count: u32, good: bool) -> Cell {
    let style = if good { CellStyle::Plain } else { CellStyle::Warning };
    Cell::styled(count.to_string(), style)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scale_up_and_scale_down_cooldowns_are_shown_separately_if_different() {
        let at = |seconds: i64| Some(prost_types::Timestamp { seconds, nanos: 0 });
        for (up, down, expected) in [
            (at(60), at(60), "60s"),
            (None, at(60), "up -, down 60s"),
            (at(5), at(60), "up 5s, down 60s"),
            (at(0), None, "-"),
        ] {
            let pool = PoolInfo {
                cooldown_until: up.filter(|_| up == down),
                scale_up_after: up,
                scale_down_after: down,
                ..PoolInfo::default()
            };
            assert_eq!(cooldown(&pool, 0), expected);
        }
    }

    #[test]
    fn pool_table_says_why_a_spare_is_missing() {
        for (size, running, out, expected) in [
            (3, 3, 1, "1 machine is out of service"),
            (2, 0, 0, "2 machines are starting, 1 machine is not launched yet"),
            (3, 3, 0, "no node in service can become a spare yet"),
        ] {
            let spares = Some(navarch_proto::api::SparesInfo { wanted: 1, ..Default::default() });
            let out_of_service = Some(out);
            let pool = PoolInfo {
                target: 2,
                size,
                running,
                out_of_service,
                spares,
                ..PoolInfo::default()
            };
            assert_eq!(note(&pool, 0).text(), format!("; 0 of 1 spares ready: {expected}"));
        }
    }

    #[test]
    fn pool_table_shows_that_a_pool_is_being_removed_before_any_other_pool_state() {
        let pool = PoolInfo {
            retiring: true,
            paused: true,
            occupancy: 3,
            held_reason: "sold out".to_owned(),
            ..PoolInfo::default()
        };
        assert_eq!(note(&pool, 0).text(), "being removed, 3 machines left (paused)");
        let pool = PoolInfo { paused: false, ..pool };
        assert_eq!(note(&pool, 0).text(), "being removed, 3 machines left");
    }
}
