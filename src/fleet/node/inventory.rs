//! Packed storage of a node's GPUs and metadata. The decoded form takes several times the memory,
//! and a machine's GPUs share most field values.

use navarch_proto::{
    api::{GpuInfo, NodeMetadata},
    fleet::NodeInventory,
};
use prost::{DecodeError, Message as _};

use crate::replay::feature::Feature;

/// Encodes an inventory, storing the fields common to all GPUs once.
pub(crate) fn pack(mut inventory: NodeInventory) -> Vec<u8> {
    if let [first, others @ ..] = inventory.gpus.as_mut_slice()
        && !others.is_empty()
    {
        let mut common = GpuInfo::default();
        share(first, others, &mut common, |gpu| &mut gpu.name);
        share(first, others, &mut common, |gpu| &mut gpu.memory_total);
        share(first, others, &mut common, |gpu| &mut gpu.driver_version);
        share(first, others, &mut common, |gpu| &mut gpu.cuda_version);
        share(first, others, &mut common, |gpu| &mut gpu.board_part_number);
        share(first, others, &mut common, |gpu| &mut gpu.inforom_version);
        inventory.common = Some(common);
    }
    inventory.encode_to_vec()
}

/// Moves a field that has the same value in all GPUs to the shared `common` record.
fn share<T: Default + PartialEq>(
    first: &mut GpuInfo,
    others: &mut [GpuInfo],
    common: &mut GpuInfo,
    field: fn(&mut GpuInfo) -> &mut T,
) {
    if others.iter_mut().all(|gpu| field(gpu) == field(first)) {
        *field(common) = std::mem::take(field(first));
        for gpu in others {
            *field(gpu) = T::default();
        }
    }
}

/// Decodes the output of [`pack`].
pub(crate) fn unpack(packed: &[u8]) -> Result<NodeInventory, DecodeError> {
    let mut inventory = NodeInventory::decode(packed)?;
    if let Some(mut common) = inventory.common.take() {
        for gpu in &mut inventory.gpus {
            fill(gpu, &mut common, |gpu| &mut gpu.name);
            fill(gpu, &mut common, |gpu| &mut gpu.memory_total);
            fill(gpu, &mut common, |gpu| &mut gpu.driver_version);
            fill(gpu, &mut common, |gpu| &mut gpu.cuda_version);
            fill(gpu, &mut common, |gpu| &mut gpu.board_part_number);
            fill(gpu, &mut common, |gpu| &mut gpu.inforom_version);
        }
    }
    Ok(inventory)
}

/// Returns the UUIDs of the `earlier` GPUs that have made way for new ones: another GPU has the slot, or
/// all GPUs are new. A GPU that is only missing has not been exchanged.
pub(crate) fn exchanged(earlier: &NodeInventory, now: &NodeInventory) -> Vec<String> {
    let old: Vec<_> = earlier.gpus.iter().chain(&earlier.missing).collect();
    let is_same = |one: &GpuInfo, other: &GpuInfo| {
        one.uuid == other.uuid
            || (!one.serial_number.is_empty() && one.serial_number == other.serial_number)
    };
    let is_new = |gpu: &&GpuInfo| !gpu.uuid.is_empty() && old.iter().all(|one| !is_same(one, gpu));
    let new: Vec<_> = now.gpus.iter().filter(is_new).collect();
    let has_slot = |gpu: &GpuInfo, one: &GpuInfo| match &*gpu.pci_bus_id {
        // Indexes shift when a GPU is missing.
        "" => one.index == gpu.index && now.gpus.len() >= old.len(),
        address => one.pci_bus_id == address,
    };
    let is_exchanged = |gpu: &&&GpuInfo| {
        !gpu.uuid.is_empty()
            && now.gpus.iter().all(|one| !is_same(one, gpu))
            && (new.len() >= old.len() || new.iter().any(|one| has_slot(gpu, one)))
    };
    old.iter().filter(is_exchanged).map(|gpu| gpu.uuid.clone()).collect()
}

/// Keeps the identities that an `earlier` registration reported, because a broken GPU no longer
/// answers. Below feature level 3, no GPU has an identity, so nothing changes.
pub(crate) fn keep_identities(inventory: &mut NodeInventory, earlier: NodeInventory, level: u32) {
    let gone = Feature::Parts.is_in(level).then(|| exchanged(&earlier, inventory));
    let slots = earlier.gpus.len() + earlier.missing.len();
    for old in earlier.gpus.into_iter().chain(earlier.missing).filter(|gpu| !gpu.uuid.is_empty()) {
        if let Some(gpu) = inventory.gpus.iter_mut().find(|gpu| gpu.uuid == old.uuid) {
            for (new, old) in [
                (&mut gpu.serial_number, old.serial_number),
                (&mut gpu.board_part_number, old.board_part_number),
                (&mut gpu.inforom_version, old.inforom_version),
            ] {
                if new.is_empty() {
                    *new = old;
                }
            }
            continue;
        }
        let is_exchanged = !old.pci_bus_id.is_empty()
            && inventory.gpus.iter().any(|gpu| gpu.pci_bus_id == old.pci_bus_id);
        let is_missing = match &gone {
            Some(gone) => !gone.contains(&old.uuid),
            None => !is_exchanged && !old.serial_number.is_empty(),
        };
        if is_missing {
            inventory.missing.push(old);
        }
    }
    inventory.missing.truncate(slots.saturating_sub(inventory.gpus.len()));
}

