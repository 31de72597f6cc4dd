use std::collections::BTreeMap;

use navarch_proto::api::FleetEvent;

use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// ID prefix of restart commands, which the provider executes instead of the agent.
const RESTART: &str = "restart-";

/// Checks that a node's repair finishes before its next repair starts, even across leader changes.
#[derive(Clone, Copy, Debug)]
pub struct RepairsDoNotOverlap;

impl Invariant for RepairsDoNotOverlap {
    fn name(&self) -> &'static str {
        "repaired-apart"
    }

    fn claim(&self) -> &'static str {
        "no node runs two repairs concurrently"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let mut under_way: BTreeMap<&str, &str> = BTreeMap::new();
        let mut repairs = 0;
        for event in evidence.journal() {
            let Some(command) = repair(event) else { continue };
            match event.kind.as_str() {
                "command-queued" => {}
                "command-finished" | "command-expired" => {
                    under_way.retain(|node, one| *node != event.subject || *one != command);
                    continue;
                }
                _ => continue,
            }
            repairs += 1;
            let before = under_way.insert(&event.subject, command);
            // A restart through the provider may start before the previous repair has finished,
            // because a node that sends no heartbeats cannot report the repair's progress.
            let silent = command.starts_with(RESTART);
            let may_follow = |before: &str| silent && !before.starts_with(RESTART);
            findings.expect(before.is_none_or(may_follow), || {
                let before = before.unwrap_or_default();
                format!(
                    "{} received {command} while {before} was still running, so two repairs \
                     overlapped",
                    event.subject
                )
            });
        }
        findings.checked(repairs);
        findings.add_statistic(format!("{repairs} repairs"));
        findings
    }
}

/// Returns the ID of the node command that `event` refers to, if that command is a repair. The ID's
/// prefix identifies the repair type.
fn repair(event: &FleetEvent) -> Option<&str> {
    let (id, _) = event.reason.strip_prefix("command ")?.split_once(' ')?;
    ["reset-gpu-", "reboot-", "repair-host-", RESTART]
        .iter()
        .any(|start| id.starts_with(start))
        .then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::event,
        record::Verdict::{Held, Violated},
    };

    #[test]
    fn overlapping_repairs_on_one_node_are_a_violation() {
        let command_event = |index, kind, id: &str| {
            event(index, "node/n", kind, &format!("command {id} (run-diagnostic)"))
        };
        let table = [
            ("reset-gpu-1-5-0", "command-finished", "reboot-1-5-1", Held),
            ("reset-gpu-1-5-0", "command-delivered", "reboot-1-5-1", Violated),
            ("reset-gpu-1-5-0", "command-delivered", "restart-1-5", Held),
            ("reboot-1-5", "command-delivered", "repair-host-1-6", Violated),
            ("restart-1-5", "command-delivered", "restart-1-6", Violated),
            ("restart-1-5", "command-delivered", "reboot-1-5-1", Violated),
        ];
        for (first, kind, second, expected) in table {
            let journal = vec![
                command_event(1, "command-queued", first),
                command_event(2, kind, first),
                command_event(3, "command-queued", second),
            ];
            let journals = [("r1".to_owned(), journal)].into();
            let evidence = Evidence { journals, ..Evidence::default() };
            assert_eq!(
                RepairsDoNotOverlap.check(&evidence).verdict(),
                expected,
                "{first} {kind} {second}"
            );
        }
    }
}
