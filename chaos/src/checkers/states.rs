//! Checks that replicas at the same applied index have the same state.

use std::collections::BTreeMap;

use super::Findings;

/// A replica's applied index and state hash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedState {
    /// The replica name.
    pub replica: String,
    /// The last applied log index.
    pub index: u64,
    /// The hash of the replica's state at its last applied log index.
    pub hash: String,
}

/// Finds replicas whose states differ at the same applied index. The verdict is unknown unless two
/// states share an index.
pub fn check(states: &[AppliedState]) -> Findings {
    let mut findings = Findings::default();
    let mut first_at: BTreeMap<u64, &AppliedState> = BTreeMap::new();
    for state in states {
        let Some(first) = first_at.get(&state.index) else {
            first_at.insert(state.index, state);
            continue;
        };
        findings.checked(1);
        findings.expect(first.hash == state.hash, || {
            let AppliedState { replica, index, hash } = state;
            format!(
                "replica states diverged: at index {index} {replica} has state hash {hash}, \
                 {} has {}",
                first.replica, first.hash
            )
        });
    }
    if let Some((index, first)) = first_at.first_key_value() {
        findings.add_statistic(format!("{} at {index}", first.hash));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Verdict::{Held, Unknown, Violated};

    #[test]
    fn replica_state_hashes_are_compared_only_at_the_same_log_index() {
        let state = |index, hash: &str| AppliedState {
            replica: "r".to_owned(),
            index,
            hash: hash.to_owned(),
        };
        let table = [
            (vec![], Unknown),
            (vec![state(1, "a"), state(2, "b")], Unknown),
            (vec![state(1, "a"), state(1, "a"), state(2, "b")], Held),
            (vec![state(1, "a"), state(2, "c"), state(2, "b")], Violated),
        ];
        for (states, expected) in table {
            assert_eq!(check(&states).verdict(), expected, "{states:?}");
        }
    }
}
