//! Ends the acknowledgment of a breaker when more of its nodes fail. The replicated state cannot show
//! that, because an open breaker keeps silent nodes from being declared lost.

use std::collections::BTreeMap;

use navarch_analysis::breaker_problem_key;
use navarch_fleet::{BreakerCounts, BreakerKey, FleetState};
use navarch_proto::fleet::{EndAcknowledgments, end_acknowledgments::Ended, proposal::Kind};

use super::failure_ratios::BreakerAssessment;

/// How many nodes were failing when this leader first saw each acknowledgment, by its problem's key
/// and its revision.
#[derive(Default)]
pub(super) struct AcknowledgedBreakers(BTreeMap<(String, u64), u32>);

impl AcknowledgedBreakers {
    /// Returns the entry that ends the acknowledgments of the breakers that have got worse.
    pub(super) fn endings(
        &mut self,
        fleet: &FleetState,
        assessments: &[(BreakerKey, BreakerAssessment)],
    ) -> Option<Kind> {
        let open = assessments.iter().filter(|(key, _)| fleet.breaker(key).is_some());
        let counts: BTreeMap<_, _> =
            open.map(|(key, seen)| (breaker_problem_key(key), seen.counts)).collect();
        let (before, mut ended) = (std::mem::take(&mut self.0), Vec::new());
        for record in fleet.acknowledgments() {
            let Some(BreakerCounts { lost, silent, unhealthy, .. }) = counts.get(&record.key)
            else {
                continue;
            };
            let (id, failing) = ((record.key.clone(), record.revision), lost + silent + unhealthy);
            let known = before.get(&id).copied().unwrap_or(failing.max(record.extent));
            if failing > known {
                let reason = "the problem got worse".to_owned();
                ended.push(Ended { key: record.key.clone(), revision: record.revision, reason });
            }
            self.0.insert(id, known);
        }
        (!ended.is_empty()).then_some(Kind::EndAcknowledgments(EndAcknowledgments { ended }))
    }
}
