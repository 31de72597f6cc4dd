//! Verifies the GPU driver version that a rollout expects.

use std::collections::BTreeSet;

use super::model::{Member, Rollout};
use crate::{
    node::model::Node,
    operation::model::{Operation, Step},
    state::FleetState,
    time::LogTime,
};

/// How long a rollout waits for an unknown version, which is longer than a driver takes to start.
const WAIT_MINUTES: u64 = 15;

impl FleetState {
    /// Returns whether a node that is being verified has the driver that its rollout expects, if
    /// any. Returns `None` while that is unknown.
    pub fn driver_result(
        &self,
        node: &Node,
        operation: &Operation,
        now: LogTime,
    ) -> Option<Result<(), String>> {
        let Some(rollout) = self.rollout_of(operation) else { return Some(Ok(())) };
        // A reboot ends only after the agent has registered again. After a program, the
        // registration follows the result.
        let last = operation.done.last().filter(|one| one.step == Step::Run);
        let is_current = last.is_none_or(|program| node.registered_at > program.at);
        compare(rollout, is_current.then_some(node), operation.started_at.unwrap_or(now), now)
    }

    /// Returns whether the replacement of a node's machine works and has the expected driver, or
    /// `None` if that is not known yet.
    pub fn replacement_result(
        &self,
        rollout: &Rollout,
        member: &Member,
        now: LogTime,
    ) -> Option<Result<String, String>> {
        let message = match self.successor_result(member, now)? {
            Ok(message) => message,
            failed => return Some(failed),
        };
        let instance = self.instance(member.successor.as_ref()?.as_str())?;
        let node: &Node = self.node_of_instance(instance.id.as_str())?;
        Some(match compare(rollout, Some(node), instance.state_since, now)? {
            Ok(()) => Ok(message),
            Err(why) => Err(format!("replacement {} failed: {why}", instance.id)),
        })
    }
}

/// Compares a node's driver with the expected one. `node` is `None` if its inventory is outdated.
pub(super) fn compare(
    rollout: &Rollout,
    node: Option<&Node>,
    waiting_since: LogTime,
    now: LogTime,
) -> Option<Result<(), String>> {
    let expected = &rollout.spec.expected_driver;
    if expected.is_empty() {
        return Some(Ok(()));
    }
    let gpus = node.into_iter().flat_map(|node| node.inventory().gpus);
    let versions: BTreeSet<String> =
        gpus.map(|gpu| gpu.driver_version).filter(|version| !version.is_empty()).collect();
    match versions.iter().find(|version| !version_matches(expected, version)) {
        Some(other) => Some(Err(format!("the GPU driver is {other}, but {expected} is expected"))),
        None if !versions.is_empty() => Some(Ok(())),
        None if now < waiting_since.plus_ms(WAIT_MINUTES * 60_000) => None,
        None => Some(Err(format!(
            "GPU driver {expected} is expected, but the agent has reported no version for \
             {WAIT_MINUTES} minutes; {}",
            match node {
                Some(_) => "check that the driver is running",
                None => "an agent of release 0.3.0 reports it only with --then reboot",
            }
        ))),
    }
}

/// Returns whether `text` fits one of the comma-separated patterns, in which `*` is any text.
#[doc(hidden)]
pub fn version_matches(patterns: &str, text: &str) -> bool {
    patterns.split(',').map(str::trim).any(|pattern| {
        let Some((head, tail)) = pattern.split_once('*') else { return pattern == text };
        let (middle, last) = tail.rsplit_once('*').unwrap_or(("", tail));
        let inner = text.strip_circumfix(head, last);
        let after = |rest: &'_ str, part: &str| rest.find(part).map(|at| at + part.len());
        inner.is_some_and(|inner| {
            middle
                .split('*')
                .try_fold(0, |at, part| Some(at + after(&inner[at..], part)?))
                .is_some()
        })
    })
}

#[cfg(test)]
mod tests {
    use super::version_matches;

    #[test]
    fn version_pattern_supports_wildcards_and_comma_separated_alternatives() {
        for (pattern, expected) in [
            ("580.*", true),
            ("580.65.06", true),
            ("580", false),
            ("58.*", false),
            ("*.65.*", true),
            ("5*06*06", false),
            ("570.*, 580.*", true),
        ] {
            assert_eq!(version_matches(pattern, "580.65.06"), expected, "{pattern}");
        }
    }
}
