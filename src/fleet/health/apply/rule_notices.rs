//! Logs dry-run (shadow) matches and evaluation errors of health rules, each at most once an hour.

use std::sync::Arc;

use navarch_proto::fleet::{RuleRemark as Remark, RuleRemarkKind};

use crate::{
    event::{Context, Event, EventKind, Subject},
    health::rule_notice::{RuleNotice, RuleNoticeKey},
    ids::check_text,
    limits::{MAX_REASON_BYTES, MAX_RULE_NOTICES, RETAIN_RULE_NOTICES_MS},
    node::model::Node,
    outcome::Refusal,
    state::FleetState,
    text::stored,
    wording::wording,
};

pub(super) fn check(notices: &[Remark], level: u32) -> Result<(), Refusal> {
    for notice in notices {
        check_text("rule", &notice.rule).map_err(Refusal::from)?;
        match RuleRemarkKind::try_from(notice.kind) {
            Ok(RuleRemarkKind::Shadowed | RuleRemarkKind::Failed) => {}
            Ok(RuleRemarkKind::Unspecified) | Err(_) => {
                return Err(Refusal::invalid(wording!(
                    level,
                    invalid_rule_notice_kind(notice.kind, &notice.rule)
                )));
            }
        }
    }
    Ok(())
}

/// Logs the health rule errors and dry-run matches that were not logged within the last hour.
pub(super) fn make(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    notices: &[Remark],
) {
    for notice in notices {
        let kind = notice.kind();
        let node_id = Arc::from(node.id.as_str());
        let key = RuleNoticeKey {
            kind,
            rule: state.texts.share(&notice.rule),
            node_id: if is_failure(kind) { Arc::default() } else { Arc::clone(&node_id) },
        };
        if state.has_rule_notice(&key, context.now) {
            continue;
        }
        // Only notices about shadow rule matches need a limit, because they are logged per node.
        // Rule failures are logged once per rule.
        if !is_failure(kind) && state.rule_notices.len() >= MAX_RULE_NOTICES {
            drop_expired(state, context, MAX_RULE_NOTICES);
            if state.rule_notices.len() >= MAX_RULE_NOTICES {
                continue;
            }
        }
        context.emit(event(kind, notice, node));
        let text = stored(&notice.text, MAX_REASON_BYTES);
        state.rule_notices.insert(key, RuleNotice { at: context.now, node_id, text });
    }
}

fn event(kind: RuleRemarkKind, notice: &Remark, node: &Node) -> Event {
    if is_failure(kind) {
        return Event::new(EventKind::HealthRuleFailed, Subject::Rule(&notice.rule))
            .reason(&format!("{} (of node {})", notice.text, node.id));
    }
    Event::new(EventKind::HealthRuleShadowed, Subject::Node(node.id.as_str()))
        .reason(&notice.text)
        .change("rule", "", &notice.rule)
}

fn is_failure(kind: RuleRemarkKind) -> bool {
    kind == RuleRemarkKind::Failed
}

/// Removes expired notices and returns how many were removed.
pub(crate) fn drop_expired(state: &mut FleetState, context: &Context<'_>, limit: usize) -> usize {
    let due: Vec<RuleNoticeKey> = state
        .rule_notices
        .iter()
        .filter(|(_, made)| made.at.plus_ms(RETAIN_RULE_NOTICES_MS) <= context.now)
        .take(limit)
        .map(|(key, _)| key.clone())
        .collect();
    for key in &due {
        state.rule_notices.remove(key);
    }
    due.len()
}
