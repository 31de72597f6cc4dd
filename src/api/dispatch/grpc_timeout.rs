//! Parses the `grpc-timeout` request header.

use std::time::Duration;

use http::HeaderValue;
use tonic::Status;

/// Parses a timeout of at most eight digits and a unit, as defined by the gRPC specification.
pub(crate) fn parse_timeout(value: &HeaderValue) -> Result<Duration, Status> {
    let parsed = value.to_str().ok().and_then(|text| {
        let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
        let well_formed =
            (1..=8).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_digit());
        let count: u64 = digits.parse().ok().filter(|_| well_formed)?;
        match unit {
            "H" => Some(Duration::from_secs(count * 3_600)),
            "M" => Some(Duration::from_secs(count * 60)),
            "S" => Some(Duration::from_secs(count)),
            "m" => Some(Duration::from_millis(count)),
            "u" => Some(Duration::from_micros(count)),
            "n" => Some(Duration::from_nanos(count)),
            _ => None,
        }
    });
    parsed.ok_or_else(|| {
        Status::invalid_argument(format!(
            "grpc-timeout {value:?} is invalid; use one to eight digits followed by a unit (H, \
             M, S, m, u or n)"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_timeout_is_parsed_and_malformed_values_are_rejected() {
        let table = [
            ("1H", Some(Duration::from_secs(3_600))),
            ("99999999S", Some(Duration::from_secs(99_999_999))),
            ("250m", Some(Duration::from_millis(250))),
            ("5u", Some(Duration::from_micros(5))),
            ("999999999S", None),
            ("S", None),
            ("", None),
            ("1", None),
            ("-1S", None),
            ("+1S", None),
        ];
        for (text, timeout) in table {
            let value = HeaderValue::from_str(text).unwrap();
            assert_eq!(parse_timeout(&value).ok(), timeout, "{text}");
        }
    }
}
