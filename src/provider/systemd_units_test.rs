//! Tests that the systemd units on GPU machines can open the GPUs. Sources: systemd.exec(5) and
//! systemd.resource-control(5) of systemd 249.

use std::{fs, path::Path};

/// The replica's unit, which uses no GPU.
const REPLICA_UNIT: &str = "navarch.service";
/// All character devices, because systemd resolves a name only if the driver is already loaded.
const GPU_DEVICES: &str = "char-* rw";

/// Returns the first setting of a unit that keeps it from opening `/dev/nvidia*`.
fn gpu_obstacle(unit: &str) -> Option<String> {
    let lines = unit.lines().filter_map(|line| line.split_once('='));
    let settings: Vec<_> = lines.map(|(key, value)| (key.trim(), value.trim())).collect();
    let allows_gpus = settings.contains(&("DeviceAllow", GPU_DEVICES));
    settings.iter().copied().find_map(|(key, value)| {
        let is_on = !["", "no", "false", "off", "0"].contains(&value);
        let is_obstacle = match key {
            // These settings replace or hide /dev.
            "PrivateDevices" | "RootDirectory" | "RootImage" => is_on,
            "InaccessiblePaths" | "TemporaryFileSystem" | "BindPaths" | "BindReadOnlyPaths" => {
                value.contains("/dev")
            }
            // These settings deny every device that the unit does not list.
            "DevicePolicy" => value != "auto" && !allows_gpus,
            "DeviceAllow" | "ProtectClock" | "MountImages" | "ExtensionImages" => {
                is_on && !allows_gpus
            }
            _ => false,
        };
        is_obstacle.then(|| format!("{key}={value}"))
    })
}

#[test]
fn units_in_packages_and_user_data_can_open_the_gpus() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/systemd");
    let packaged = fs::read_dir(folder).unwrap().map(|entry| {
        let path = entry.unwrap().path();
        (path.display().to_string(), fs::read_to_string(&path).unwrap_or_default())
    });
    let generated = super::files(&[], "n", "", "", "").into_iter();
    let generated = generated.map(|(path, _, text)| (path.to_owned(), text.into_owned()));
    let units: Vec<_> = packaged
        .chain(generated)
        .filter(|(path, text)| text.contains("[Service]") && !path.ends_with(REPLICA_UNIT))
        .collect();
    assert!(units.len() >= 4, "both sources have the agent and the repair helper");
    for (path, text) in units {
        assert_eq!(gpu_obstacle(&text), None, "{path}");
    }
}

#[test]
fn settings_that_hide_devices_or_imply_an_allow_list_are_detected() {
    let allowed = "DeviceAllow=char-* rw";
    for (setting, is_fixed_by_allowing) in [
        ("ProtectClock=yes", true),
        ("DevicePolicy=closed", true),
        ("DeviceAllow=char-nvidia* rw", true),
        ("PrivateDevices=true", false),
        ("InaccessiblePaths=-/dev/nvidiactl", false),
    ] {
        assert_eq!(gpu_obstacle(setting).as_deref(), Some(setting));
        let obstacle = gpu_obstacle(&format!("{setting}\n{allowed}"));
        assert_eq!(obstacle.is_none(), is_fixed_by_allowing, "{setting}");
    }
    assert_eq!(gpu_obstacle("# ProtectClock=yes\nPrivateDevices=no"), None);
}
