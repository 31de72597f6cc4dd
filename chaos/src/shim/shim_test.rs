use std::{fs, path::Path};

use navarch_host::SharedRng;
use tempfile::TempDir;
use tokio::process::Command;

use super::{Counter, Damage, FaultControls, FaultSwitch, PowerCut, Shim, UnsyncedWrites};
use crate::proc::ReplicaPaths;

/// Sets up a data directory with disk fault injection. Prints a skip message and returns `None` if
/// there is no C compiler.
async fn controls() -> Option<(TempDir, Shim, FaultControls)> {
    let shim = match Shim::build().await.unwrap() {
        Ok(shim) => shim,
        Err(why) => {
            navarch_testing::skip(&why);
            return None;
        }
    };
    let directory = tempfile::tempdir().unwrap();
    let root = directory.path().canonicalize().unwrap();
    let paths = ReplicaPaths {
        name: "r1".to_owned(),
        address: String::new(),
        peer_address: String::new(),
        reach: String::new(),
        peer_reach: String::new(),
        data_dir: root.join("r1"),
        config: root.join("r1.yaml"),
        log: root.join("r1.log"),
    };
    let controls = shim.controls(&root, &paths).unwrap();
    Some((directory, shim, controls))
}

/// Runs a shell script with the fault injection library preloaded and `$d` set to the data
/// directory. Returns whether the script succeeded, and its output.
async fn run(controls: &FaultControls, script: &str) -> (bool, String) {
    let script = format!("set -e; d={}; {script}", controls.data_dir().display());
    let mut command = Command::new("/bin/sh");
    let output = command.args(["-c", &script]).envs(controls.environment()).output().await.unwrap();
    (output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

async fn succeeds(controls: &FaultControls, script: &str) {
    assert!(run(controls, script).await.0, "{script}");
}

fn cut(controls: &FaultControls, survivors: UnsyncedWrites) -> Damage {
    PowerCut::make(controls, &SharedRng::seeded(1), survivors).unwrap()
}

fn text(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

const SYNCED: &str = "printf aaaa > $d/kept; sync $d/kept; printf old > $d/replaced; sync $d/replaced; \
                      printf x > $d/removed; sync $d/removed; sync $d";
const UNSYNCED: &str = "printf bbbb >> $d/kept; printf new > $d/fresh; mv $d/fresh $d/replaced; \
                        rm $d/removed; mkdir $d/folder; printf y > $d/folder/file";

#[tokio::test]
async fn power_loss_that_drops_all_unsynced_writes_keeps_only_synced_data() {
    let Some((_directory, _shim, controls)) = controls().await else { return };
    succeeds(&controls, SYNCED).await;
    succeeds(&controls, UNSYNCED).await;
    let file = |name: &str| text(&controls.data_dir().join(name));
    assert_eq!(file("replaced").as_deref(), Some("new"));
    let damage = cut(&controls, UnsyncedWrites::None);
    assert_eq!(file("kept").as_deref(), Some("aaaa"));
    assert_eq!(file("replaced").as_deref(), Some("old"));
    assert_eq!(file("removed").as_deref(), Some("x"));
    assert_eq!(file("fresh"), None);
    assert!(!controls.data_dir().join("folder").exists());
    assert_eq!((damage.unsynced_names, damage.lost_names), (5, 5), "{damage:?}");
    assert!(damage.lost >= 2, "{damage:?}");
    // After a power loss, the remaining data counts as synced, so a second loss changes nothing.
    assert_eq!(cut(&controls, UnsyncedWrites::None), Damage::default());
}

#[tokio::test]
async fn simulated_power_loss_loses_no_data_if_configured_to_keep_unsynced_writes() {
    let Some((_directory, _shim, controls)) = controls().await else { return };
    succeeds(&controls, SYNCED).await;
    succeeds(&controls, UNSYNCED).await;
    let damage = cut(&controls, UnsyncedWrites::All);
    let file = |name: &str| text(&controls.data_dir().join(name));
    assert_eq!(file("kept").as_deref(), Some("aaaabbbb"));
    assert_eq!(file("replaced").as_deref(), Some("new"));
    assert_eq!(file("removed"), None);
    assert_eq!((damage.lost, damage.torn, damage.lost_names), (0, 0, 0), "{damage:?}");
}

#[tokio::test]
async fn simulated_power_loss_drops_a_synced_write_if_the_disk_ignores_fsync() {
    let Some((_directory, _shim, controls)) = controls().await else { return };
    succeeds(&controls, SYNCED).await;
    controls.set(FaultSwitch::ForgetSyncs, 1).unwrap();
    succeeds(&controls, "printf bbbb >> $d/kept; sync $d/kept").await;
    cut(&controls, UnsyncedWrites::None);
    assert_eq!(text(&controls.data_dir().join("kept")).as_deref(), Some("aaaa"));
}

#[tokio::test]
async fn fault_injection_library_causes_disk_errors_and_clock_skew_while_enabled() {
    let Some((directory, _shim, controls)) = controls().await else { return };
    succeeds(&controls, SYNCED).await;
    let syncs = controls.count(Counter::Syncs).unwrap();
    assert!(syncs >= 4, "{syncs}");
    controls.set(FaultSwitch::SyncError, 5).unwrap();
    assert!(!run(&controls, "sync $d/kept").await.0);
    assert_eq!(controls.count(Counter::FailedSyncs).unwrap(), 1);
    controls.set(FaultSwitch::SyncError, 0).unwrap();
    controls.set(FaultSwitch::WriteError, 28).unwrap();
    assert!(!run(&controls, "printf x > $d/more").await.0);
    let elsewhere = directory.path().join("elsewhere").display().to_string();
    succeeds(&controls, &format!("printf x > {elsewhere}")).await;
    controls.set(FaultSwitch::WriteError, 0).unwrap();
    succeeds(&controls, "printf x > $d/more; sync $d/more").await;
    let clock = async || -> i64 { run(&controls, "date +%s").await.1.parse().unwrap() };
    let before = clock().await;
    controls.set(FaultSwitch::ClockOffsetMs, -3_600_000).unwrap();
    let jumped = clock().await - before;
    assert!((-3_600..-3_500).contains(&jumped), "{jumped}");
    assert!(controls.count(Counter::Shifted).unwrap() > 0);
    controls.set(FaultSwitch::ClockOffsetMs, 0).unwrap();
    assert!((0..60).contains(&(clock().await - before)));
    assert_eq!(controls.count(Counter::Unrecorded).unwrap(), 0);
}
