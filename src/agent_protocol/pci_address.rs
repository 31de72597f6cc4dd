//! The address by which the kernel log names a GPU.

use std::{fmt, str::FromStr};

/// A GPU's PCI address. The function number is ignored, because all functions of a device belong to
/// one GPU.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PciAddress {
    domain: u32,
    bus: u8,
    device: u8,
}

/// Accepts the equivalent forms `PCI:0000:65:00`, `0000:65:00.0` and NVML's `00000000:65:00.0`.
impl FromStr for PciAddress {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let text = text.trim_prefix("PCI:");
        let mut parts = text.split(':');
        let (domain, bus, device) = (parts.next(), parts.next(), parts.next());
        let device = device.and_then(|text| text.split('.').next());
        let (Some(domain), Some(bus), Some(device), None) = (domain, bus, device, parts.next())
        else {
            return Err(());
        };
        Ok(Self {
            domain: u32::from_str_radix(domain, 16).map_err(drop)?,
            bus: u8::from_str_radix(bus, 16).map_err(drop)?,
            device: u8::from_str_radix(device, 16).map_err(drop)?,
        })
    }
}

impl fmt::Display for PciAddress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:04x}:{:02x}:{:02x}", self.domain, self.bus, self.device)
    }
}
