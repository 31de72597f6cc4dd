use futures::{Stream, StreamExt as _, stream};
use navarch_proto::{
    api::{SaveSnapshotRequest, SaveSnapshotResponse},
    fleet::AdministrativeAction,
};
use tonic::Status;

use super::administration::record;
use crate::{call::Call, errors};

/// Streams a snapshot file of this replica's state. Unless a stale read was requested, it includes
/// every write acknowledged before the call.
pub(crate) async fn save_snapshot(
    call: Call,
    _: SaveSnapshotRequest,
) -> Result<impl Stream<Item = Result<SaveSnapshotResponse, Status>> + Send + use<>, Status> {
    call.view().await?;
    let exported = call.api.replica().export_snapshot(call.context.deadline).await;
    let chunks = exported.map_err(|error| errors::from_export(&error))?;
    record(&call, AdministrativeAction::SnapshotSaved, String::new()).await;
    let messages = chunks.map(|chunk| match chunk {
        Ok(chunk) => Ok(SaveSnapshotResponse { data: chunk.to_vec() }),
        Err(error) => Err(Status::internal(format!(
            "the replica cannot read the snapshot that it has just exported: {error}"
        ))),
    });
    // On shutdown the stream must end with an error, or the client would take the truncated
    // snapshot for a complete one.
    let closing = call.api.closing.clone().cancelled_owned();
    let stopping =
        stream::once(closing).map(|()| Err(Status::unavailable("this replica is stopping")));
    let all =
        stream::select(messages.map(Some).chain(stream::once(async { None })), stopping.map(Some));
    Ok(all.take_while(|item| std::future::ready(item.is_some())).filter_map(std::future::ready))
}
