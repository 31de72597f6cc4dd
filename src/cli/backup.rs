use navarch_proto::api::BackupStatus;

use super::output::{Cell, Tone, age};

/// The newest good backup, after what stands in the way of the next.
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
    Cell::toned(
        format!("failing for {since} ({count} attempts): {error}; the last good one: {last}"),
        Tone::Bad,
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

    /// Without it an operator would learn that there is no backup when one is needed.
    #[test]
    fn tells_the_last_good_one_and_why_there_is_no_newer() {
        let failing = BackupStatus {
            failing_since: Some(from_unix_ms(7_000_000)),
            failed_attempts: 6,
            last_error: "cannot write /b/x: the disk is full".to_owned(),
            ..BackupStatus::default()
        };
        let never = "Backup: failing for 3m20s (6 attempts): cannot write /b/x: the disk is full; the last good one: none yet";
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
        assert!(text(&both).ends_with("; the last good one: 60m ago by r2: /b/old (12 bytes)"));
    }
}
