//! Tests of the agent installation script, which runs in a temporary directory.

use std::{fs, process::Command};

/// Shell stubs for the commands that would modify this machine. The first `apt-get install` fails
/// as if dpkg were locked.
const MACHINE: &str = r#"
curl() {
    while [ "$1" != -o ]; do shift; done
    case "$*" in
        *//down/*) return 7 ;;
        *//unfit/*) printf '#!/bin/sh\nexit 1' >"$2" ;;
        *) printf '#!/bin/sh\necho program' >"$2" ;;
    esac
}
apt_get() {
    echo "apt-get $1"
    if [ "$1" = update ]; then touch unlocked; else [ -e unlocked ] && install "$3" navarch; fi
}
sleep() { echo sleep; mkdir slept || exit; }
groupadd() { :; }
useradd() { :; }
systemctl() { echo "$1"; }
"#;

/// Falling back from a package to a download could install a different build than the pool
/// specifies.
#[test]
fn agent_install_script_retries_failed_binary_download_or_package_install() {
    for (package, steps) in [
        ("", "program\n"),
        ("https://packages/a.deb", "apt-get install\napt-get update\nsleep\napt-get install\n"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let environment = format!(
            "NAVARCH_SERVER=https://down,https://unfit,https://good NAVARCH_AGENT_TOKEN=t NAVARCH_AGENT_PACKAGE={package}"
        );
        fs::write(folder.path().join("agent.env"), environment).unwrap();
        let mut script = super::INSTALL.replace("apt-get", "apt_get");
        for path in ["/etc/navarch/", "/usr/bin/", "/var/cache/"] {
            script = script.replace(path, "./");
        }
        let ended = Command::new("sh")
            .args(["-c", &format!("{MACHINE}{script}")])
            .current_dir(&folder)
            .output()
            .unwrap();
        assert!(ended.status.success(), "{ended:?}");
        assert_eq!(
            String::from_utf8_lossy(&ended.stdout),
            format!("{steps}daemon-reload\nenable\nenable\nrestart\n")
        );
    }
}

#[test]
fn agent_upgrade_restarts_the_agent_only_if_the_running_binary_differs_from_the_new_one() {
    for (servers, running, succeeds, restarts) in [
        ("https://down,https://good", "old", true, true),
        ("https://good", "#!/bin/sh\necho program", true, false),
        ("https://down,https://unfit", "old", false, false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let environment =
            format!("NAVARCH_SERVER={servers} NAVARCH_AGENT_TOKEN=t NAVARCH_AGENT_PACKAGE=");
        fs::write(path("agent.env"), environment).unwrap();
        // The script reads `/proc/PID/exe`, and the `systemctl` stub prints "show" as the agent's
        // PID.
        fs::create_dir(path("show")).unwrap();
        for name in ["navarch", "show/exe"] {
            fs::write(path(name), running).unwrap();
        }
        let mut script = super::without_comments(super::INSTALL);
        for path in ["/etc/navarch/", "/usr/bin/", "/proc/"] {
            script = script.replace(path, "./");
        }
        let ended = Command::new("sh")
            .args(["-c", &format!("{MACHINE}{script}"), "install-agent", "upgrade"])
            .current_dir(&folder)
            .output()
            .unwrap();
        assert_eq!(ended.status.success(), succeeds, "{ended:?}");
        assert_eq!(
            String::from_utf8_lossy(&ended.stdout).contains("restart"),
            restarts,
            "{ended:?}"
        );
        assert_eq!(fs::read_to_string(path("navarch")).unwrap() == "old", !succeeds);
    }
}
