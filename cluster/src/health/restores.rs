//! A group learns of a later restore of its data when that group answers at a member's address, or
//! calls it.

use std::{io, path::Path, time::Duration};

use futures::future::join_all;
use navarch_host::FileLimit;
use navarch_proto::peer::{HelloRequest, Lineage};

use crate::{
    context::Context, directory::replace_file, error::StoreError, transport::send_hello_request,
};

/// The file in a restored replica's data directory that has one peer address on each line.
const FORMER_REPLICAS: &str = "former-replicas";
/// The pause between two calls to such an address. It is shorter than an election.
const INTERVAL: Duration = Duration::from_millis(500);

/// Makes the restored replica in `directory` stop the old group, if that returns at `addresses`.
///
/// # Errors
///
/// Fails if the directory cannot be written.
pub fn record_former_replicas(directory: &Path, addresses: &[String]) -> Result<(), StoreError> {
    replace_file(&directory.join(FORMER_REPLICAS), (addresses.join("\n") + "\n").as_bytes())
}

/// Keeps calling the former replicas whose addresses this group does not use.
pub(super) async fn announce(context: &Context) {
    let path = context.config.data_dir.join(FORMER_REPLICAS);
    match FileLimit::DEFAULT.read_text(&path) {
        Ok(text) => {
            drop(join_all(text.split_whitespace().map(|one| announce_to(context, one))).await)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => tracing::warn!(
            %error,
            path = %path.display(),
            "cannot read the addresses of the replicas that the restore has replaced"
        ),
    }
}

async fn announce_to(context: &Context, address: &str) {
    let own = &context.config.advertised;
    loop {
        if address != own && context.others().values().all(|info| info.address != address) {
            let (restored, restored_at) = (context.health.lineage(), own.clone());
            let request = HelloRequest { restored, restored_at, ..HelloRequest::default() };
            // Usually nothing runs there.
            let _ = send_hello_request(context, address, request).await;
        }
        context.clock.sleep(INTERVAL).await;
    }
}

/// Asks the replica of another group at a member's `address` which data it has.
pub(super) async fn look_for_successor(context: &Context, address: &str) {
    // A replica rejects callers from another group, but answers a caller that names no group.
    let hello = send_hello_request(context, address, HelloRequest::default()).await;
    learn(context, hello.ok().and_then(|hello| hello.lineage).as_ref(), address);
}

/// Marks this group as superseded if the group at `address` is a later restore of its data.
pub(super) fn learn(context: &Context, theirs: Option<&Lineage>, address: &str) {
    let Some(theirs) = theirs else { return };
    if context.health.lineage().is_some_and(|own| theirs.supersedes(&own)) {
        let reason = format!(
            "its group is superseded: a group that was restored from a snapshot runs at {address}; \
             stop this replica, and add it to that group with an empty data directory and without \
             cluster.initial_replicas"
        );
        context.health.superseded.set(&reason, &*context.raft_tasks);
    }
}
