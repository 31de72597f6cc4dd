//! The size limit of the reasons that controllers record.

use navarch_util::truncate;

/// Maximum length, in bytes, of the message that explains why a pool's launches are on hold. The
/// value is below the size limit of a pool record.
pub(crate) const LONGEST_REASON: usize = 500;

/// Truncates a reason to fit a pool record. An untruncated reason would never equal the stored
/// reason, and would be proposed again on every run of the controller.
pub(crate) fn truncate_reason(mut reason: String) -> String {
    truncate(&mut reason, LONGEST_REASON);
    reason
}
