use std::time::Duration;

use navarch_host::Clock;
use navarch_util::one_line;
use reqwest::{
    RequestBuilder, Response, StatusCode,
    header::{DATE, HeaderMap, LOCATION, RETRY_AFTER},
};

use crate::{Body, SentSecrets, causes, read_body};

/// Maximum bytes of a response that a message quotes.
const QUOTE_LIMIT: usize = 300;

/// The default maximum size of a response body, in bytes.
pub const ANSWER_LIMIT: usize = 16 * 1024 * 1024;

/// The bounds that a `retry-after` value is clamped to.
const SHORTEST_WAIT: Duration = Duration::from_secs(1);
const LONGEST_WAIT: Duration = Duration::from_secs(3_600);

/// A complete HTTP response, with any status.
pub struct Reply {
    /// The HTTP status code.
    pub status: StatusCode,
    /// The `retry-after` delay, clamped to between one second and one hour.
    pub retry_after: Option<Duration>,
    /// The `location` header.
    pub location: Option<String>,
    /// The `date` header, in Unix milliseconds.
    pub date_ms: Option<u64>,
    /// The complete body. That of a failure lacks the secrets of the request.
    pub body: Vec<u8>,
}

/// The reason that no complete response was received.
#[derive(Debug)]
pub enum TransportError {
    /// No connection was made, so the request had no effect.
    NotSent(String),
    /// The request may have been executed.
    Lost(String),
}

/// Sends `request` and reads the complete response, within the timeout `limit`.
pub async fn exchange(
    request: RequestBuilder,
    clock: &Clock,
    limit: Duration,
) -> Result<Reply, TransportError> {
    exchange_up_to(request, clock, limit, ANSWER_LIMIT).await
}

/// Like `exchange`, but with a body limit of `bytes`, for APIs without pagination.
pub async fn exchange_up_to(
    request: RequestBuilder,
    clock: &Clock,
    limit: Duration,
    bytes: usize,
) -> Result<Reply, TransportError> {
    match clock.timeout(limit, send(request, clock, bytes)).await {
        Ok(result) => result,
        Err(_) => Err(TransportError::Lost(format!("no answer within {} s", limit.as_secs_f64()))),
    }
}

async fn send(
    request: RequestBuilder,
    clock: &Clock,
    limit: usize,
) -> Result<Reply, TransportError> {
    let (response, secrets) = SentSecrets::send(request).await.map_err(|error| {
        if error.is_connect() || error.is_builder() {
            TransportError::NotSent(causes(&error))
        } else {
            TransportError::Lost(causes(&error))
        }
    })?;
    let status = response.status();
    let retry_after = retry_after(response.headers(), clock.wall_ms());
    let location = response
        .headers()
        .get(LOCATION)
        .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
    let date_ms = response.headers().get(DATE).and_then(|date| http_date_ms(date.to_str().ok()?));
    let body = read(response, limit).await?;
    let body = if status.is_success() { body } else { secrets.hide(&body) };
    Ok(Reply { status, retry_after, location, date_ms, body })
}

async fn read(response: Response, limit: usize) -> Result<Vec<u8>, TransportError> {
    let broken =
        |error| TransportError::Lost(format!("the response was truncated: {}", causes(&error)));
    let Body { bytes, cut } = read_body(response, limit).await.map_err(broken)?;
    if cut {
        return Err(TransportError::Lost(format!(
            "the response is longer than the limit of {limit} bytes"
        )));
    }
    Ok(bytes)
}

/// Parses the `retry-after` header, as seconds or an HTTP date.
fn retry_after(headers: &HeaderMap, wall_ms: u64) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let wait = match text.parse::<u64>() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => Duration::from_millis(http_date_ms(text)?.saturating_sub(wall_ms)),
    };
    Some(wait.clamp(SHORTEST_WAIT, LONGEST_WAIT))
}

fn http_date_ms(text: &str) -> Option<u64> {
    let at = jiff::fmt::rfc2822::parse(text.trim()).ok()?.timestamp();
    u64::try_from(at.as_millisecond()).ok()
}

/// Truncates and sanitizes untrusted text for a log line.
pub fn quote(text: &[u8]) -> String {
    quote_up_to(text, QUOTE_LIMIT)
}

/// Like [`quote`], with a limit of `bytes`.
pub fn quote_up_to(text: &[u8], bytes: usize) -> String {
    let text = String::from_utf8_lossy(&text[..text.len().min(bytes)]);
    let shown = one_line(&text);
    if shown.trim().is_empty() { "(empty)".to_owned() } else { shown }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_accepts_seconds_or_date_and_is_clamped() {
        // This timestamp is 1994-11-06T08:49:30Z.
        let wall_ms = 784_111_770_000;
        let table = [
            ("7", Some(7)),
            ("0", Some(1)),
            ("99999999", Some(3_600)),
            ("Sun, 06 Nov 1994 08:49:37 GMT", Some(7)),
            ("Sun, 06 Nov 1993 08:49:37 GMT", None),
            ("soon", None),
        ];
        for (text, seconds) in table {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap())]);
            let expected = seconds.map(Duration::from_secs);
            assert_eq!(retry_after(&headers, wall_ms), expected, "{text}");
        }
    }

    #[test]
    fn quoted_response_text_is_truncated_and_stripped_of_control_characters() {
        let long = vec![b'x'; 10_000];
        assert_eq!(quote(&long).len(), QUOTE_LIMIT);
        assert_eq!(quote(b"a\nb\x1b[2J"), "a b [2J");
        assert_eq!(quote(b" \n"), "(empty)");
    }
}
