use std::sync::Arc;

use cel::{Env, IdedExpr};
use navarch_proto::api::HealthStatus;

use super::{history_query::HistoryQuery, patterns::Patterns, xid::XidActions};

/// A compiled rule.
pub(super) struct Rule {
    pub(super) name: String,
    pub(super) condition: IdedExpr,
    pub(super) result: HealthStatus,
    /// Whether this is a shadow rule, which never affects the result.
    pub(super) shadow: bool,
    /// Worst-case cost of the rule for one event, in nanoseconds.
    pub(super) cost_ns: u64,
}

/// A policy's compiled rules and the data needed to evaluate them.
pub(super) struct Rules {
    /// The rules, in file order.
    pub(super) all: Vec<Rule>,
    /// The built-in rules, for the events that `all` does not decide. Empty after a catch-all rule.
    pub(super) inherited: &'static [Rule],
    pub(super) revision: u64,
    pub(super) queries: Vec<HistoryQuery>,
    /// Per-XID actions that override NVIDIA's catalog.
    pub(super) xid_actions: XidActions,
    pub(super) environment: Arc<Env>,
    pub(super) patterns: Arc<Patterns>,
}
