use cel::{Env, IdedExpr};
use navarch_config::Report;

use super::{
    file::RuleText, ordering, patterns::Patterns, position, references, verdict::one_line,
};

/// Maximum number of errors reported per condition. After a syntax error, the parser reports
/// spurious follow-up errors.
const MAX_REPORTED_ERRORS: usize = 3;

/// Returns the CEL environment for rules: the standard library, without optional values.
pub(super) fn environment() -> Env {
    let mut environment = Env::stdlib().with_optional_support(false);
    ordering::declare(&mut environment);
    environment
}

/// Compiles and validates a rule's condition. Errors are added to `report` with the rule's name and
/// the position in the file.
pub(super) fn compile(
    environment: &Env,
    report: &Report,
    rule: &RuleText,
    patterns: &mut Patterns,
) -> Option<IdedExpr> {
    let refuse = |point: (usize, usize), message: &str| {
        let span = position::in_file(report, &rule.span, &rule.condition, point);
        let message = format!("rule `{}`: {}", rule.name, one_line(message));
        report.problem(&format!("{}.condition", rule.path), span, message);
    };
    let program = match environment.compile(&rule.condition) {
        Ok(program) => program,
        Err(errors) => {
            for error in errors.errors.iter().take(MAX_REPORTED_ERRORS) {
                let (line, column) = error.pos;
                let one_based = |number| usize::try_from(number).unwrap_or(1);
                refuse((one_based(line), one_based(column)), &error.msg);
            }
            return None;
        }
    };
    let refusals = references::check(program.expression(), patterns);
    for (id, message) in refusals.iter().take(MAX_REPORTED_ERRORS) {
        let offset = program.source_info().offset_for(*id);
        let offset = offset.and_then(|(start, _)| usize::try_from(start).ok());
        refuse(position::of_character(&rule.condition, offset.unwrap_or(0)), message);
    }
    refusals.is_empty().then(|| program.expression().clone())
}
