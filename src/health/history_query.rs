use std::sync::Arc;

use cel::{
    Env,
    common::ast::{CallExpr, Expr, IdedExpr, LiteralValue},
    parser::{Macro, MacroExprHelper},
};
use navarch_config::{format_millis, nearest, parse_duration};
use navarch_fleet::limits::RETAIN_HISTORY_MS;
use navarch_host::Mutex;
use navarch_proto::api::HealthEventType;

use super::event::{KINDS, type_name};

/// Prefix of the variable that replaces a history query in a condition, followed by the query's
/// index. Users cannot write this name because `@` is not valid in CEL identifiers.
pub(super) const VARIABLE: &str = "@history";
/// Maximum number of distinct history queries in a policy.
const MAX_QUERIES: usize = 64;
/// Minimum window of a history query, in milliseconds.
const MIN_WINDOW_MS: u64 = 1_000;
/// The field in `history.gpu`, which restricts a query to the event's GPU.
const GPU_FIELD: &str = "gpu";

/// The function that a history query calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HistoryFunction {
    /// Number of matching events.
    Count,
    /// Number of distinct XID codes.
    Distinct,
    /// Time since the last matching event before the current event.
    Since,
}

/// A query of a node's event history, such as `history.count("xid:63", "24h")`.
/// `history.gpu.count(...)` considers only the event's GPU.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HistoryQuery {
    pub(super) function: HistoryFunction,
    /// Whether the query covers only the current event's GPU instead of the whole node.
    pub(super) same_gpu: bool,
    pub(super) kind: HealthEventType,
    /// Restricts the query to one XID code.
    pub(super) code: Option<u32>,
    pub(super) window_ms: u64,
}

/// Collects the history queries in a policy's conditions during compilation.
#[derive(Clone, Default)]
pub(super) struct HistoryQueries(Arc<Mutex<Vec<HistoryQuery>>>);

impl HistoryQueries {
    /// Registers CEL macros that replace each history query with a variable.
    pub(super) fn declare(&self, environment: &mut Env) {
        for (name, function) in [
            ("count", HistoryFunction::Count),
            ("distinct", HistoryFunction::Distinct),
            ("since", HistoryFunction::Since),
        ] {
            let queries = self.clone();
            let expand = move |helper: &mut MacroExprHelper<'_>,
                               target: &mut Option<IdedExpr>,
                               arguments: &mut Vec<IdedExpr>| {
                let Some((target, same_gpu)) = history_target(target.as_ref()) else {
                    return Ok(None);
                };
                let query = read(function, same_gpu, target, arguments)
                    .and_then(|query| queries.number(query).map_err(|message| (target, message)));
                let number = query.map_err(|(id, message)| helper.new_error(id, message))?;
                Ok(Some(variable(helper, function, number)))
            };
            if let Err(error) = environment.add_macro(Macro::receiver_var_arg(name, expand)) {
                tracing::error!(%error, "failed to register a history function for health rules");
            }
        }
    }

    /// Takes the collected queries. A query's index is the number in its variable name.
    pub(super) fn take(&self) -> Vec<HistoryQuery> {
        std::mem::take(&mut *self.0.lock())
    }

    fn number(&self, query: HistoryQuery) -> Result<usize, String> {
        let mut queries = self.0.lock();
        if let Some(number) = queries.iter().position(|known| *known == query) {
            return Ok(number);
        }
        if queries.len() == MAX_QUERIES {
            return Err(format!(
                "the health policy has more than {MAX_QUERIES} distinct history queries"
            ));
        }
        queries.push(query);
        Ok(queries.len() - 1)
    }
}

/// An expression ID and an error message.
type QueryError = (u64, String);

/// Returns the expression ID of a call target that is `history` or `history.gpu`, and whether it is
/// `history.gpu`. Returns `None` for any other target.
fn history_target(target: Option<&IdedExpr>) -> Option<(u64, bool)> {
    let target = target?;
    let is_history = |expr: &Expr| matches!(expr, Expr::Ident(name) if name == "history");
    match &target.expr {
        expr if is_history(expr) => Some((target.id, false)),
        Expr::Select(select) if is_history(&select.operand.expr) && select.field == GPU_FIELD => {
            Some((target.id, true))
        }
        _ => None,
    }
}

