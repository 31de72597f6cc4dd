//! The limit on client connections to a replica.

use navarch_host::open_files_limit;
use navarch_store::FleetStore;

/// File descriptors reserved for the log, snapshots, peers, providers and SSH.
const RESERVED_FILES: usize = 1_000;

/// Returns a function that computes the current connection limit. It rereads the limit of open
/// files on each call, so `prlimit` works without a restart.
pub(super) fn of_fleet(store: FleetStore, spare: usize) -> impl Fn() -> usize {
    move || limit(store.view().fleet.node_count(), spare, open_files_limit())
}

/// Allows one connection per node, because all agents may fail over to one replica, plus `spare`
/// for operators and new nodes. A replica stops if it cannot open a file, so up to a quarter of
/// `files` is reserved.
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

    #[test]
    fn connection_limit_reserves_file_descriptors() {
        let of = |files| limit(130_000, 20_000, files);
        assert_eq!([64, 1_024, 65_536, 524_288].map(of), [48, 768, 64_536, 150_000]);
        assert_eq!(limit(usize::MAX, 1, usize::MAX), usize::MAX - RESERVED_FILES);
    }

    #[tokio::test]
    async fn connection_limit_grows_by_one_per_node() {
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
