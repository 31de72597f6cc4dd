//! Extracts a single number from the response to an instant query.

use navarch_util::{one_line, truncated};
use serde::{Deserialize, de::IgnoredAny};

/// The maximum number of characters to quote from a server's message.
const MAX_QUOTE: usize = 150;

#[derive(Deserialize)]
struct Reply {
    status: String,
    data: Option<Data>,
    #[serde(default)]
    error: String,
    /// Warnings about unreachable stores, from Thanos or from Prometheus with remote reads. See
    /// <https://prometheus.io/docs/prometheus/latest/querying/api/#format-overview>.
    #[serde(default)]
    warnings: Option<Vec<String>>,
    /// VictoriaMetrics' flag for a partial result. See
    /// <https://docs.victoriametrics.com/victoriametrics/cluster-victoriametrics/#cluster-availability>.
    #[serde(default, rename = "isPartial")]
    is_partial: Option<bool>,
}

#[derive(Deserialize)]
#[serde(tag = "resultType", content = "result", rename_all = "lowercase")]
enum Data {
    Vector(Vec<Series>),
    Scalar(Point),
    Matrix(IgnoredAny),
    String(IgnoredAny),
}

#[derive(Deserialize)]
struct Series {
    /// The sample, which is absent if the series is a histogram.
    value: Option<Point>,
}

/// A sample: a timestamp and a number encoded as a string.
#[derive(Deserialize)]
struct Point(IgnoredAny, String);

/// Returns the number in a response with HTTP status `status`, or the reason why there is none.
pub(super) fn read(status: u16, body: &[u8]) -> Result<f64, String> {
    let reply = serde_json::from_slice::<Reply>(body);
    let message = reply.as_ref().map(|reply| quote(&reply.error)).unwrap_or_default();
    match (status, message.is_empty()) {
        (200..=299, true) => {}
        (300..=399, _) => {
            return Err(format!("the server returned {status}, and redirects are not followed"));
        }
        (_, true) => return Err(format!("the server returned {status}")),
        (_, false) => return Err(format!("the server returned {status}: {message}")),
    }
    let reply = reply.map_err(|_| "the response is not in Prometheus format")?;
    if reply.status != "success" {
        return Err("the Prometheus query was not successful".to_owned());
    }
    // A partial result is rejected, because an aggregate over it would misrepresent the pool.
    if let Some(warning) = reply.warnings.unwrap_or_default().first() {
        return Err(format!("the query result is partial: {}", quote(warning)));
    }
    if reply.is_partial == Some(true) {
        return Err("the query result is partial".to_owned());
    }
    match reply.data {
        Some(Data::Scalar(point)) => number(&point),
        Some(Data::Vector(series)) => match series.as_slice() {
            [] => Err("the query result is empty".to_owned()),
            [Series { value: Some(point) }] => number(point),
            [Series { value: None }] => {
                Err("the query result is a histogram, but a single number is required".to_owned())
            }
            [_, _, ..] => Err("the query result has several series; aggregate them".to_owned()),
        },
        Some(Data::Matrix(_)) => {
            Err("the query result is a range; use an instant vector".to_owned())
        }
        Some(Data::String(_)) => {
            Err("the query result is a string, but a single number is required".to_owned())
        }
        None => Err("the response contains no data".to_owned()),
    }
}

fn number(point: &Point) -> Result<f64, String> {
    match point.1.parse::<f64>() {
        Ok(number) if number.is_finite() => Ok(number),
        Ok(_) => Err("the query result is not a finite number".to_owned()),
        Err(_) => Err("the query result is not a number".to_owned()),
    }
}

/// Truncates a server's message and replaces unprintable characters.
fn quote(text: &str) -> String {
    one_line(truncated(text, MAX_QUOTE))
}

/// Converts a query result to a job count. Fractions, such as those from rates and averages, are
/// rounded up.
pub(super) fn count(number: f64) -> Result<u32, String> {
    if number < 0.0 {
        return Err("the metric's value is negative".to_owned());
    }
    if number > f64::from(u32::MAX) {
        return Err("the metric's value is too large".to_owned());
    }
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the number is whole and within the range"
    )]
    Ok(number.ceil() as u32)
}

#[cfg(test)]
mod tests {
    use navarch_fuzz::Target;

    use super::*;

