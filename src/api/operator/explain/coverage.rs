use navarch_fleet::{CoverageState, Node};
use navarch_proto::api::{Finding, SourceCoverage};

use super::lines::finding;

/// Describes each blind spot of a node, and lists its other sources by their state.
pub(super) fn findings(node: &Node) -> Vec<Finding> {
    let blind = node.blind_spots().map(|SourceCoverage { source, reason, .. }| {
        finding("blind spot", format!("the agent cannot read {source}: {reason}"))
    });
    let describe = |one: SourceCoverage| match &*one.reason {
        "" => one.source,
        reason => format!("{} ({reason})", one.source),
    };
    let others = [CoverageState::Watched, CoverageState::Absent, CoverageState::Off].map(|state| {
        let all: Vec<_> = node.coverage().filter(|one| state.matches(one)).map(describe).collect();
        (!all.is_empty()).then(|| finding("coverage", format!("{state}: {}", all.join(", "))))
    });
    blind.chain(others.into_iter().flatten()).collect()
}

/// Names the blind spots of a node that has no other problem.
pub(super) fn summary(node: &Node) -> Option<String> {
    let sources: Vec<_> = node.blind_spots().map(|one| one.source).collect();
    (!sources.is_empty())
        .then(|| format!("no fault is known, but the agent cannot read {}", sources.join(", ")))
}
