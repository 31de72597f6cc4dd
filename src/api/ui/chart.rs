//! An SVG chart of a pool's size and target over the last 24 hours.

use std::fmt::Write as _;

use maud::{Html, html};
use navarch_fleet::LogTime;

use super::format::{date_and_time, number};
use crate::metrics::pool_history::Sample;

/// The chart width, at one SVG unit per sample.
const WIDTH: usize = crate::metrics::pool_history::SAMPLES;
const HEIGHT: f64 = 36.0;

/// Returns the top of the vertical axis. It is even, so that the middle label is a whole number.
fn top(samples: &[Option<Sample>]) -> u32 {
    samples
        .iter()
        .flatten()
        .map(|one| one.size.max(one.target))
        .fold(1, u32::max)
        .next_multiple_of(2)
}

/// Renders the charts of a pool's page.
pub(super) fn with_axes(samples: &[Option<Sample>], now: LogTime) -> Html {
    let reported: Vec<_> = samples.iter().map(|one| one.filter(|one| one.busy.is_some())).collect();
    let y = |one: &Sample| HEIGHT - f64::from(one.busy.unwrap_or(0)) / 100.0 * HEIGHT;
    let utilization = html! {
        svg class="chart" viewBox={ "0 0 " (WIDTH) " 36" } preserveAspectRatio="none" role="img" aria-label="GPU utilization in the last 24 hours" {
            path class="area" d=(area(&reported, y)) {}
            path class="line" d=(line(&reported, y)) {}
        }
    };
    let hour = |ago: u64| {
        date_and_time(&now.minus_ms(ago * 3_600_000).to_timestamp())
            .1
            .chars()
            .take(5)
            .collect::<String>()
    };
    let plot = |caption: &str, top: u32, drawing: Html| {
        html! {
            div class="plot" {
                p { (caption) }
                div class="scale" { @for value in [top, top / 2, 0] { span { (number(value.into())) } } }
                (drawing)
                div class="hours" { @for ago in [24, 18, 12, 6, 0] { span { (hour(ago)) } } }
            }
        }
    };
    html! { (plot("Machines (the line shows the target)", top(samples), chart(samples))) (plot("GPU utilization, in percent", 100, utilization)) }
}

pub(super) fn chart(samples: &[Option<Sample>]) -> Html {
    let most = top(samples);
    let y = |count: u32| HEIGHT - f64::from(count) / f64::from(most) * HEIGHT;
    let reported = samples.iter().flatten().count();
    let label = match samples.iter().flatten().next_back() {
        Some(last) => format!("Last 24 hours: {} of {} nodes now", last.size, last.target),
        None => "Last 24 hours: no data yet".to_owned(),
    };
    html! {
        svg class="chart" viewBox={ "0 0 " (WIDTH) " 36" } preserveAspectRatio="none" role="img"
            aria-label=(label) {
            @if reported > 0 {
                path class="lack" d=(area(samples, |one| y(one.target))) {}
                path class="area" d=(area(samples, |one| y(one.size))) {}
                path class="line" d=(line(samples, |one| y(one.target))) {}
            }
        }
    }
}

/// Returns the SVG path of a step line, with gaps where samples are missing.
fn line(samples: &[Option<Sample>], y: impl Fn(&Sample) -> f64) -> String {
    let (mut path, mut before) = (String::new(), None);
    for (x, sample) in samples.iter().enumerate() {
        let now = sample.as_ref().map(&y);
        if let Some(y) = now {
            let _ = match before {
                Some(_) => write!(path, "V{y:.1}h1"),
                None => write!(path, "M{x} {y:.1}h1"),
            };
        }
        before = now;
    }
    path
}

fn area(samples: &[Option<Sample>], y: impl Fn(&Sample) -> f64) -> String {
    let mut path = String::new();
    for (x, sample) in samples.iter().enumerate() {
        if let Some(sample) = sample {
            let _ = write!(path, "M{x} {HEIGHT}V{:.1}h1V{HEIGHT}z", y(sample));
        }
    }
    path
}

/// Renders a thin bar filled to `percent`.
pub(super) fn bar(percent: u32) -> Html {
    html! {
        svg class="bar" viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true" {
            path d={ "M0 0h" (percent.min(100)) "v1H0z" } {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_pool_size_samples_are_drawn_as_gaps_in_the_chart() {
        let sample = |size| Some(Sample { target: 4, size, busy: None });
        let samples = [sample(4), None, sample(2), sample(4)];
        let y = |one: &Sample| f64::from(one.size);
        assert_eq!(line(&samples, y), "M0 4.0h1M2 2.0h1V4.0h1");
        assert_eq!(area(&samples, y).matches('M').count(), 3);
        assert!(chart(&[]).into_string().contains("no data yet"));
    }
}
