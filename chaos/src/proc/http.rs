//! A minimal HTTP client with one connection per request, for probes and the fake cloud's fault
//! API.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::host::Host;

/// Maximum response size, in bytes.
const MAX_RESPONSE_BYTES: u64 = 16 << 20;

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The body, with invalid UTF-8 replaced.
    pub body: String,
}

/// Sends a GET request for `path` to `address` (`host:port`), with timeout `limit`.
///
/// # Errors
///
/// Returns a message if there is no valid response.
pub async fn get(
    host: &Host,
    address: &str,
    path: &str,
    limit: Duration,
) -> Result<Answer, String> {
    call(host, address, "GET", path, "", limit).await
}

/// Sends a POST request with a JSON `body` to `path` at `address` (`host:port`), with timeout
/// `limit`.
///
/// # Errors
///
/// Returns a message if there is no valid response.
pub async fn post(
    host: &Host,
    address: &str,
    path: &str,
    body: &str,
    limit: Duration,
) -> Result<Answer, String> {
    call(host, address, "POST", path, body, limit).await
}

/// Sends a PUT request with a JSON `body` to `path` at `address` (`host:port`), with timeout
/// `limit`.
///
/// # Errors
///
/// Returns a message if there is no valid response.
pub async fn put(
    host: &Host,
    address: &str,
    path: &str,
    body: &str,
    limit: Duration,
) -> Result<Answer, String> {
    call(host, address, "PUT", path, body, limit).await
}

async fn call(
    host: &Host,
    address: &str,
    method: &str,
    path: &str,
    body: &str,
    limit: Duration,
) -> Result<Answer, String> {
    let exchange = async {
        let mut stream = TcpStream::connect(address).await?;
        let head = format!(
            "{method} {path} HTTP/1.0\r\nhost: {address}\r\ncontent-type: application/json\r\n\
             content-length: {}\r\nconnection: close\r\n\r\n",
            body.len()
        );
        stream.write_all(head.as_bytes()).await?;
        stream.write_all(body.as_bytes()).await?;
        let mut answer = Vec::new();
        stream.take(MAX_RESPONSE_BYTES).read_to_end(&mut answer).await?;
        Ok(answer)
    };
    let answer = host.clock.timeout(limit, exchange).await;
    let answer =
        answer.map_err(|_| format!("no response from {address}{path} within {limit:?}"))?;
    let answer = answer.map_err(|error: std::io::Error| format!("{address}{path}: {error}"))?;
    read(&String::from_utf8_lossy(&answer))
        .ok_or_else(|| format!("{address}{path} did not return a valid HTTP response"))
}

fn read(answer: &str) -> Option<Answer> {
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let status = head.strip_prefix("HTTP/1.")?.get(2..5)?.parse().ok()?;
    Some(Answer { status, body: body.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_response_parser_extracts_status_and_body() {
        let answer = read("HTTP/1.1 503 Service Unavailable\r\na: b\r\n\r\nnot ready\n").unwrap();
        assert_eq!(answer, Answer { status: 503, body: "not ready\n".to_owned() });
        assert_eq!(read("hello\r\n\r\n"), None);
    }
}
