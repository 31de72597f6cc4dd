//! Makes `<`, `<=`, `>` and `>=` fail for NaN. In CEL they are false, so an invalid sensor reading
//! would pass as a low temperature, and would match `!(temperature < 95)`.

use std::cmp::Ordering;

use cel::{
    Env, ExecutionError, IdedExpr,
    common::{
        ast::{EntryExpr, Expr, operators},
        types::{CelBool, CelDouble, DYN_TYPE},
        value::CowVal,
    },
};

type Holds = fn(Ordering) -> bool;

const OPERATORS: [(&str, Holds); 4] = [
    (operators::LESS, Ordering::is_lt),
    (operators::LESS_EQUALS, Ordering::is_le),
    (operators::GREATER, Ordering::is_gt),
    (operators::GREATER_EQUALS, Ordering::is_ge),
];

/// Returns the name of the function that replaces an operator. Users cannot write this name.
fn replacement(operator: &str) -> String {
    format!("@{operator}")
}

/// Declares the functions that [`replace_operators`] calls.
pub(super) fn declare(environment: &mut Env) {
    for (operator, holds) in OPERATORS {
        let name = replacement(operator);
        let declared = environment.add_overload_with(
            &name,
            &name,
            vec![DYN_TYPE, DYN_TYPE],
            move |operands| Ok(CowVal::owned(CelBool::from(holds(compare(operator, &operands)?)))),
        );
        if let Err(error) = declared {
            tracing::error!(%error, "failed to register a comparison for health rules");
        }
    }
}

fn compare(operator: &str, operands: &[CowVal<'_, '_>]) -> Result<Ordering, ExecutionError> {
    if let [left, right] = operands
        && let Some(Ok(order)) = left.as_comparer().map(|left| left.compare(right.as_ref()))
    {
        return Ok(order);
    }
    if operands.iter().any(|one| one.downcast_ref::<CelDouble>().is_some_and(|one| one.is_nan())) {
        return Err(ExecutionError::function_error(operator, "NaN cannot be compared"));
    }
    let types = operands.iter().map(|operand| operand.get_type().name().to_owned());
    Err(ExecutionError::no_such_overload(operator, types.collect()))
}

/// Replaces the ordering operators of a condition, because the interpreter's own cannot be overridden.
pub(super) fn replace_operators(part: &mut IdedExpr) {
    let children: Vec<&mut IdedExpr> = match &mut part.expr {
        Expr::Call(call) => {
            if OPERATORS.iter().any(|(operator, _)| *operator == call.func_name) {
                call.func_name = replacement(&call.func_name);
            }
            call.target.as_deref_mut().into_iter().chain(&mut call.args).collect()
        }
        Expr::Select(select) => vec![&mut select.operand],
        Expr::List(list) => list.elements.iter_mut().collect(),
        Expr::Map(map) => {
            let entries = map.entries.iter_mut().flat_map(|entry| match &mut entry.expr {
                EntryExpr::StructField(field) => vec![&mut field.value],
                EntryExpr::MapEntry(pair) => vec![&mut pair.key, &mut pair.value],
            });
            entries.collect()
        }
        Expr::Comprehension(comprehension) => {
            vec![&mut comprehension.iter_range, &mut comprehension.loop_step]
        }
        Expr::Unspecified | Expr::Literal(_) | Expr::Ident(_) | Expr::Struct(_) => Vec::new(),
    };
    children.into_iter().for_each(replace_operators);
}
