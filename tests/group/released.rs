use std::{io::ErrorKind, process::Stdio};

use tokio::process::Command;

use crate::group::{Turn, skip};

#[tokio::test]
async fn data_and_interfaces_of_earlier_releases_still_work() {
    let _turn = Turn::take().await;
    let check = Command::new("python3")
        .args(["tests/released/check.py", env!("CARGO_BIN_EXE_navarch")])
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await;
    let check = match check {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return skip("python3 is not installed");
        }
        other => other.unwrap(),
    };
    let cli_output = String::from_utf8_lossy(&check.stdout);
    let errors = String::from_utf8_lossy(&check.stderr);
    assert!(check.status.success(), "{cli_output}{errors}");
}
