use std::{fs, path::Path};

use navarch_host::SharedRng;
use tempfile::TempDir;
use tokio::process::Command;

use super::{Counter, Cut, Damage, FaultControls, FaultSwitch, Shim, UnsyncedWrites};
use crate::proc::ReplicaPaths;

/// Sets up a data directory with the shim. Prints a skip message and returns `None` if there is no
/// C compiler.
async fn board() -> Option<(TempDir, Shim, FaultControls)> {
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
    let board = shim.board(&root, &paths).unwrap();
    Some((directory, shim, board))
}

/// Runs a shell script under the shim with `$d` set to the data directory. Returns its success and
/// output.
async fn run(board: &FaultControls, script: &str) -> (bool, String) {
    let script = format!("set -e; d={}; {script}", board.data_dir().display());
    let mut command = Command::new("/bin/sh");
    let output = command.args(["-c", &script]).envs(board.environment()).output().await.unwrap();
    (output.status.success(), String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

async fn succeeds(board: &FaultControls, script: &str) {
    assert!(run(board, script).await.0, "{script}");
}

fn cut(board: &FaultControls, survivors: UnsyncedWrites) -> Damage {
    Cut::make(board, &SharedRng::seeded(1), survivors).unwrap()
}

fn text(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

const SYNCED: &str = "printf aaaa > $d/kept; sync $d/kept; printf old > $d/replaced; sync $d/replaced; \
                      printf x > $d/removed; sync $d/removed; sync $d";
const UNSYNCED: &str = "printf bbbb >> $d/kept; printf new > $d/fresh; mv $d/fresh $d/replaced; \
                        rm $d/removed; mkdir $d/folder; printf y > $d/folder/file";

#[tokio::test]
async fn power_loss_without_survivors_keeps_only_synced_data() {
    let Some((_directory, _shim, board)) = board().await else { return };
    succeeds(&board, SYNCED).await;
    succeeds(&board, UNSYNCED).await;
    let file = |name: &str| text(&board.data_dir().join(name));
    assert_eq!(file("replaced").as_deref(), Some("new"));
    let damage = cut(&board, UnsyncedWrites::None);
    assert_eq!(file("kept").as_deref(), Some("aaaa"));
    assert_eq!(file("replaced").as_deref(), Some("old"));
    assert_eq!(file("removed").as_deref(), Some("x"));
    assert_eq!(file("fresh"), None);
    assert!(!board.data_dir().join("folder").exists());
    assert_eq!((damage.unsynced_names, damage.lost_names), (5, 5), "{damage:?}");
    assert!(damage.lost >= 2, "{damage:?}");
    // After a power loss, the remaining data counts as synced, so a second loss changes nothing.
    assert_eq!(cut(&board, UnsyncedWrites::None), Damage::default());
}

#[tokio::test]
async fn power_loss_can_keep_all_unsynced_data() {
    let Some((_directory, _shim, board)) = board().await else { return };
    succeeds(&board, SYNCED).await;
    succeeds(&board, UNSYNCED).await;
    let damage = cut(&board, UnsyncedWrites::All);
    let file = |name: &str| text(&board.data_dir().join(name));
    assert_eq!(file("kept").as_deref(), Some("aaaabbbb"));
    assert_eq!(file("replaced").as_deref(), Some("new"));
    assert_eq!(file("removed"), None);
    assert_eq!((damage.lost, damage.torn, damage.lost_names), (0, 0, 0), "{damage:?}");
}

#[tokio::test]
async fn forget_syncs_switch_makes_synced_write_lose_data() {
    let Some((_directory, _shim, board)) = board().await else { return };
    succeeds(&board, SYNCED).await;
    board.pull(FaultSwitch::ForgetSyncs, 1).unwrap();
    succeeds(&board, "printf bbbb >> $d/kept; sync $d/kept").await;
    cut(&board, UnsyncedWrites::None);
    assert_eq!(text(&board.data_dir().join("kept")).as_deref(), Some("aaaa"));
}

#[tokio::test]
async fn shim_injects_disk_errors_and_clock_offset_while_enabled() {
    let Some((directory, _shim, board)) = board().await else { return };
    succeeds(&board, SYNCED).await;
    let syncs = board.count(Counter::Syncs).unwrap();
    assert!(syncs >= 4, "{syncs}");
    board.pull(FaultSwitch::SyncError, 5).unwrap();
    assert!(!run(&board, "sync $d/kept").await.0);
    assert_eq!(board.count(Counter::FailedSyncs).unwrap(), 1);
    board.pull(FaultSwitch::SyncError, 0).unwrap();
    board.pull(FaultSwitch::WriteError, 28).unwrap();
    assert!(!run(&board, "printf x > $d/more").await.0);
    let elsewhere = directory.path().join("elsewhere").display().to_string();
    succeeds(&board, &format!("printf x > {elsewhere}")).await;
    board.pull(FaultSwitch::WriteError, 0).unwrap();
    succeeds(&board, "printf x > $d/more; sync $d/more").await;
    let clock = async || -> i64 { run(&board, "date +%s").await.1.parse().unwrap() };
    let before = clock().await;
    board.pull(FaultSwitch::ClockOffsetMs, -3_600_000).unwrap();
    let jumped = clock().await - before;
    assert!((-3_600..-3_500).contains(&jumped), "{jumped}");
    assert!(board.count(Counter::Shifted).unwrap() > 0);
    board.pull(FaultSwitch::ClockOffsetMs, 0).unwrap();
    assert!((0..60).contains(&(clock().await - before)));
    assert_eq!(board.count(Counter::Unrecorded).unwrap(), 0);
}
