//! A raw HTTP/2 client (RFC 9113) that can send frames that no library would.

use std::{net::SocketAddr, time::Duration};

use navarch_host::Clock;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const PRIORITY: u8 = 2;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PUSH_PROMISE: u8 = 5;
pub(crate) const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;
pub(crate) const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

pub(crate) const END_STREAM: u8 = 1;
/// The acknowledgment flag of SETTINGS and PING frames.
pub(crate) const ACK: u8 = 1;
pub(crate) const END_HEADERS: u8 = 4;
pub(crate) const PADDED: u8 = 8;

/// The timeout after which a test that waits for the server fails.
const TIMEOUT: Duration = Duration::from_secs(20);

/// How long a test that floods the server waits for a blocked write.
const FLOOD_WRITE_TIMEOUT: Duration = Duration::from_secs(1);

/// Encodes a frame with the correct length.
pub(crate) fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    framed(u32::try_from(payload.len()).unwrap(), kind, flags, stream, payload)
}

/// Encodes a frame that declares `length` bytes, regardless of the payload's size.
pub(crate) fn framed(length: u32, kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let mut bytes = length.to_be_bytes()[1..].to_vec();
    bytes.extend([kind, flags]);
    bytes.extend(stream.to_be_bytes());
    bytes.extend(payload);
    bytes
}

/// Encodes headers as uncompressed HPACK literals without indexing (RFC 7541, section 6.2.2).
pub(crate) fn block(headers: &[(&str, &[u8])]) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in headers {
        block.push(0);
        for text in [name.as_bytes(), value] {
            integer(text.len(), &mut block);
            block.extend(text);
        }
    }
    block
}

/// Appends an HPACK integer with a 7-bit prefix (RFC 7541, section 5.1).
fn integer(mut number: usize, out: &mut Vec<u8>) {
    if number < 127 {
        return out.push(u8::try_from(number).unwrap());
    }
    out.push(127);
    number -= 127;
    while number >= 128 {
        out.push(u8::try_from(number % 128).unwrap() | 128);
        number /= 128;
    }
    out.push(u8::try_from(number).unwrap());
}

/// Encodes the header block for a call to `path`, followed by the headers in `more`.
pub(crate) fn head(path: &str, content_type: &str, more: &[(&str, &[u8])]) -> Vec<u8> {
    let mut headers: Vec<(&str, &[u8])> = vec![
        (":method", b"POST"),
        (":scheme", b"http"),
        (":path", path.as_bytes()),
        (":authority", b"a"),
        ("content-type", content_type.as_bytes()),
        ("te", b"trailers"),
    ];
    headers.extend(more);
    block(&headers)
}

/// A frame received from the server, or the end of the connection.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Received {
    /// The connection is closed.
    End,
    GoAway,
    Reset,
    /// Response headers or trailers. Their content is not decoded.
    Headers,
    Data(Vec<u8>),
    /// A ping acknowledgment.
    Pong,
    /// Any other frame.
    Other,
}

/// A raw client connection.
pub(crate) struct Raw(pub(crate) TcpStream);

impl Raw {
    /// Connects and sends only `bytes`. A write error is ignored, because the server may disconnect
    /// early.
    pub(crate) async fn send(address: SocketAddr, bytes: &[u8]) -> Self {
        let mut raw = Self(TcpStream::connect(address).await.unwrap());
        raw.write(bytes).await;
        raw
    }

    /// Opens an HTTP/2 connection with the given settings.
    pub(crate) async fn open(address: SocketAddr, settings: &[(u16, u32)]) -> Self {
        let mut payload = Vec::new();
        for (name, value) in settings {
            payload.extend(name.to_be_bytes());
            payload.extend(value.to_be_bytes());
        }
        let opening = [PREFACE, &frame(SETTINGS, 0, 0, &payload), &frame(SETTINGS, ACK, 0, &[])];
        Self::send(address, &opening.concat()).await
    }

    /// Writes `bytes` and returns whether the write succeeded.
    pub(crate) async fn write(&mut self, bytes: &[u8]) -> bool {
        let written = Clock::system().timeout(TIMEOUT, self.0.write_all(bytes)).await;
        written.expect("the server must read or close the connection").is_ok()
    }

    /// Writes `bytes`, and returns false if the connection is closed or the server has stopped
    /// reading.
    pub(crate) async fn write_if_room(&mut self, bytes: &[u8]) -> bool {
        let written = Clock::system().timeout(FLOOD_WRITE_TIMEOUT, self.0.write_all(bytes)).await;
        written.is_ok_and(|written| written.is_ok())
    }

    /// Receives the next frame. Panics on timeout.
    pub(crate) async fn receive(&mut self) -> Received {
        let result = Clock::system().timeout(TIMEOUT, self.next()).await;
        result.expect("the server must send a frame or disconnect")
    }

    async fn next(&mut self) -> Received {
        let mut head = [0; 9];
        if self.0.read_exact(&mut head).await.is_err() {
            return Received::End;
        }
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        let mut payload = vec![0; usize::try_from(length).unwrap()];
        if self.0.read_exact(&mut payload).await.is_err() {
            return Received::End;
        }
        match (head[3], head[4]) {
            (DATA, _) => Received::Data(payload),
            (HEADERS, _) => Received::Headers,
            (RST_STREAM, _) => Received::Reset,
            (GOAWAY, _) => Received::GoAway,
            (PING, ACK) => Received::Pong,
            _ => Received::Other,
        }
    }

    /// Reads frames until one matches `wanted`, and returns it.
    pub(crate) async fn until(&mut self, wanted: impl Fn(&Received) -> bool) -> Received {
        loop {
            let received = self.receive().await;
            if wanted(&received) {
                return received;
            }
            assert_ne!(received, Received::End, "the connection closed unexpectedly");
        }
    }

    /// Reads frames until the connection closes.
    pub(crate) async fn end(&mut self) {
        while self.receive().await != Received::End {}
    }
}
