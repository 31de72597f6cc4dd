use maud::{Html, html};

use super::{
    axis::{Axis, coordinate},
    digest::Digest,
    format::millis,
};
use crate::record::AvailabilityRecord;

const PLOT: (f64, f64) = (265.0, 860.0);
const ROW: f64 = 26.0;

/// Renders a chart of client downtime per fault for Navarch and etcd, showing the median and the
/// maximum.
pub(super) fn strips(digest: &Digest) -> Html {
    let all: Vec<_> = digest.availability().map(|(_, record)| record).collect();
    let most = all.iter().map(|record| record.first_write.max_ms).fold(100.0, f64::max);
    let waits = Axis::powers(PLOT, 1.0, most * 1.3);
    let height = ROW * all.len() as f64;
    html! {
        div.scroll {
            svg viewBox=(format!("0 0 1000 {:.0}", height + 24.0)) role="img" aria-labelledby="strips" {
                title id="strips" { "Client downtime after each fault, from median to maximum" }
                @for tick in waits.ticks(5.0) {
                    line.grid x1=(coordinate(waits.at(tick))) x2=(coordinate(waits.at(tick))) y1="0" y2=(coordinate(height)) {}
                    text.tick x=(coordinate(waits.at(tick))) y=(coordinate(height + 16.0)) text-anchor="middle" { (millis(tick)) }
                }
                @for (number, record) in all.iter().enumerate() {
                    (strip(record, &waits, ROW * (number as f64 + 0.5)))
                }
            }
        }
        p.hint {
            "Circle: Navarch median. Diamond: etcd median. Bar: median to maximum. The scale is logarithmic."
        }
    }
}

fn strip(record: &AvailabilityRecord, waits: &Axis, middle: f64) -> Html {
    let AvailabilityRecord { system, fault, load, first_write, .. } = record;
    let (half, longest) = (waits.at(first_write.p50_ms), waits.at(first_write.max_ms));
    let ours = system == "navarch";
    let class = if ours { "ours" } else { "theirs" };
    html! {
        text.name x=(coordinate(PLOT.0 - 10.0)) y=(coordinate(middle + 4.0)) text-anchor="end" {
            (fault) ", " (load) ", " (system)
        }
        rect.bar.(class) x=(coordinate(half)) y=(coordinate(middle - 4.0)) width=(coordinate((longest - half).max(1.0))) height="8" rx="4" {
            title { (system) ", " (fault) ", " (load) ": " (first_write.words()) }
        }
        @if ours {
            circle.dot.(class) cx=(coordinate(half)) cy=(coordinate(middle)) r="6" {}
        } @else {
            rect.dot.(class) x=(coordinate(half - 5.0)) y=(coordinate(middle - 5.0)) width="10" height="10"
                transform=(format!("rotate(45 {half:.1} {middle:.1})")) {}
        }
        text.tick x=(coordinate(longest + 10.0)) y=(coordinate(middle + 4.0)) { (millis(first_write.p50_ms)) " to " (millis(first_write.max_ms)) }
    }
}
