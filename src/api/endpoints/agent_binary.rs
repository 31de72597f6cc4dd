//! This program, for the agents of new machines: `GET /v1/program?arch=x86_64`, with any token of the group.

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

use crate::auth::authorizer::TokenGate;

/// What this process runs, also after the file was replaced by a newer one.
const PROGRAM: &str = "/proc/self/exe";
/// Machines that get it at once: a new fleet must not take the network from the group.
const AT_ONCE: usize = 8;
/// Bytes read at once.
const CHUNK: usize = 256 * 1_024;

struct Program {
    gate: Arc<TokenGate>,
    turns: Arc<Semaphore>,
}

#[derive(Deserialize)]
struct Wanted {
    #[serde(default)]
    arch: String,
}

/// The route to this program.
pub fn program(gate: Arc<TokenGate>) -> Router {
    let state = Arc::new(Program { gate, turns: Arc::new(Semaphore::new(AT_ONCE)) });
    Router::new().route("/v1/program", get(send)).with_state(state)
}

async fn send(
    State(program): State<Arc<Program>>,
    parts: Parts,
    Query(wanted): Query<Wanted>,
) -> Response<Body> {
    if let Err(status) = program.gate.admit_any(&parts.headers) {
        return program.gate.refuse(&parts, status).await;
    }
    match open(&program, &wanted).await {
        Ok((length, body)) => {
            let kind = (header::CONTENT_TYPE, "application/octet-stream".to_owned());
            ([kind, (header::CONTENT_LENGTH, length.to_string())], Body::from_stream(body))
                .into_response()
        }
        Err(status) => navarch_connect::refusal(status),
    }
}

async fn open(
    program: &Program,
    wanted: &Wanted,
) -> Result<(u64, impl Stream<Item = io::Result<Bytes>> + Send + use<>), Status> {
    if !wanted.arch.is_empty() && wanted.arch != ARCH {
        return Err(Status::not_found(format!(
            "this replica runs on {ARCH}, and has no program for {}; set agent_package of the pool to a package for it",
            wanted.arch
        )));
    }
    let turn = Arc::clone(&program.turns).try_acquire_owned().map_err(|_| {
        Status::unavailable(format!(
            "{AT_ONCE} machines get the program now; ask again in a moment"
        ))
    })?;
    let unreadable = |error: io::Error| Status::internal(format!("{PROGRAM}: {error}"));
    let file = File::open(PROGRAM).await.map_err(unreadable)?;
    let length = file.metadata().await.map_err(unreadable)?.len();
    let chunks = stream::try_unfold((file, turn), |(mut file, turn)| async {
        let mut chunk = BytesMut::with_capacity(CHUNK);
        let read = file.read_buf(&mut chunk).await?;
        Ok((read > 0).then(|| (chunk.freeze(), (file, turn))))
    });
    Ok((length, chunks))
}
