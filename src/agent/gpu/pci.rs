use navarch_agent_protocol::pci_address::PciAddress;
use navarch_host::Mutex;
use navarch_proto::api::GpuInfo;

/// Maps PCI addresses to GPU indexes and UUIDs. Entries are kept after a GPU falls off the bus, so
/// that its XIDs can still be attributed to it.
#[derive(Debug, Default)]
pub(crate) struct GpuMap(Mutex<Vec<(PciAddress, i32, String)>>);

impl GpuMap {
    /// Adds or updates the entries for the given GPUs.
    pub(crate) fn learn(&self, gpus: &[GpuInfo]) {
        let mut known = self.0.lock();
        for gpu in gpus {
            let Ok(address) = gpu.pci_bus_id.parse() else { continue };
            known.retain(|(other, _, _)| *other != address);
            known.push((address, gpu.index, gpu.uuid.clone()));
        }
    }

    /// Returns the UUID of the GPU that most recently had this index.
    pub(crate) fn uuid_of(&self, index: i32) -> Option<String> {
        let known = self.0.lock();
        known.iter().rfind(|(_, other, _)| *other == index).map(|(_, _, uuid)| uuid.clone())
    }

    /// Returns the index and UUID of the GPU at `address`.
    pub(crate) fn at(&self, address: PciAddress) -> Option<(i32, String)> {
        let known = self.0.lock();
        let found = known.iter().find(|(other, _, _)| *other == address);
        found.map(|(_, index, uuid)| (*index, uuid.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pci_address_formats_resolve_to_the_same_gpu() {
        let map = GpuMap::default();
        let gpu = |index: i32, pci: &str| GpuInfo {
            index,
            uuid: format!("GPU-{index}"),
            pci_bus_id: pci.to_owned(),
            ..GpuInfo::default()
        };
        map.learn(&[gpu(0, "00000000:65:00.0"), gpu(1, "00000000:A1:00.0"), gpu(2, "rubbish")]);
        for (text, index) in [
            ("PCI:0000:65:00", Some(0)),
            ("0000:65:00", Some(0)),
            ("0000:65:00.1", Some(0)),
            ("PCI:0000:a1:00", Some(1)),
            ("PCI:0001:65:00", None),
            ("PCI:0000:65", None),
            ("PCI:0000:65:00:01", None),
            ("", None),
        ] {
            let found = text.parse().ok().and_then(|address| map.at(address));
            assert_eq!(found.map(|(index, _)| index), index, "{text}");
        }
        map.learn(&[gpu(3, "00000000:A1:00.0")]);
        assert_eq!(map.at("0000:a1:00".parse().unwrap()), Some((3, "GPU-3".to_owned())));
        assert!(map.at("0000:65:00".parse().unwrap()).is_some(), "earlier entries should be kept");
    }
}
