use navarch_proto::api::BackupStatus;

use crate::output::{Cell, CellStyle, age};

/// Formats the backup status: the current failure, if any, followed by the last successful backup.
pub(crate) fn line(status: &BackupStatus, now_ms: u64) -> Cell {
    let last = match &status.taken_at {
        Some(taken_at) => format!(
            "{} ago by {}: {} ({} bytes)",
            age::age(Some(taken_at), now_ms),
            status.replica,
            status.path,
            status.bytes
        ),
        None => "none yet".to_owned(),
    };
    if status.failed_attempts == 0 {
        return last.into();
    }
    let (count, since) = (status.failed_attempts, age::age(status.failing_since.as_ref(), now_ms));
    let error = &status.last_error;
    Cell::styled(
        format!("failing for {since} ({count} attempts): {error}; last successful backup: {last}"),
        CellStyle::Bad,
    )
}

#[cfg(test)]
mod tests {
    use navarch_proto::timestamp::from_unix_ms;

    use super::*;
    use crate::output::{Screen, render_pairs};

    fn text(status: &BackupStatus) -> String {
        render_pairs(&[("Backup", line(status, 7_200_000))], Screen::default())
    }

    #[test]
    fn backup_status_shows_the_latest_failure_and_the_last_successful_backup() {
        let failing = BackupStatus {
            failing_since: Some(from_unix_ms(7_000_000)),
            failed_attempts: 6,
            last_error: "cannot write /b/x: the disk is full".to_owned(),
            ..BackupStatus::default()
        };
        let never = "Backup: failing for 3m20s (6 attempts): cannot write /b/x: the disk is full; last \
             successful backup: none yet";
        assert_eq!(text(&failing), never);
        let good = BackupStatus {
            taken_at: Some(from_unix_ms(3_600_000)),
            replica: "r2".to_owned(),
            path: "/b/old".to_owned(),
            bytes: 12,
            ..BackupStatus::default()
        };
        assert_eq!(text(&good), "Backup: 60m ago by r2: /b/old (12 bytes)");
        let both = BackupStatus { failed_attempts: 1, ..good };
        assert!(
            text(&both).ends_with("; last successful backup: 60m ago by r2: /b/old (12 bytes)")
        );
    }
}
