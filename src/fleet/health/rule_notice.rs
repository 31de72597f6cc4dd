use std::sync::Arc;

use navarch_proto::fleet::RuleRemarkKind;

use crate::time::LogTime;

/// The deduplication key for logging a health rule's evaluation error or dry-run match.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RuleNoticeKey {
    /// Whether the health rule failed to evaluate, or matched in shadow (dry-run) mode.
    pub kind: RuleRemarkKind,
    /// The rule's name.
    pub rule: Arc<str>,
    /// The node's id. Empty for a rule failure, which is logged once for all nodes.
    pub node_id: Arc<str>,
}

/// A logged evaluation error or dry-run match of a health rule, kept to suppress duplicates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleNotice {
    /// The time at which the notice was logged.
    pub at: LogTime,
    /// The node whose report caused the notice.
    pub node_id: Arc<str>,
    /// The notice's text.
    pub text: Arc<str>,
}
