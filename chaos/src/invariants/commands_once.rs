use std::collections::{BTreeMap, BTreeSet};

use navarch_proto::api::{CommandInfo, CommandState};

use super::Invariant;
use crate::{
    checkers::Findings,
    evidence::{Evidence, Receipt},
};

/// Checks that each command reaches its agent and is executed exactly once.
#[derive(Clone, Copy, Debug)]
pub struct CommandsOnce;

impl Invariant for CommandsOnce {
    fn name(&self) -> &'static str {
        "commands-once"
    }

    fn claim(&self) -> &'static str {
        "each command is delivered at least once and takes effect once"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let Some(receipts) = &evidence.receipts else { return findings };
        let noted: BTreeMap<&str, &Receipt> =
            receipts.iter().map(|receipt| (receipt.command_id.as_str(), receipt)).collect();
        for command in &evidence.commands {
            findings.checked(1);
            let CommandInfo { command_id, node_id, .. } = command;
            let times = noted.get(command_id.as_str()).map_or(0, |receipt| receipt.executions);
            let once = match command.state() {
                CommandState::Succeeded | CommandState::Failed => times == 1,
                // An expired command may still have reached the agent late, but must not run twice.
                CommandState::Expired => times <= 1,
                CommandState::Unknown | CommandState::Queued | CommandState::Delivered => {
                    findings
                        .undecided(format!("command {command_id} on {node_id} has not finished"));
                    times <= 1
                }
            };
            findings.expect(once, || {
                let state = command.state();
                format!(
                    "{node_id} executed command {command_id} {times} times; its state is \
                     {state:?}"
                )
            });
        }
        let issued: BTreeSet<_> =
            evidence.commands.iter().map(|one| one.command_id.as_str()).collect();
        for receipt in receipts.iter().filter(|receipt| receipt.executions > 1) {
            // A node command may run even if the request that issued it was never acknowledged, but
            // it must not run twice.
            findings.expect(issued.contains(receipt.command_id.as_str()), || {
                format!("{} executed {} more than once", receipt.node_id, receipt.command_id)
            });
        }
        findings.add_statistic(format!("{} receipts", receipts.len()));
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Verdict::{Held, Unknown, Violated};

    #[test]
    fn successful_node_command_that_did_not_run_exactly_once_is_a_violation() {
        use CommandState::{Expired, Queued, Succeeded};
        let table = [
            (Succeeded, Some(1), Held),
            (Succeeded, Some(2), Violated),
            (Succeeded, Some(0), Violated),
            (Succeeded, None, Violated),
            (Expired, None, Held),
            (Expired, Some(2), Violated),
            (Queued, None, Unknown),
        ];
        for (state, executions, expected) in table {
            let command = CommandInfo {
                command_id: "c".to_owned(),
                state: state.into(),
                ..CommandInfo::default()
            };
            let receipt = |executions| Receipt {
                command_id: "c".to_owned(),
                deliveries: 1,
                executions,
                ..Receipt::default()
            };
            let receipts = Some(executions.map(receipt).into_iter().collect());
            let evidence = Evidence { commands: vec![command], receipts, ..Evidence::default() };
            assert_eq!(
                CommandsOnce.check(&evidence).verdict(),
                expected,
                "{state:?} {executions:?}"
            );
        }
        let twice = Receipt { command_id: "x".to_owned(), executions: 2, ..Receipt::default() };
        let evidence = Evidence { receipts: Some(vec![twice]), ..Evidence::default() };
        assert_eq!(
            CommandsOnce.check(&evidence).verdict(),
            Violated,
            "an unacknowledged command must not run twice"
        );
    }
}
