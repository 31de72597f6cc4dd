//! Tests deadlines and timeouts with slow clients and handlers.

use std::time::Duration;

use navarch_connect::Limits;
use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::toy::{Server, Setup, clients};

#[tokio::test]
async fn hanging_handler_fails_with_deadline_exceeded() {
    let server = Server::start(Setup::default()).await;
    for (version, client) in clients() {
        let response = client
            .post(server.method("GetNode"))
            .header("content-type", "application/json")
            .header("connect-timeout-ms", "150")
            .body(r#"{"nodeId":"never"}"#)
            .send()
            .await
            .unwrap();
        assert_eq!(response.status(), 504, "{version}");
        let error: Value = response.json().await.unwrap();
        assert_eq!(error["code"], "deadline_exceeded", "{version}");
    }
}

#[tokio::test]
async fn deadline_includes_the_time_to_receive_the_request() {
    let server = Server::start(Setup::default()).await;
    let answer = half_a_request(&server, "connect-timeout-ms: 100\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 504 "), "{answer}");
    assert!(answer.contains("deadline_exceeded"), "{answer}");
}

#[tokio::test]
async fn call_fails_when_the_client_stops_sending_the_request_body() {
    let limits = Limits { body_idle: Duration::from_millis(100), ..Limits::default() };
    let server = Server::start(Setup { limits, ..Setup::default() }).await;
    let answer = half_a_request(&server, "").await;
    assert!(answer.contains("no request data was received"), "{answer}");
}

/// Sends only the first byte of a 20-byte body, and returns everything the server sends before it
/// disconnects.
async fn half_a_request(server: &Server, header: &str) -> String {
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    let request = format!(
        "POST /navarch.ControlPlaneService/GetNode HTTP/1.1\r\nhost: a\r\n\
         content-type: application/json\r\n{header}content-length: 20\r\n\r\n{{"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

/// If the server stopped reading, the client would see a broken connection instead of the error,
/// and retry.
#[tokio::test]
async fn oversized_body_is_drained_so_the_client_receives_the_error() {
    let limits = Limits { request_bytes: 1_000_000, ..Limits::default() };
    let server = Server::start(Setup { limits, ..Setup::default() }).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    let head = "POST /navarch.ControlPlaneService/GetNode HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\
                content-type: application/json\r\ncontent-length: 1900000\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&vec![b' '; 1_900_000]).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 429 "), "{answer}");
}
