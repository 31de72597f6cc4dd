use std::fmt::Write as _;

use maud::{Html, html};
use navarch_config::format_millis;

use crate::run::ExecutedStep;

/// Chart size, in SVG user units.
const WIDTH: f64 = 860.0;
const HEIGHT: f64 = 220.0;
/// Margins around the plot area.
const LEFT: f64 = 46.0;
const RIGHT: f64 = 10.0;
const TOP: f64 = 12.0;
const BOTTOM: f64 = 24.0;
/// A colorblind-safe palette.
const COLORS: [&str; 7] =
    ["#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#1b1f24", "#56b4e9"];

/// A time series chart.
pub(super) struct Chart<'a> {
    pub(super) title: &'a str,
    pub(super) lines: Vec<Curve<'a>>,
    /// End of the time axis, in milliseconds since the scenario started.
    pub(super) end_ms: u64,
    /// Minimum upper limit of the value axis. The axis grows to fit larger values.
    pub(super) at_least: f64,
    /// Timeline steps, drawn as vertical markers.
    pub(super) marks: &'a [ExecutedStep],
}

/// One data series. Each point is a time in milliseconds since the scenario started, and a value or
/// a gap.
pub(super) struct Curve<'a> {
    pub(super) name: &'a str,
    pub(super) points: Vec<(u64, Option<f64>)>,
}

impl Chart<'_> {
    /// Renders the chart as HTML, with a title and a legend.
    pub(super) fn render(&self) -> Html {
        let values = self.lines.iter().flat_map(|line| &line.points);
        let top = values.filter_map(|(_, value)| *value).fold(self.at_least, f64::max) * 1.05;
        let scale = Scale { end_ms: self.end_ms.max(1), top };
        let lines = || self.lines.iter().zip(COLORS.iter().cycle());
        html! {
            figure {
                figcaption {
                    (self.title)
                    @for (line, color) in lines() {
                        " " span style={ "color:" (color) } { "\u{25a0} " (line.name) }
                    }
                }
                svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } role="img" {
                    (scale.axes())
                    @for mark in self.marks {
                        @let x = coordinate(scale.x(mark.at_ms));
                        line class="mark" x1=(x) x2=(x) y1=(TOP) y2=(HEIGHT - BOTTOM) {
                            title { (format_millis(mark.at_ms)) ": " (mark.step) }
                        }
                    }
                    @for (line, color) in lines() {
                        path class="line" stroke=(color) d=(scale.path(&line.points)) {}
                    }
                }
            }
        }
    }
}

/// Formats an SVG coordinate with one decimal place.
fn coordinate(value: f64) -> String {
    format!("{value:.1}")
}

struct Scale {
    end_ms: u64,
    top: f64,
}

impl Scale {
    #[allow(clippy::cast_precision_loss, reason = "a scenario's milliseconds are far below 2^52")]
    fn x(&self, at_ms: u64) -> f64 {
        LEFT + (WIDTH - LEFT - RIGHT) * (at_ms as f64 / self.end_ms as f64)
    }

    fn y(&self, value: f64) -> f64 {
        HEIGHT - BOTTOM - (HEIGHT - TOP - BOTTOM) * (value / self.top)
    }

    fn axes(&self) -> Html {
        let digits = usize::from(self.top < 20.0);
        html! {
            @for part in 0..=4_u32 {
                @let value = self.top * f64::from(part) / 4.0;
                @let y = coordinate(self.y(value));
                line class="grid" x1=(LEFT) x2=(WIDTH - RIGHT) y1=(y) y2=(y) {}
                text x=(LEFT - 6.0) y=(coordinate(self.y(value) + 4.0)) text-anchor="end" {
                    (format!("{value:.digits$}"))
                }
            }
            @for part in 0..=6_u64 {
                // Axis labels are rounded down to whole seconds for readability.
                @let at_ms = self.end_ms * part / 6 / 1_000 * 1_000;
                @let x = coordinate(self.x(at_ms).min(WIDTH - RIGHT - 14.0));
                text x=(x) y=(HEIGHT - 6.0) text-anchor="middle" { (format_millis(at_ms)) }
            }
        }
    }

    /// Builds the SVG path as a step function, because values between samples are unknown.
    fn path(&self, points: &[(u64, Option<f64>)]) -> String {
        let mut path = String::new();
        let mut before: Option<f64> = None;
        for (at_ms, value) in points {
            let x = self.x(*at_ms);
            if let Some(value) = value {
                let y = self.y(*value);
                let _ = match before {
                    Some(before) if before == y => write!(path, "H{x:.1}"),
                    Some(_) => write!(path, "H{x:.1}V{y:.1}"),
                    None => write!(path, "M{x:.1} {y:.1}"),
                };
                before = Some(y);
            } else {
                before = None;
            }
        }
        path
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chart_path_is_a_step_function_with_gaps_for_missing_values() {
        let scale = Scale { end_ms: 1_000, top: 10.0 };
        let points = [(0, Some(0.0)), (500, Some(10.0)), (600, None), (1_000, Some(10.0))];
        assert_eq!(scale.path(&points), "M46.0 196.0H448.0V12.0M850.0 12.0");
    }
}
