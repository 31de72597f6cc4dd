use navarch_proto::fleet::PoolSpec;

use crate::time::{LogTime, ms_or_zero};

/// A pool's autoscaling cooldowns. `None` means no cooldown in that direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cooldown {
    /// The earliest time of the next scale-up.
    pub up: Option<LogTime>,
    /// The earliest time of the next scale-down.
    pub down: Option<LogTime>,
}

impl Cooldown {
    /// Starts both cooldowns after an autoscaling change. Each direction uses its configured
    /// duration, or else the pool's common one.
    pub(crate) fn begin(spec: &PoolSpec, now: LogTime) -> Self {
        let until = |own: Option<u64>| Some(now.plus_ms(own.unwrap_or(spec.cooldown_ms)));
        Self { up: until(spec.scale_up_cooldown_ms), down: until(spec.scale_down_cooldown_ms) }
    }

    /// Returns whether the scale-up and scale-down cooldowns end at the same time.
    pub fn is_common(self) -> bool {
        self.up == self.down
    }

    /// Returns when the first of the scale-up and scale-down cooldowns ends.
    pub fn earlier(self) -> Option<LogTime> {
        self.up.min(self.down)
    }

    /// Returns when the last of the scale-up and scale-down cooldowns ends.
    pub fn later(self) -> Option<LogTime> {
        self.up.max(self.down)
    }

    /// Encodes the later cooldown's end, which older releases read, and both ends if they differ.
    pub(crate) fn to_record(self) -> (u64, Option<u64>, Option<u64>) {
        let own = |at| (!self.is_common()).then_some(ms_or_zero(at));
        (ms_or_zero(self.later()), own(self.up), own(self.down))
    }

    pub(crate) fn from_record((common, up, down): (u64, Option<u64>, Option<u64>)) -> Self {
        let until = |own: Option<u64>| LogTime::optional(own.unwrap_or(common));
        Self { up: until(up), down: until(down) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_scaling_cooldowns_are_stored_and_old_releases_read_the_cooldown_that_ends_last() {
        let at = |ms: u64| LogTime::optional(ms);
        for (up, down, common) in [(0, 0, 0), (5, 5, 5), (5, 9, 9), (9, 5, 9), (0, 7, 7), (7, 0, 7)]
        {
            let cooldown = Cooldown { up: at(up), down: at(down) };
            let record = cooldown.to_record();
            assert_eq!(record.0, common, "{up} {down}");
            assert_eq!(record.1.is_some(), up != down, "{up} {down}");
            assert_eq!(Cooldown::from_record(record), cooldown);
        }
        let older = Cooldown::from_record((5, None, None));
        assert_eq!((older.up, older.down, older.is_common()), (at(5), at(5), true));
    }

    #[test]
    fn scale_up_and_scale_down_cooldowns_default_to_the_pool_cooldown() {
        let now = LogTime::from_ms(1_000);
        for (up, down, expected) in [
            (None, None, (1_300, 1_300)),
            (Some(0), None, (1_000, 1_300)),
            (None, Some(900), (1_300, 1_900)),
            (Some(50), Some(900), (1_050, 1_900)),
        ] {
            let spec = PoolSpec {
                cooldown_ms: 300,
                scale_up_cooldown_ms: up,
                scale_down_cooldown_ms: down,
                ..PoolSpec::default()
            };
            let cooldown = Cooldown::begin(&spec, now);
            assert_eq!((ms_or_zero(cooldown.up), ms_or_zero(cooldown.down)), expected);
        }
    }
}
