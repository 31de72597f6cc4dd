use std::{io::ErrorKind, process::Stdio};

use tokio::process::Command;

use crate::group::{Turn, skip};

#[tokio::test]
async fn data_and_interfaces_of_earlier_releases_still_work() {
    let _turn = Turn::take().await;
    // The scripts run in turn, because the stored groups have fixed ports.
    for script in ["tests/released/check.py", "tests/released/upgrade.py"] {
        // The script's output is not collected, so that it is also shown if the test times out.
        let check = Command::new("python3")
            .args([script, env!("CARGO_BIN_EXE_navarch")])
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .status()
            .await;
        match check {
            Err(error) if error.kind() == ErrorKind::NotFound => skip("python3 is not installed"),
            status => assert!(status.unwrap().success(), "see the lines that begin with FAILED"),
        }
    }
}
