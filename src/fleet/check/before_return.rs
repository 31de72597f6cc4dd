//! The test before a node returns to service: the active checks that it must pass after a fault.

use navarch_proto::{
    api::{ActiveCheck, CheckVerdict, SweepTrigger},
    fleet::LastCheck,
};

use crate::{
    health::condition::{Condition, UNPROVEN_RULE},
    node::model::Node,
    pool::mode::Mode,
    scheduler::occupancy::removal::JobRule,
    state::FleetState,
};

impl Node {
    /// Returns the hold that keeps jobs off the node until it has passed its test. Its `last_seen`
    /// is the end of the last fault, and its `tried` the repair that led to it.
    pub fn test_hold(&self) -> Option<&Condition> {
        self.conditions().iter().find(|one| one.is_untested())
    }

    /// Returns whether no further repair comes before the node's test.
    pub fn awaits_test(&self) -> bool {
        self.test_hold().is_some() && !self.conditions().iter().any(Condition::may_be_fault)
    }

    /// Returns whether no other condition than the wait for its test keeps jobs off the node.
    pub fn is_only_untested(&self) -> bool {
        self.awaits_test() && self.test_hold().is_some_and(|hold| hold.rule == self.health.rule)
    }

    /// Returns whether only a test can show that the node's last repair has helped.
    pub fn awaits_proof(&self) -> bool {
        self.test_hold().is_some_and(|hold| *hold.rule == *UNPROVEN_RULE)
    }

    /// Returns the node's verdict from a sweep that began after its last fault had ended.
    pub fn test_result(&self, check: &ActiveCheck) -> Option<&LastCheck> {
        let since_ms = self.test_hold()?.last_seen.as_ms();
        self.last_check(&check.name).filter(|last| last.began_ms >= since_ms)
    }
}

impl FleetState {
    /// Returns the checks that make up the node's test: those with `when: [repair]`, and those that
    /// have found a fault in it. In observe mode, nothing keeps jobs off a node.
    pub fn tests_of<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a ActiveCheck> {
        let checks = self.spec_of(node).into_iter().flat_map(|spec| &spec.active_checks);
        checks.filter(|check| {
            let has_failed = node.last_check(&check.name).is_some_and(|last| last.has_failed);
            (has_failed || check.when().any(|one| one == SweepTrigger::Repair))
                && self.tracks_parts()
                && JobRule::Test.is_enforced()
                && self.mode_of(node) != Mode::Observe
        })
    }

    /// Returns the checks of the node's test that it has yet to pass.
    pub fn pending_tests<'a>(&'a self, node: &'a Node) -> impl Iterator<Item = &'a ActiveCheck> {
        self.tests_of(node).filter(|check| {
            node.test_result(check).is_none_or(|last| last.verdict() != CheckVerdict::Passed)
        })
    }
}
