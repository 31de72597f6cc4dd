//! Computes an upper bound on the time a condition takes for the worst-case event, in nanoseconds
//! on a slow processor. CEL evaluation cannot be interrupted, so a policy that might take too long
//! is rejected at compile time.
//!
//! The constants are rounded up from measurements of a release build (`navarch bench policy`).

use cel::common::ast::{
    CallExpr, ComprehensionExpr, EntryExpr, Expr, IdedExpr, LiteralValue, operators,
};

use super::{
    bounds::{MAX_EVENT, MAX_METRIC_NAME, MAX_METRICS},
    event::MAX_MESSAGE,
    history_query::VARIABLE,
};

/// Base cost of any expression, such as a name lookup or an operator call.
const EXPRESSION_NS: u64 = 250;
/// Cost of one loop iteration, excluding the body.
const ITERATION_NS: u64 = 600;
/// Cost of copying one list or map element, including into an error message.
const ELEMENT_NS: u64 = 300;
/// Cost of one history query.
const HISTORY_QUERY_NS: u64 = 2_500;
/// Cost of parsing a timestamp, or of getting a field such as the day in a time zone.
const TIME_NS: u64 = 2_000;

/// Upper bounds on the size of a CEL value.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    /// Total size of all strings in the value, in bytes.
    bytes: u64,
    /// Number of top-level elements, if the value is a list or a map.
    items: u64,
    /// Number of elements at all nesting levels.
    nested: u64,
    /// Size of the largest list element or map key, in bytes.
    element: u64,
}

impl Size {
    fn text(bytes: usize) -> Self {
        Self { bytes: bytes as u64, ..Self::default() }
    }

    fn worst(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.max(other.bytes),
            items: self.items.max(other.items),
            nested: self.nested.max(other.nested),
            element: self.element.max(other.element),
        }
    }

    fn together(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            items: self.items.saturating_add(other.items),
            nested: self.nested.saturating_add(other.nested),
            element: self.element.max(other.element),
        }
    }

    fn copy_ns(self) -> u64 {
        (self.bytes / 2).saturating_add(self.nested.saturating_mul(ELEMENT_NS))
    }
}

/// Returns the worst-case cost of the condition, in nanoseconds.
pub(super) fn of(condition: &IdedExpr) -> u64 {
    Estimate { bound: Vec::new() }.walk(condition).0
}

struct Estimate<'a> {
    /// Variables of the loops that enclose the current expression.
    bound: Vec<(&'a str, Size)>,
}

type Estimated = (u64, Size);

impl<'a> Estimate<'a> {
    fn walk(&mut self, part: &'a IdedExpr) -> Estimated {
        let (ns, size) = match &part.expr {
            Expr::Unspecified | Expr::Struct(_) => (0, Size::default()),
            Expr::Literal(LiteralValue::String(text)) => (0, Size::text(text.inner().len())),
            Expr::Literal(LiteralValue::Bytes(bytes)) => (0, Size::text(bytes.inner().len())),
            Expr::Literal(_) => (0, Size::default()),
            Expr::Ident(name) => self.name(name),
            Expr::Select(select) => {
                let (ns, operand) = self.walk(&select.operand);
                (ns, field(&select.operand.expr, &select.field, operand))
            }
            Expr::Call(call) => self.call(call),
            Expr::List(list) => self.elements(list.elements.iter()),
            Expr::Map(map) => {
                let entries = map.entries.iter().flat_map(|entry| match &entry.expr {
                    EntryExpr::StructField(field) => vec![&field.value],
                    EntryExpr::MapEntry(pair) => vec![&pair.key, &pair.value],
                });
                self.elements(entries)
            }
            Expr::Comprehension(comprehension) => self.comprehension(comprehension),
        };
        (ns.saturating_add(EXPRESSION_NS), size)
    }

    fn name(&self, name: &str) -> Estimated {
        let plain = name.trim_prefix('.');
        if plain == "event" {
            return (0, event());
        }
        if plain.starts_with(VARIABLE) {
            return (HISTORY_QUERY_NS, Size::text(32));
        }
        let bound = self.bound.iter().rev().find(|(bound, _)| *bound == plain);
        (0, bound.map_or(Size::default(), |(_, size)| *size))
    }

    fn elements(&mut self, elements: impl Iterator<Item = &'a IdedExpr>) -> Estimated {
        let (mut ns, mut all) = (0_u64, Size::default());
        for element in elements {
            let (cost, size) = self.walk(element);
            ns = ns.saturating_add(cost).saturating_add(size.copy_ns()).saturating_add(ELEMENT_NS);
            let as_element = Size {
                bytes: size.bytes,
                items: 1,
                nested: size.nested.saturating_add(1),
                element: size.bytes,
            };
            all = all.together(as_element);
        }
        (ns, all)
    }

    fn call(&mut self, call: &'a CallExpr) -> Estimated {
        let arguments: Vec<&'a IdedExpr> =
            call.target.as_deref().into_iter().chain(&call.args).collect();
        let mut ns = 0_u64;
        let mut sizes = Vec::with_capacity(arguments.len());
        for argument in &arguments {
            let (cost, size) = self.walk(argument);
            ns = ns.saturating_add(cost);
            sizes.push(size);
        }
        let first = sizes.first().copied().unwrap_or_default();
        let last = sizes.last().copied().unwrap_or_default();
        let (call_ns, size) = match call.func_name.as_str() {
            operators::INDEX => {
                let ns = last.bytes.saturating_mul(2).saturating_add(last.copy_ns());
                let field = arguments.last().and_then(|argument| literal(&argument.expr));
                let operand = arguments.first().map(|argument| &argument.expr);
                let size = operand.map_or(first, |operand| field_or_value(operand, field, first));
                (ns, size)
            }
            operators::CONDITIONAL => (0, sizes.iter().copied().fold(Size::default(), Size::worst)),
            name => operation(name, first, last),
        };
        (ns.saturating_add(call_ns), size)
    }

