use std::time::Duration;

use navarch_host::Clock;
use navarch_outbound::{Body, SentSecrets, causes, read_body};
use navarch_util::one_line;
use reqwest::{RequestBuilder, StatusCode, header::LOCATION};
use serde::Deserialize;

use super::NotifyError;

/// The maximum number of response bytes to read.
const ANSWER_LIMIT: usize = 64 * 1024;
/// The maximum number of response bytes to quote in an error message.
const QUOTE_LIMIT: usize = 300;

/// A successful response, with its body up to the size limit.
pub(super) struct Answer {
    status: StatusCode,
    body: Vec<u8>,
    /// Whether the body exceeded the size limit.
    cut: bool,
    secrets: SentSecrets,
}

impl Answer {
    /// Decodes the body as JSON.
    pub(super) fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T, NotifyError> {
        if self.cut {
            return Err(NotifyError::Failed(format!(
                "{} with a body over the limit of {ANSWER_LIMIT} bytes",
                self.status
            )));
        }
        serde_json::from_slice(&self.body).map_err(|error| {
            let body = quote(&self.secrets.hide(&self.body));
            NotifyError::Failed(format!(
                "{} with a body that is not in the expected format ({error}): {body}",
                self.status
            ))
        })
    }
}

/// Sends `request` and reads the response within `limit`. A non-success status becomes an error
/// with the status and the server's message.
pub(super) async fn exchange(
    request: RequestBuilder,
    clock: &Clock,
    limit: Duration,
) -> Result<Answer, NotifyError> {
    match clock.timeout(limit, send(request)).await {
        Ok(answered) => answered,
        Err(_) => Err(NotifyError::Failed(format!("no response within {} s", limit.as_secs_f64()))),
    }
}

async fn send(request: RequestBuilder) -> Result<Answer, NotifyError> {
    let (response, secrets) = SentSecrets::send(request).await.map_err(failed)?;
    let secrets = secrets.with_url(response.url());
    let status = response.status();
    let location = response.headers().get(LOCATION);
    let location = location.map(|value| quote(&secrets.hide(value.as_bytes())));
    let Body { bytes: body, cut } = read_body(response, ANSWER_LIMIT).await.map_err(failed)?;
    let answer = Answer { status, body, cut, secrets };
    if status.is_success() {
        return Ok(answer);
    }
    if status.is_redirection() {
        let to = location.unwrap_or_else(|| "nowhere".to_owned());
        return Err(NotifyError::Failed(format!(
            "{status} (redirect to {to}, which is not followed: configure the final URL)"
        )));
    }
    let detail = format!("{status}: {}", error_text(&answer.secrets.hide(&answer.body)));
    let try_again = matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    if status.is_client_error() && !try_again {
        return Err(NotifyError::Refused(detail));
    }
    Err(NotifyError::Failed(detail))
}

/// Converts a request error and omits the URL, which may contain secrets. The caller adds the URL's
/// configuration key.
fn failed(error: reqwest::Error) -> NotifyError {
    NotifyError::Failed(causes(&error.without_url()))
}

#[derive(Deserialize)]
struct ErrorBody {
    #[serde(alias = "error")]
    message: String,
}

/// Extracts the error text from a response: the JSON `message` or `error` field, or else the start
/// of the body.
fn error_text(body: &[u8]) -> String {
    match serde_json::from_slice::<ErrorBody>(body) {
        Ok(ErrorBody { message }) => quote(message.as_bytes()),
        Err(_) => quote(body),
    }
}

/// Truncates external text and replaces unprintable characters, so that it is safe to log.
pub(super) fn quote(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(&text[..text.len().min(QUOTE_LIMIT)]);
    let shown = one_line(&text);
    let shown = shown.trim();
    if shown.is_empty() { "(empty)".to_owned() } else { shown.to_owned() }
}

#[cfg(test)]
mod tests {
    use navarch_fuzz::Target;

    use super::*;

    #[derive(Deserialize)]
    struct Drained {
        drained: bool,
    }

    #[test]
    fn fuzz_webhook_responses_decode_or_yield_printable_errors() {
        const WORDS: [&str; 4] = ["drained", "message", "error", "true"];
        let target = Target::text("workload-answer", &WORDS).seed(r#"{"drained": true}"#);
        target.seed(r#"{"message": "job 7 must not move", "code": 3}"#).check(|body| {
            let detail = error_text(body);
            assert!(!detail.is_empty() && !detail.chars().any(char::is_control), "{detail:?}");
            let secrets = SentSecrets::default();
            let answer =
                Answer { status: StatusCode::OK, body: body.to_vec(), cut: false, secrets };
            match answer.json::<Drained>() {
                Ok(Drained { drained }) => assert!(drained || !body.is_empty()),
                Err(error) => assert!(!error.to_string().chars().any(char::is_control)),
            }
        });
    }

    #[test]
    fn error_text_is_extracted_from_response_body_and_sanitized() {
        let table: [(&[u8], &str); 6] = [
            (br#"{"message": "job 7 must not move"}"#, "job 7 must not move"),
            (br#"{"error": "no such node", "code": 3}"#, "no such node"),
            (br#"{"error": {"code": 3}}"#, r#"{"error": {"code": 3}}"#),
            (b"not now\n", "not now"),
            (b"a\x1b[2Jb", "a [2Jb"),
            (b"", "(empty)"),
        ];
        for (body, expected) in table {
            assert_eq!(error_text(body), expected);
        }
        assert_eq!(error_text(&[b'x'; 10_000]).len(), QUOTE_LIMIT);
    }
}
