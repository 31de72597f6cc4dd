use std::time::Duration;

use navarch_connect::code_name;
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family, histogram::Histogram},
    registry::Registry,
};
use tonic::Code;

/// Upper bounds of the latency buckets in seconds. They range from an in-memory read to the longest
/// poll.
const BUCKETS: [f64; 15] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

/// Counts and latencies of the API calls that this replica received, by method.
pub(crate) struct CallSeries {
    ended: Family<CallLabels, Counter>,
    seconds: Family<MethodLabels, Histogram, fn() -> Histogram>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct CallLabels {
    method: String,
    code: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MethodLabels {
    method: String,
}

impl Default for CallSeries {
    fn default() -> Self {
        let histogram: fn() -> Histogram = || Histogram::new(BUCKETS);
        Self { ended: Family::default(), seconds: Family::new_with_constructor(histogram) }
    }
}

impl CallSeries {
    /// Records the status code and latency of a call that was dispatched to a Navarch method.
    pub(crate) fn ended(&self, method: Option<&str>, code: Code, took: Duration) {
        let method = label(method);
        self.count(method.clone(), code);
        self.seconds.get_or_create(&MethodLabels { method }).observe(took.as_secs_f64());
    }

    /// Counts a call that was rejected before dispatch.
    pub(crate) fn refused(&self, method: Option<&str>, code: Code) {
        self.count(label(method), code);
    }

    fn count(&self, method: String, code: Code) {
        let code = if code == Code::Ok { "ok" } else { code_name(code) };
        self.ended.get_or_create(&CallLabels { method, code }).inc();
    }

    /// Adds the call metrics to `registry`.
    pub(crate) fn register(&self, registry: &mut Registry) {
        let help = "API calls received by this replica, by method and status code";
        registry.register("api_calls", help, self.ended.clone());
        let help = "Time from the last byte of a request to its response, in seconds";
        registry.register("api_call_seconds", help, self.seconds.clone());
    }
}

/// Returns the label for a method name. Unknown methods share the label `other`, so that callers
/// cannot create unlimited series.
fn label(method: Option<&str>) -> String {
    method.unwrap_or("other").to_owned()
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;

    use super::*;

    #[test]
    fn api_calls_are_counted_by_method_and_grpc_status_code() {
        let series = CallSeries::default();
        let method = Some("GetNode");
        series.ended(method, Code::Ok, Duration::from_millis(3));
        series.ended(method, Code::NotFound, Duration::from_millis(3));
        series.refused(None, Code::Unauthenticated);
        series.refused(None, Code::Unauthenticated);
        let mut registry = Registry::with_prefix("navarch");
        series.register(&mut registry);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        for line in [
            "navarch_api_calls_total{method=\"GetNode\",code=\"ok\"} 1",
            "navarch_api_calls_total{method=\"GetNode\",code=\"not_found\"} 1",
            "navarch_api_calls_total{method=\"other\",code=\"unauthenticated\"} 2",
            "navarch_api_call_seconds_bucket{le=\"0.005\",method=\"GetNode\"} 2",
            "navarch_api_call_seconds_count{method=\"GetNode\"} 2",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
        }
    }
}
