//! What an agent in a container reads from the host's root directory.

use std::{fs, path::Path};

use navarch_host::FileLimit;

/// Counts the GPUs on the PCI bus that NVIDIA's driver should list. Unlike a Kubernetes Node's
/// capacity, this number depends neither on a working driver, nor on MIG or time slicing.
pub(super) fn installed_gpus(root: &Path) -> usize {
    let devices = fs::read_dir(root.join("sys/bus/pci/devices")).into_iter().flatten().flatten();
    devices.filter(|device| is_gpu(&device.path())).count()
}

fn is_gpu(device: &Path) -> bool {
    let starts = |file: &str, text: &str| {
        FileLimit::DEFAULT.read_text(device.join(file)).is_ok_and(|all| all.starts_with(text))
    };
    if !starts("vendor", "0x10de") || device.join("physfn").exists() {
        return false;
    }
    match fs::read_link(device.join("driver")) {
        Ok(driver) => driver.ends_with("nvidia") && starts("class", "0x03"),
        // Only a 3D controller counts, because the driver may not support a mere display adapter.
        Err(_) => starts("class", "0x0302"),
    }
}

/// Returns whether the agent has a PID namespace of its own, where NVML hides other processes.
pub(super) fn hides_processes(root: &Path) -> bool {
    let on_host = fs::read_link(root.join("proc/self"));
    on_host.is_ok_and(|id| id != Path::new(&std::process::id().to_string()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn installed_gpus_exclude_switches_other_vendors_and_gpus_of_virtual_machines() {
        for (vendor, class, driver, count) in [
            ("0x10de", "0x030200", "nvidia", 1),
            ("0x10de", "0x030200", "", 1),
            ("0x10de", "0x030000", "nvidia", 1),
            ("0x10de", "0x030000", "", 0),
            ("0x10de", "0x030200", "vfio-pci", 0),
            ("0x10de", "0x068000", "nvidia", 0),
            ("0x1002", "0x030200", "", 0),
        ] {
            let root = tempfile::tempdir().unwrap();
            let device = root.path().join("sys/bus/pci/devices/0000:10:00.0");
            fs::create_dir_all(&device).unwrap();
            fs::write(device.join("vendor"), vendor).unwrap();
            fs::write(device.join("class"), class).unwrap();
            if !driver.is_empty() {
                symlink(format!("../drivers/{driver}"), device.join("driver")).unwrap();
            }
            assert_eq!(installed_gpus(root.path()), count, "{vendor} {class} {driver}");
        }
    }
}
