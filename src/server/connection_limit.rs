//! How many connections of clients a replica takes.

use navarch_store::FleetStore;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Open files that clients never get: those of the log, snapshots, other replicas, providers and SSH.
const RESERVED_FILES: usize = 1_000;

/// Each client takes a file descriptor, and the usual soft limit is 1,024: takes what the hard limit allows.
pub(super) fn raise_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    if limit.current != limit.maximum
        && let Err(error) = setrlimit(Resource::Nofile, raised)
    {
        tracing::warn!(%error, "the limit of open files stays as it is");
    }
}

/// The limit at each moment. It reads the limit of open files each time, so `prlimit` works without a restart.
pub(super) fn of_fleet(store: FleetStore, spare: usize) -> impl Fn() -> usize {
    move || {
        let files = getrlimit(Resource::Nofile).current.and_then(|files| files.try_into().ok());
        limit(store.view().fleet.node_count(), spare, files.unwrap_or(usize::MAX))
    }
}

/// One connection for each node, because all agents may turn to one replica, and `spare` more for people and new nodes.
/// A replica that cannot open a file stops, so a part of `files` is kept back: a quarter, if the limit is small.
fn limit(nodes: usize, spare: usize, files: usize) -> usize {
    nodes.saturating_add(spare).min(files - RESERVED_FILES.min(files / 4))
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::RegisterNodeRequest,
        fleet::{RegisterNode, proposal::Kind},
    };
    use navarch_store::{
        Author,
        testing::{TestGroup, propose},
    };

    use super::*;

    /// Without it agents could take the files that the log needs, or a small limit of open files could admit nobody.
    #[test]
    fn open_files_are_kept_back() {
        let of = |files| limit(130_000, 20_000, files);
        assert_eq!([64, 1_024, 65_536, 524_288].map(of), [48, 768, 64_536, 150_000]);
        assert_eq!(limit(usize::MAX, 1, usize::MAX), usize::MAX - RESERVED_FILES);
    }

    /// Without it a fleet could have more agents than its replicas take connections.
    #[tokio::test]
    async fn each_node_adds_a_connection() {
        let (store, _) = TestGroup::new().leading(1);
        let limit = of_fleet(store.clone(), 5);
        assert_eq!(limit(), 5);
        for node in ["a", "b"] {
            let request = RegisterNodeRequest { node_id: node.to_owned(), ..Default::default() };
            let node = RegisterNode { request: Some(request), ..RegisterNode::default() };
            propose(&store, Kind::RegisterNode(node), &Author::caller("agent")).unwrap();
        }
        assert_eq!(limit(), 7);
    }
}
