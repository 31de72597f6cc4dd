use imbl::OrdSet;

use super::inventory;
use crate::ids::NodeNumber;

/// Maps GPUs to the nodes that report them, using short hashes at 8 bytes per GPU. Full UUIDs would
/// double the inventories' memory use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GpuHolders(OrdSet<(u32, NodeNumber)>);

impl GpuHolders {
    pub(crate) fn add(&mut self, node: NodeNumber, packed: &[u8]) {
        self.0.extend(entries(node, packed));
    }

    pub(crate) fn remove(&mut self, node: NodeNumber, packed: &[u8]) {
        for entry in entries(node, packed) {
            self.0.remove(&entry);
        }
    }

    /// Returns the nodes that may report a GPU. Hash collisions can add false positives.
    pub(crate) fn of(&self, uuid: &str) -> impl Iterator<Item = NodeNumber> {
        let hash = short_hash(uuid);
        let range = (hash, NodeNumber(0))..=(hash, NodeNumber(u32::MAX));
        self.0.range(range).map(|(_, number)| *number)
    }
}

fn entries(node: NodeNumber, packed: &[u8]) -> impl Iterator<Item = (u32, NodeNumber)> + use<> {
    // Decoding cannot fail, because this crate encoded the bytes.
    let uuids = inventory::uuids(packed).into_iter().flatten();
    uuids.filter(|uuid| !uuid.is_empty()).map(move |uuid| (short_hash(&uuid), node))
}

fn short_hash(uuid: &str) -> u32 {
    let hash = blake3::hash(uuid.as_bytes());
    let [first, second, third, fourth, ..] = *hash.as_bytes();
    u32::from_le_bytes([first, second, third, fourth])
}
