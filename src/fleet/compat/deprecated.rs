//! The old names of public items.

use std::sync::Arc;

use crate::{
    breaker::model::BreakerTrip,
    health::{
        quarantined_gpu::QuarantinedGpu,
        rule_notice::{RuleNotice, RuleNoticeKey},
    },
    node::{model::Node, scheduling_state::SchedulingState},
    pool::metrics::ReportedValue,
    state::FleetState,
};

/// The old name of [`SchedulingState`].
#[deprecated(since = "0.2.0", note = "renamed to `SchedulingState`")]
pub type Administrative = SchedulingState;

/// The old name of [`QuarantinedGpu`].
#[deprecated(since = "0.2.0", note = "renamed to `QuarantinedGpu`")]
pub type GivenUpGpu = QuarantinedGpu;

/// The old name of [`ReportedValue`].
#[deprecated(since = "0.3.0", note = "renamed to `ReportedValue`")]
pub type Told<T> = ReportedValue<T>;

/// The old name of [`BreakerTrip`].
#[deprecated(since = "0.3.0", note = "renamed to `BreakerTrip`")]
pub type Opening = BreakerTrip;

/// The old name of [`RuleNotice`].
#[deprecated(since = "0.3.0", note = "renamed to `RuleNotice`")]
pub type RuleRemark = RuleNotice;

/// The old name of [`RuleNoticeKey`].
#[deprecated(since = "0.3.0", note = "renamed to `RuleNoticeKey`")]
pub type RuleRemarkKey = RuleNoticeKey;

impl Node {
    /// The old name of [`Self::has_unhealthy_verdict`].
    #[deprecated(since = "0.3.0", note = "renamed to `has_unhealthy_verdict`")]
    pub fn stands_unhealthy(&self) -> bool {
        self.has_unhealthy_verdict()
    }
}

impl FleetState {
    /// The old name of [`Self::inactive_nodes`].
    #[deprecated(since = "0.3.0", note = "renamed to `inactive_nodes`")]
    pub fn nodes_wanting_attention(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.inactive_nodes()
    }
}
