//! Generates the proposals of operations for random histories.

use navarch_fleet::{RepairAction, Step};
use navarch_proto::fleet::{
    AdvanceOperation, CancelOperation, CreateOperation, RetryOperation, advance_operation::Change,
    proposal::Kind,
};

use super::harness::Fleet;

/// Builds a proposal for one of the current operations, or one that creates an operation.
pub(super) fn kind([one, two, three]: [u8; 3], node_id: String, fleet: &Fleet) -> Kind {
    let operations: Vec<_> = fleet.state.operations().map(|(_, operation)| operation).collect();
    let chosen = operations.get(usize::from(one) % operations.len().max(1));
    let Some(operation) = chosen.filter(|_| three > 0) else {
        let action = RepairAction::ALL.get(usize::from(two)).map_or("", |action| action.name());
        let cause = ["operator", "scale-down", "orphan"][usize::from(two.saturating_sub(3))];
        let (cause, action) = (cause.to_owned(), action.to_owned());
        return Kind::CreateOperation(CreateOperation {
            node_id,
            cause,
            action,
            reason: String::new(),
        });
    };
    let operation_id = operation.id.0;
    let change = match three {
        1 => {
            return Kind::CancelOperation(CancelOperation {
                operation_id,
                by_operator: two > 2,
                ..Default::default()
            });
        }
        2 => {
            return Kind::RetryOperation(RetryOperation {
                operation_id: operation_id - u64::from(two % 2),
            });
        }
        3 => Change::Skip,
        4 => Change::Confirm,
        _ => Change::Start,
    };
    Kind::AdvanceOperation(AdvanceOperation {
        operation_id,
        node_id: operation.node_id.to_string(),
        step: operation.step().map_or("", Step::name).to_owned(),
        change: change.into(),
        witness: i32::from(two % 3),
        reason: String::new(),
    })
}
