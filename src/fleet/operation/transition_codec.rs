//! Converts transitions to the records in which the leader proposes them.

use navarch_proto::fleet::{TransitionRecord, transition_record::Kind};

use super::{
    clocks::{Clocks, Countdowns},
    codec::{from_clock, from_drain, to_clock, to_drain},
    model::{Cause, OperationState, Step, StepResult},
    need::Need,
    transition::Transition,
};
use crate::{incident::model::TestResult, rollout::id::RolloutId};

fn of_need(kind: Kind, need: Need, plan: &[Step]) -> TransitionRecord {
    TransitionRecord {
        cause: need.cause.to_string(),
        goal: need.goal.to_string(),
        plan: plan.iter().map(ToString::to_string).collect(),
        conditions: need.descriptions(),
        rollout_id: need.rollout.map_or(0, |id| id.0),
        ..of_text(kind, need.reason)
    }
}

fn of_text(kind: Kind, text: String) -> TransitionRecord {
    TransitionRecord { kind: kind.into(), text, ..TransitionRecord::default() }
}

impl Transition {
    pub(super) fn into_record(self) -> TransitionRecord {
        let plain = |kind| of_text(kind, String::new());
        match self {
            Self::ExpireHold => plain(Kind::ExpireHold),
            Self::DropExpiredNotices => plain(Kind::DropExpiredNotices),
            Self::SkipPreflight(reason) => of_text(Kind::SkipPreflight, reason),
            Self::EndTest(result, text) => {
                TransitionRecord { outcome: result.to_string(), ..of_text(Kind::EndTest, text) }
            }
            Self::Create(need, plan) => of_need(Kind::Create, need, &plan),
            Self::Replan(need, plan) => of_need(Kind::Replan, need, &plan),
            Self::Restate(need) => of_need(Kind::Restate, need, &[]),
            Self::MarkStarted => plain(Kind::MarkStarted),
            Self::Count(Countdowns { drain, dead_work, clocks }) => TransitionRecord {
                drain: drain.map(to_drain),
                dead_work: to_clock(dead_work),
                own_clock: to_clock(clocks.own),
                fault_clock: to_clock(clocks.fault),
                ..plain(Kind::Count)
            },
            Self::Conclude(result, text) => {
                TransitionRecord { outcome: result.to_string(), ..of_text(Kind::Conclude, text) }
            }
            Self::Block(reason) => of_text(Kind::Block, reason),
            Self::Finish(end, text) => {
                TransitionRecord { outcome: end.to_string(), ..of_text(Kind::Finish, text) }
            }
        }
    }

    /// Returns the transition of a record, or `None` if the record has an unknown name.
    pub(crate) fn of_record(record: &TransitionRecord) -> Option<Self> {
        let text = || record.text.clone();
        let plan = || record.plan.iter().map(|name| Step::named(name)).collect::<Option<Vec<_>>>();
        let need = || {
            Some(Need {
                conditions: record.conditions.clone(),
                rollout: (record.rollout_id > 0).then_some(RolloutId(record.rollout_id)),
                ..Need::new(Cause::named(&record.cause)?, Step::named(&record.goal)?, text())
            })
        };
        Some(match record.kind() {
            Kind::Unspecified => return None,
            Kind::ExpireHold => Self::ExpireHold,
            Kind::DropExpiredNotices => Self::DropExpiredNotices,
            Kind::SkipPreflight => Self::SkipPreflight(text()),
            Kind::EndTest => Self::EndTest(TestResult::named(&record.outcome)?, text()),
            Kind::Create => Self::Create(need()?, plan()?),
            Kind::Replan => Self::Replan(need()?, plan()?),
            Kind::Restate => Self::Restate(need()?),
            Kind::MarkStarted => Self::MarkStarted,
            Kind::Count => Self::Count(Countdowns {
                drain: record.drain.map(from_drain),
                dead_work: from_clock(record.dead_work),
                clocks: Clocks {
                    own: from_clock(record.own_clock),
                    fault: from_clock(record.fault_clock),
                },
            }),
            Kind::Conclude => Self::Conclude(StepResult::named(&record.outcome)?, text()),
            Kind::Block => Self::Block(text()),
            Kind::Finish => Self::Finish(OperationState::named(&record.outcome)?, text()),
        })
    }
}
