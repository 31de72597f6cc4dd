//! The number of faults and the durations of outages. Only the leader exports them, and a new
//! leader continues with the same counts.

use std::fmt;

use navarch_fleet::{FleetState, IncidentClass, OUTAGE_BUCKETS_SECONDS};
use navarch_proto::fleet::IncidentCounter;
use prometheus_client::{
    encoding::{EncodeLabelSet, EncodeMetric, MetricEncoder, NoLabelSet},
    metrics::{MetricType, counter::Counter, family::Family},
    registry::Registry,
};

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FaultLabels {
    pool: String,
    class: String,
    fault: String,
}

/// One histogram for each class. The library's histogram cannot be set from stored counts.
#[derive(Debug)]
struct Durations(Vec<IncidentCounter>);

impl EncodeMetric for Durations {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        for class in IncidentClass::ALL {
            let counters = || self.0.iter().filter(|one| one.class == class.name());
            let count =
                |index: usize| counters().filter_map(|one| one.buckets.get(index)).sum::<u64>();
            // Only this last bound is written as `+Inf`. Source: `text.rs` of prometheus-client.
            let bounds =
                OUTAGE_BUCKETS_SECONDS.into_iter().map(|bound| bound as f64).chain([f64::INFINITY]);
            let buckets: Vec<_> =
                bounds.enumerate().map(|(index, bound)| (bound, count(index))).collect();
            let seconds = counters().fold(0.0, |sum, one| sum + one.duration_ms as f64 / 1_000.0);
            let total = buckets.iter().map(|(_, count)| count).sum();
            let labels = [("class", class.name())];
            encoder
                .encode_family(&labels)?
                .encode_histogram::<NoLabelSet>(seconds, total, &buckets, None)?;
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

/// Replaces the characters that would end a label value. Agents choose these names.
pub(super) fn label(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() || matches!(letter, '"' | '\\'), "_")
}

pub(crate) fn register(registry: &mut Registry, fleet: &FleetState) {
    let faults = Family::<FaultLabels, Counter>::default();
    // Export a zero, so that a `sum()` query returns 0 instead of no data before the first fault.
    let zero = IncidentCounter { class: IncidentClass::Hardware.to_string(), ..Default::default() };
    for one in fleet.incident_counters().filter(|one| one.faults > 0).chain([&zero]) {
        let (pool, class, fault) = (label(&one.pool), label(&one.class), label(&one.fault));
        faults.get_or_create(&FaultLabels { pool, class, fault }).inc_by(one.faults);
    }
    registry.register("faults", "Faults that took a node out of service", faults);
    let durations = Durations(fleet.incident_counters().cloned().collect());
    registry.register(
        "incident_duration_seconds",
        "Durations of outages that have ended",
        durations,
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outage_histogram_has_the_infinite_bucket_that_quantile_queries_need() {
        let (mut registry, mut text) = (Registry::default(), String::new());
        registry.register("outages", "", Durations(Vec::new()));
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert_eq!(text.matches("+Inf").count(), IncidentClass::ALL.len(), "{text}");
    }
}