/// Decodes only the GPU UUIDs from the output of [`pack`].
pub(crate) fn uuids(packed: &[u8]) -> Result<impl Iterator<Item = String> + use<>, DecodeError> {
    /// The `gpus` field of `NodeInventory`.
    #[derive(prost::Message)]
    struct Gpus(#[prost(message, repeated, tag = "1")] Vec<Uuid>);
    /// The `uuid` field of `GpuInfo`.
    #[derive(prost::Message)]
    struct Uuid(#[prost(string, tag = "2")] String);
    Ok(Gpus::decode(packed)?.0.into_iter().map(|uuid| uuid.0))
}

/// Decodes only the metadata from the output of [`pack`].
pub(crate) fn metadata(packed: &[u8]) -> Result<NodeMetadata, DecodeError> {
    /// The `metadata` field of `NodeInventory`.
    #[derive(prost::Message)]
    struct Metadata(#[prost(message, optional, tag = "2")] Option<NodeMetadata>);
    Ok(Metadata::decode(packed)?.0.unwrap_or_default())
}

/// Copies a field from `common` to `gpu`, if it is set. A value is never stored in both.
fn fill<T: Clone + Default + PartialEq>(
    gpu: &mut GpuInfo,
    common: &mut GpuInfo,
    field: fn(&mut GpuInfo) -> &mut T,
) {
    let shared = field(common);
    if *shared != T::default() {
        field(gpu).clone_from(shared);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gpu(index: i32, name: &str, memory_total: i64) -> GpuInfo {
        GpuInfo {
            index,
            uuid: format!("GPU-{index}"),
            name: name.to_owned(),
            pci_bus_id: format!("00000000:{index:02x}:00.0"),
            memory_total,
            driver_version: "570.86.15".to_owned(),
            cuda_version: "12.8".to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn gpu_inventory_is_unchanged_after_compact_encoding_and_decoding() {
        let all_alike = (0..8).map(|index| gpu(index, "NVIDIA H100 80GB HBM3", 80 << 30)).collect();
        let mixed = vec![gpu(0, "H100", 80), gpu(1, "", 80), gpu(2, "A100", 0)];
        let nameless = vec![gpu(0, "", 0), gpu(1, "", 0)];
        for gpus in [vec![], vec![gpu(0, "H100", 1)], all_alike, mixed, nameless] {
            let metadata = Some(NodeMetadata { hostname: "h".to_owned(), ..Default::default() });
            let inventory = NodeInventory { gpus, metadata, ..Default::default() };
            assert_eq!(unpack(&pack(inventory.clone())).unwrap(), inventory);
        }
    }

    #[test]
    fn compact_encoding_shrinks_an_inventory_of_identical_gpus_by_at_least_40_percent() {
        let gpus: Vec<_> =
            (0..8).map(|index| gpu(index, "NVIDIA H100 80GB HBM3", 80 << 30)).collect();
        let plain = NodeInventory { gpus, ..Default::default() };
        let (plain_bytes, packed) = (plain.encode_to_vec().len(), pack(plain));
        assert!(packed.len() * 10 < plain_bytes * 6, "{} of {plain_bytes}", packed.len());
    }

    #[test]
    fn serial_number_is_kept_until_its_gpu_is_exchanged() {
        let known = |index| GpuInfo { serial_number: format!("S{index}"), ..gpu(index, "H100", 1) };
        let other = GpuInfo { uuid: "GPU-new".to_owned(), ..gpu(1, "H100", 1) };
        let mut stored = NodeInventory::default();
        for (gpus, listed, missing) in [
            (vec![known(0), known(1)], "S0,S1", ""),
            (vec![gpu(0, "H100", 1)], "S0", "S1"),
            (vec![], "", "S0,S1"),
            (vec![gpu(0, "H100", 1), other], "S0,", ""),
        ] {
            let mut inventory = NodeInventory { gpus, ..Default::default() };
            keep_identities(&mut inventory, stored, Feature::Parts.level());
            stored = unpack(&pack(inventory)).unwrap();
            let serials = |gpus: &[GpuInfo]| {
                gpus.iter().map(|gpu| gpu.serial_number.as_str()).collect::<Vec<_>>().join(",")
            };
            assert_eq!([serials(&stored.gpus), serials(&stored.missing)], [listed, missing]);
        }
    }

    #[test]
    fn exchange_needs_a_new_identity_in_the_slot_or_a_whole_new_machine() {
        let at = |slot, name: &str| GpuInfo { uuid: name.to_owned(), ..gpu(slot, "H100", 1) };
        let serial = |gpu| GpuInfo { serial_number: "S".to_owned(), ..gpu };
        let earlier =
            NodeInventory { gpus: vec![serial(at(0, "a")), at(1, "b")], ..Default::default() };
        for (gpus, gone) in [
            (vec![at(0, "c"), at(1, "b")], "a"),
            (vec![at(0, "c")], "a"),
            (vec![at(7, "c"), at(8, "d")], "a,b"),
            (vec![at(1, "b")], ""),
            (vec![at(0, "b")], ""),
            (vec![at(0, "b"), at(1, "a")], ""),
            (vec![at(1, "b"), at(7, "c")], ""),
            (vec![serial(at(0, "c")), at(1, "b")], ""),
            (vec![at(0, ""), at(1, "")], ""),
        ] {
            let now = NodeInventory { gpus, ..Default::default() };
            assert_eq!(exchanged(&earlier, &now).join(","), gone, "{now:?}");
        }
    }

    /// Older snapshots store inventories without a common GPU.
    #[test]
    fn gpu_inventory_stored_without_compact_encoding_can_still_be_decoded() {
        let gpus = vec![gpu(0, "H100", 80), gpu(1, "H100", 80)];
        let plain = NodeInventory { gpus, ..Default::default() };
        assert_eq!(unpack(&plain.encode_to_vec()).unwrap(), plain);
    }
}
