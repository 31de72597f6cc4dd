//! Serves the Navarch binary to new instances at `GET /v1/program?arch=x86_64`. Any token of the
//! group is accepted.

use std::{env::consts::ARCH, io, sync::Arc};

use axum::{
    Router,
    body::Body,
    extract::{Query, State},
    http::{Response, header, request::Parts},
    response::IntoResponse as _,
    routing::get,
};
use bytes::{Bytes, BytesMut};
use futures::{Stream, stream};
use serde::Deserialize;
use tokio::{fs::File, io::AsyncReadExt as _, sync::Semaphore};
use tonic::Status;

use crate::auth::authorizer::TokenAuthorizer;

/// The path of the running binary, which stays valid even if the file is replaced on disk.
const BINARY_PATH: &str = "/proc/self/exe";
/// The maximum number of concurrent downloads, so that a new fleet cannot saturate the group's
/// network.
const MAX_DOWNLOADS: usize = 8;
/// The size of each chunk that is read from the binary, in bytes.
const CHUNK: usize = 256 * 1_024;

struct BinaryServer {
    gate: Arc<TokenAuthorizer>,
    permits: Arc<Semaphore>,
}

#[derive(Deserialize)]
struct DownloadParams {
    #[serde(default)]
    arch: String,
}

/// Returns the route that serves the running binary.
pub fn program(gate: Arc<TokenAuthorizer>) -> Router {
    let state = Arc::new(BinaryServer { gate, permits: Arc::new(Semaphore::new(MAX_DOWNLOADS)) });
    Router::new().route("/v1/program", get(send)).with_state(state)
}

async fn send(
    State(program): State<Arc<BinaryServer>>,
    parts: Parts,
    Query(params): Query<DownloadParams>,
) -> Response<Body> {
    if let Err(status) = program.gate.admit_any(&parts.headers) {
        return program.gate.refuse(&parts, status).await;
    }
    match open(&program, &params).await {
        Ok((length, body)) => {
            let kind = (header::CONTENT_TYPE, "application/octet-stream".to_owned());
            ([kind, (header::CONTENT_LENGTH, length.to_string())], Body::from_stream(body))
                .into_response()
        }
        Err(status) => navarch_connect::refusal(status),
    }
}

async fn open(
    program: &BinaryServer,
    params: &DownloadParams,
) -> Result<(u64, impl Stream<Item = io::Result<Bytes>> + Send + use<>), Status> {
    if !params.arch.is_empty() && params.arch != ARCH {
        return Err(Status::not_found(format!(
            "this replica runs on {ARCH} and has no binary for {}; set the pool's agent_package \
             to a package for that architecture",
            params.arch
        )));
    }
    let permit = Arc::clone(&program.permits).try_acquire_owned().map_err(|_| {
        Status::unavailable(format!(
            "{MAX_DOWNLOADS} downloads of the binary are already in progress; retry shortly"
        ))
    })?;
    let unreadable = |error: io::Error| Status::internal(format!("{BINARY_PATH}: {error}"));
    let file = File::open(BINARY_PATH).await.map_err(unreadable)?;
    let length = file.metadata().await.map_err(unreadable)?.len();
    let chunks = stream::try_unfold((file, permit), |(mut file, permit)| async {
        let mut chunk = BytesMut::with_capacity(CHUNK);
        let read = file.read_buf(&mut chunk).await?;
        Ok((read > 0).then(|| (chunk.freeze(), (file, permit))))
    });
    Ok((length, chunks))
}
