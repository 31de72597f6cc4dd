use std::io;

use axum::{
    body::{Body, Bytes},
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use futures::stream;
use tokio::{
    fs::File,
    io::{AsyncBufReadExt, AsyncReadExt, BufReader, Take},
};

use super::{reply, service::Service};
use crate::audit_log::{AuditLogEntry, Line};

/// Size of a response chunk, in bytes.
const CHUNK: usize = 64 * 1024;

/// Handles `GET /v1/ledger`. Streams all lines that were committed when the request arrived. They
/// are read from the file because a long run's audit log is too large to keep in memory.
pub(super) async fn ledger(State(service): State<Service>) -> Response {
    let writer = service.cloud_state.writer();
    let length = writer.committed();
    let file = match File::open(writer.path()).await {
        Ok(file) => BufReader::with_capacity(CHUNK, file.take(length)),
        Err(error) => return reply::internal(&format!("cannot read the audit log: {error}")),
    };
    let chunks = stream::try_unfold(file, |mut file| async move {
        let chunk = next_chunk(&mut file).await?;
        let more = (!chunk.is_empty()).then(|| (Bytes::from(chunk), file));
        Ok::<_, io::Error>(more)
    });
    let body = Body::from_stream(chunks);
    ([(header::CONTENT_TYPE, "application/x-ndjson")], body).into_response()
}

/// Reads the next chunk of entries and strips their replay data. Returns an empty chunk at the end
/// of the file.
async fn next_chunk(file: &mut BufReader<Take<File>>) -> io::Result<Vec<u8>> {
    let mut chunk = Vec::with_capacity(CHUNK);
    let mut text = Vec::new();
    while chunk.len() < CHUNK {
        text.clear();
        if file.read_until(b'\n', &mut text).await? == 0 {
            break;
        }
        let line: Line = serde_json::from_slice(&text)?;
        let entry: AuditLogEntry = line.entry;
        serde_json::to_writer(&mut chunk, &entry)?;
        chunk.push(b'\n');
    }
    Ok(chunk)
}