    fn comprehension(&mut self, comprehension: &'a ComprehensionExpr) -> Estimated {
        let (range_ns, range) = self.walk(&comprehension.iter_range);
        let (init_ns, _) = self.walk(&comprehension.accu_init);
        let element = Size {
            bytes: range.element,
            items: range.nested,
            nested: range.nested.saturating_sub(range.items),
            element: range.element,
        };
        let outer = self.bound.len();
        self.bound.push((&comprehension.iter_var, element));
        self.bound.extend(comprehension.iter_var2.as_deref().map(|name| (name, element)));
        // A CEL loop's accumulator adds no copying cost, because results are appended to it in
        // place.
        self.bound.push((&comprehension.accu_var, Size::default()));
        let (condition_ns, _) = self.walk(&comprehension.loop_cond);
        let (step_ns, step) = self.walk(&comprehension.loop_step);
        let (result_ns, _) = self.walk(&comprehension.result);
        self.bound.truncate(outer);
        let rounds = range.items;
        let round_ns = [condition_ns, step_ns, element.copy_ns(), ITERATION_NS]
            .into_iter()
            .fold(0, u64::saturating_add);
        let size = match &comprehension.accu_init.expr {
            Expr::List(_) => Size {
                bytes: rounds.saturating_mul(step.bytes),
                items: rounds,
                nested: rounds.saturating_mul(step.nested.max(1)),
                element: step.bytes,
            },
            _ => Size::default(),
        };
        let ns = [range_ns, init_ns, rounds.saturating_mul(round_ns), result_ns, size.copy_ns()];
        (ns.into_iter().fold(0, u64::saturating_add), size)
    }
}

/// Returns a call's cost, excluding evaluation of its arguments, and the size of its result. Both
/// are estimated from the sizes of the first and last arguments.
fn operation(name: &str, first: Size, last: Size) -> Estimated {
    let both = first.together(last);
    let smaller = first.bytes.min(last.bytes);
    match name {
        // Arithmetic operators include a copying cost, because an operand of the wrong type, such
        // as a map, is copied and formatted into the error message.
        operators::ADD if both.nested > 0 => (both.copy_ns().saturating_mul(3), both),
        operators::ADD => (both.copy_ns(), both),
        operators::SUBSTRACT
        | operators::MULTIPLY
        | operators::DIVIDE
        | operators::MODULO
        | operators::LESS
        | operators::LESS_EQUALS
        | operators::GREATER
        | operators::GREATER_EQUALS => (both.copy_ns().saturating_mul(3), Size::default()),
        operators::EQUALS | operators::NOT_EQUALS => {
            let items = first.nested.min(last.nested).saturating_mul(ELEMENT_NS);
            ((smaller / 4).saturating_add(items), Size::default())
        }
        operators::IN => {
            let each = (first.bytes.min(last.element) / 4).saturating_add(60);
            let all = last.items.saturating_mul(each);
            (all.saturating_add(first.bytes.saturating_mul(2)), Size::default())
        }
        "size" => (first.bytes / 4, Size::default()),
        "contains" => (both.bytes.saturating_mul(3), Size::default()),
        "startsWith" | "endsWith" => (smaller / 4, Size::default()),
        "matches" => (both.bytes.saturating_mul(4), Size::default()),
        "int" | "uint" | "double" | "bool" => (first.bytes.saturating_mul(10), Size::default()),
        // `string()` of a number fits in 400 bytes, because the longest float has about 310 digits.
        "string" => (first.bytes.saturating_add(500), first.worst(Size::text(400))),
        "bytes" | "dyn" => (first.copy_ns(), first),
        "timestamp" | "duration" => {
            (first.bytes.saturating_mul(20).saturating_add(TIME_NS), Size::text(64))
        }
        name if name.starts_with("get") => (TIME_NS.saturating_add(both.bytes), Size::default()),
        _ => (0, both),
    }
}

fn event() -> Size {
    Size { bytes: MAX_EVENT as u64, items: 7, nested: 7 + MAX_METRICS as u64, element: 16 }
}

fn metrics() -> Size {
    let items = MAX_METRICS as u64;
    Size { bytes: MAX_EVENT as u64, items, nested: items, element: MAX_METRIC_NAME as u64 }
}

/// Returns the maximum size of a field. Fields of `event` have known limits.
fn field(operand: &Expr, field: &str, whole: Size) -> Size {
    field_or_value(operand, Some(field), whole)
}

fn field_or_value(operand: &Expr, field: Option<&str>, whole: Size) -> Size {
    let is_event =
        |expr: &Expr| matches!(expr, Expr::Ident(name) if name == "event" || name == ".event");
    let is_metrics = match operand {
        Expr::Select(select) => is_event(&select.operand.expr) && select.field == "metrics",
        _ => false,
    };
    match field {
        Some("metrics") if is_event(operand) => metrics(),
        Some(_) if is_event(operand) => Size::text(MAX_MESSAGE),
        _ if is_metrics => Size::text(super::bounds::MAX_METRIC_VALUE),
        // If a field or list element has no known size limit, assume that it is as large as the
        // whole value that contains it.
        _ => Size { items: whole.nested, ..whole },
    }
}

fn literal(expr: &Expr) -> Option<&str> {
    match expr {
        Expr::Literal(LiteralValue::String(text)) => Some(text.inner()),
        _ => None,
    }
}
