/// A chart axis, which maps values to coordinates.
#[derive(Clone, Copy, Debug)]
pub(super) struct Axis {
    /// The coordinate of the smallest value. `to` is the coordinate of the largest value.
    pub(super) from: f64,
    pub(super) to: f64,
    least: f64,
    greatest: f64,
    logarithmic: bool,
}

impl Axis {
    /// Creates a linear axis from `least` to `greatest`.
    pub(super) fn even((from, to): (f64, f64), least: f64, greatest: f64) -> Self {
        let greatest = if greatest > least { greatest } else { least + 1.0 };
        Self { from, to, least, greatest, logarithmic: false }
    }

    /// Creates a logarithmic axis from `least` to `greatest`, which must both be positive.
    pub(super) fn powers((from, to): (f64, f64), least: f64, greatest: f64) -> Self {
        let greatest = if greatest > least { greatest } else { least * 10.0 };
        Self { from, to, least, greatest, logarithmic: true }
    }

    /// Returns the coordinate of `value`.
    pub(super) fn at(&self, value: f64) -> f64 {
        let value = value.clamp(self.least, self.greatest);
        let part = if self.logarithmic {
            (value / self.least).log10() / (self.greatest / self.least).log10()
        } else {
            (value - self.least) / (self.greatest - self.least)
        };
        self.from + part * (self.to - self.from)
    }

    /// Returns about `count` round tick values, or each power of ten on a logarithmic axis.
    pub(super) fn ticks(&self, count: f64) -> Vec<f64> {
        let mut ticks = Vec::new();
        if self.logarithmic {
            let mut tick = 10_f64.powf(self.least.log10().ceil());
            while tick <= self.greatest * 1.001 {
                ticks.push(tick);
                tick *= 10.0;
            }
            return ticks;
        }
        let step = round_step((self.greatest - self.least) / count.max(1.0));
        let mut tick = (self.least / step).ceil() * step;
        while tick <= self.greatest + step * 1e-6 {
            ticks.push(tick);
            tick += step;
        }
        ticks
    }
}

/// Rounds `step` up to 1, 2 or 5 times a power of ten.
fn round_step(step: f64) -> f64 {
    let power = 10_f64.powf(step.max(f64::MIN_POSITIVE).log10().floor());
    let round = [1.0, 2.0, 5.0, 10.0].map(|times| times * power);
    round.into_iter().find(|round| *round >= step * 0.999_999).unwrap_or(step)
}

/// Formats a coordinate for SVG.
pub(super) fn coordinate(value: f64) -> String {
    format!("{value:.1}")
}

/// Returns an SVG path through `points`, with a gap at each missing point.
pub(super) fn path(points: &[Option<(f64, f64)>]) -> String {
    let mut text = String::new();
    let mut drawing = false;
    for point in points {
        if let Some((x, y)) = point {
            text.push_str(if drawing { "L" } else { "M" });
            text.push_str(&format!("{x:.1} {y:.1}"));
        }
        drawing = point.is_some();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axis_maps_values_and_ticks_on_linear_and_log_scales() {
        let even = Axis::even((100.0, 0.0), 0.0, 950.0);
        assert_eq!(even.ticks(4.0), [0.0, 500.0]);
        assert!((even.at(475.0) - 50.0).abs() < 1e-9 && even.at(2_000.0).abs() < 1e-9);
        let powers = Axis::powers((0.0, 90.0), 1.0, 1_000.0);
        assert_eq!(powers.ticks(9.0).len(), 4);
        assert!((powers.at(10.0) - 30.0).abs() < 1e-9 && powers.at(0.0).abs() < 1e-9);
    }

    #[test]
    fn missing_point_leaves_gap_in_svg_path() {
        let points = [Some((0.0, 1.0)), Some((1.0, 2.0)), None, Some((3.0, 1.0))];
        assert_eq!(path(&points), "M0.0 1.0L1.0 2.0M3.0 1.0");
    }
}
