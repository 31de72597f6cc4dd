use std::{io::ErrorKind, process::Stdio};

use tokio::process::Command;

use crate::group::{Turn, skip};

/// Without it an upgrade could lose what was stored, or refuse what people wrote for an earlier release.
#[tokio::test]
async fn what_releases_stored_and_offered_goes_on_working() {
    let _turn = Turn::take().await;
    let check = Command::new("python3")
        .args(["tests/released/check.py", env!("CARGO_BIN_EXE_navarch")])
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await;
    let check = match check {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return skip("what releases stored and offered; there is no python3");
        }
        other => other.unwrap(),
    };
    let said = String::from_utf8_lossy(&check.stdout);
    let errors = String::from_utf8_lossy(&check.stderr);
    assert!(check.status.success(), "{said}{errors}");
}