fn read(
    function: HistoryFunction,
    same_gpu: bool,
    target: u64,
    arguments: &[IdedExpr],
) -> Result<HistoryQuery, QueryError> {
    let (kind, window) = match (function, arguments) {
        (HistoryFunction::Since, [kind]) => (kind, None),
        (HistoryFunction::Count | HistoryFunction::Distinct, [kind, window]) => {
            (kind, Some(window))
        }
        (HistoryFunction::Since, _) => {
            return Err((
                target,
                "`since` takes one argument, the kind of event, as in `history.since(\"xid\")`"
                    .to_owned(),
            ));
        }
        (HistoryFunction::Count | HistoryFunction::Distinct, _) => {
            let form = "this function takes a kind of event and a time window, as in \
                 `history.count(\"xid\", \"24h\")`";
            return Err((target, form.to_owned()));
        }
    };
    let (kind, code) = read_kind(kind)?;
    let distinct = function == HistoryFunction::Distinct;
    if distinct && (kind != HealthEventType::Xid || code.is_some()) {
        let hint = "`distinct` counts different XID numbers, so it accepts only \"xid\"; use `count` \
             for other events";
        return Err((target, hint.to_owned()));
    }
    let window_ms = window.map_or(Ok(RETAIN_HISTORY_MS), read_window)?;
    Ok(HistoryQuery { function, same_gpu, kind, code, window_ms })
}

/// Parses an event type argument: a type such as `xid`, or `xid:63` for a single XID code.
fn read_kind(argument: &IdedExpr) -> Result<(HealthEventType, Option<u32>), QueryError> {
    let text = literal(argument, "a kind of event, like \"xid\" or \"xid:63\"")?;
    let (word, code) = match text.split_once(':') {
        Some((word, code)) => (word, Some(code)),
        None => (text, None),
    };
    let names: Vec<&str> = KINDS.iter().map(|kind| type_name(*kind)).collect();
    let Some(kind) = KINDS.iter().find(|kind| type_name(**kind) == word) else {
        let hint = match nearest(word, &names) {
            Some(near) => format!("did you mean \"{near}\"?"),
            None => format!("valid kinds are {}", names.join(", ")),
        };
        return Err((argument.id, format!("unknown kind of event `{word}`; {hint}")));
    };
    let Some(code) = code else { return Ok((*kind, None)) };
    if *kind != HealthEventType::Xid {
        let message = format!(
            "only the event kind `xid` takes a `:NUMBER` suffix: write \"{word}\" without \
             `:{code}`"
        );
        return Err((argument.id, message));
    }
    match code.parse::<u32>() {
        Ok(number) if number > 0 => Ok((*kind, Some(number))),
        _ => {
            Err((argument.id, format!("`{code}` is not an XID number; write one like \"xid:63\"")))
        }
    }
}

fn read_window(argument: &IdedExpr) -> Result<u64, QueryError> {
    let text = literal(argument, "a window, like \"10m\" or \"24h\"")?;
    let window = parse_duration(text).map_err(|error| (argument.id, error.to_string()))?;
    let window_ms = u64::try_from(window.as_millis()).unwrap_or(u64::MAX);
    // Reject durations in days, because every replica compiles the policy and those of 0.5 cannot
    // parse them.
    if text.contains('d') {
        let message =
            format!("`{text}` uses days, which a health policy does not support; use hours");
        return Err((argument.id, message));
    }
    if !(MIN_WINDOW_MS..=RETAIN_HISTORY_MS).contains(&window_ms) {
        let (least, most) = (format_millis(MIN_WINDOW_MS), format_millis(RETAIN_HISTORY_MS));
        let message = format!("window {text} is out of range; it must be from {least} to {most}");
        return Err((argument.id, message));
    }
    Ok(window_ms)
}

/// Returns a string literal argument. Arguments must be literals so that they can be validated at
/// compile time.
fn literal<'a>(argument: &'a IdedExpr, what: &str) -> Result<&'a str, QueryError> {
    match &argument.expr {
        Expr::Literal(LiteralValue::String(text)) => Ok(text.inner()),
        _ => Err((argument.id, format!("expected {what}, in quotes"))),
    }
}

/// Builds the expression that reads a query's result. The result of `since` is passed as a string
/// and wrapped in `duration(...)` because there is no other way to construct a duration.
fn variable(
    helper: &mut MacroExprHelper<'_>,
    function: HistoryFunction,
    number: usize,
) -> IdedExpr {
    let variable = helper.next_expr(Expr::Ident(format!("{VARIABLE}{number}")));
    match function {
        HistoryFunction::Count | HistoryFunction::Distinct => variable,
        HistoryFunction::Since => helper.next_expr(Expr::Call(CallExpr {
            func_name: "duration".to_owned(),
            target: None,
            args: vec![variable],
        })),
    }
}