    fn vector(series: &str) -> String {
        format!(r#"{{"status":"success","data":{{"resultType":"vector","result":[{series}]}}}}"#)
    }

    fn value(number: &str) -> String {
        vector(&format!(r#"{{"metric":{{}},"value":[1700000000.1,"{number}"]}}"#))
    }

    #[test]
    fn fuzz_prometheus_responses_yield_a_finite_number_or_a_short_reason() {
        const WORDS: [&str; 8] =
            ["success", "vector", "scalar", "matrix", "value", "NaN", "1e999", "\"result\":"];
        let target = Target::text("prometheus-answer", &WORDS).seed(value("70"));
        target.seed(vector(r#"{"metric":{},"histogram":[1,{}]}"#)).check(|body| {
            match read(200, body) {
                Ok(number) => assert!(
                    number.is_finite()
                        && count(number).is_ok() != (number < 0.0 || number > f64::from(u32::MAX))
                ),
                Err(reason) => assert!(reason.len() < 700 && !reason.chars().any(char::is_control)),
            }
        });
    }

    /// An empty or invalid response must not count as zero, which would scale down a busy pool.
    #[test]
    fn prometheus_response_is_accepted_only_if_complete_and_containing_one_finite_number() {
        let twice = r#"{"metric":{"a":"1"},"value":[1,"2"]},{"metric":{"a":"2"},"value":[1,"3"]}"#;
        let with = |kind: &str, result: &str| {
            format!(r#"{{"status":"success","data":{{"resultType":"{kind}","result":{result}}}}}"#)
        };
        let with_beside = |more: &str| value("70").replacen('{', &format!("{{{more},"), 1);
        for (status, body, expected) in [
            (200, value("70"), Ok(70.0)),
            (200, value("0"), Ok(0.0)),
            (200, value("1e3"), Ok(1_000.0)),
            (200, with("scalar", r#"[1.5,"42.5"]"#), Ok(42.5)),
            (200, value("NaN"), Err("not a finite number")),
            (200, value("+Inf"), Err("not a finite number")),
            (200, value("-Inf"), Err("not a finite number")),
            (200, value("many"), Err("is not a number")),
            (200, value(""), Err("is not a number")),
            (200, vector(r#"{"metric":{},"value":[1,70]}"#), Err("not in Prometheus format")),
            (200, vector(r#"{"metric":{},"histogram":[1,{}]}"#), Err("a histogram")),
            (200, vector(""), Err("the query result is empty")),
            (200, vector(twice), Err("several series")),
            (200, with("string", r#"[1,"70"]"#), Err("is a string")),
            (200, with("matrix", "[]"), Err("is a range")),
            (200, with("sum", "[]"), Err("not in Prometheus format")),
            (200, r#"{"status":"success"}"#.to_owned(), Err("no data")),
            (
                200,
                r#"{"status":"error","error":"out of\nfuel"}"#.to_owned(),
                Err("200: out of fuel"),
            ),
            (200, r#"{"status":"partial","data":null}"#.to_owned(), Err("not successful")),
            (400, r#"{"status":"error","error":"bad query"}"#.to_owned(), Err("400: bad query")),
            (503, value("70"), Err("the server returned 503")),
            (302, String::new(), Err("redirects are not followed")),
            (401, "no".to_owned(), Err("the server returned 401")),
            (
                200,
                with_beside(r#""warnings":["store b\nis down"]"#),
                Err("partial: store b is down"),
            ),
            (200, with_beside(r#""isPartial":true"#), Err("is partial")),
            (200, with_beside(r#""isPartial":false,"warnings":[],"infos":["mixed"]"#), Ok(70.0)),
            (200, with_beside(r#""warnings":null"#), Ok(70.0)),
            (200, "<html>".to_owned(), Err("not in Prometheus format")),
            (200, String::new(), Err("not in Prometheus format")),
        ] {
            match (read(status, body.as_bytes()), expected) {
                (Ok(number), Ok(wanted)) => assert_eq!(number.to_bits(), f64::to_bits(wanted)),
                (Err(reason), Err(part)) => assert!(reason.contains(part), "{body}: {reason}"),
                (answer, _) => panic!("{status} {body}: {answer:?}"),
            }
        }
        let long = format!(r#"{{"status":"error","error":"{}"}}"#, "x".repeat(5_000));
        assert!(read(422, long.as_bytes()).unwrap_err().len() < 200);
    }

    #[test]
    fn job_count_from_prometheus_is_rounded_up_and_rejected_if_negative_or_too_large() {
        for (number, expected) in [
            (0.0, Some(0)),
            (-0.0, Some(0)),
            (70.2, Some(71)),
            (4_294_967_295.0, Some(u32::MAX)),
            (4_294_967_296.0, None),
            (-1.0, None),
        ] {
            assert_eq!(count(number).ok(), expected, "{number}");
        }
    }
}
