use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use async_trait::async_trait;
use navarch_analysis::{Problem, ProblemKind, last_known_problem, problems_with};
use navarch_fleet::{
    Alert, EventKind, FleetState, LogTime,
    limits::{MAX_ALERTS, MAX_ID_BYTES},
};
use navarch_host::Instant;
use navarch_proto::fleet::{
    ProblemRecord, RecordAlert, RecordProblems, proposal::Kind, record_alert::Step,
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::{
    acknowledgments::endings,
    sources::{ProblemSource, of_controllers},
};
use crate::periods::IDLE_PERIOD;

const NAME: &str = "alerts";
/// The shortest interval between log entries that only change the texts of problems.
const REWRITE_INTERVAL: Duration = Duration::from_secs(30);
/// The maximum number of problems in one log entry.
const BATCH: usize = 200;
/// How long it takes to detect problems again after adopt mode.
const DETECTED_WITHIN_MS: u64 = 180_000;

/// The controller that records the problems that only the leader can detect, fires an alert once a
/// problem has lasted, and resolves it when the problem ends. Alerts are stored in the log, so a
/// leader change does not fire them again.
#[derive(Default)]
pub(crate) struct Alerts {
    /// When this leader first saw each current problem, on its own clock and on the fleet's.
    seen: BTreeMap<String, (Instant, LogTime)>,
    rewritten_at: Option<Instant>,
    /// When adopt mode last held up the operation of each subject.
    suspended: BTreeMap<String, LogTime>,
    sources: Vec<Box<dyn ProblemSource>>,
}

impl Alerts {
    pub(crate) fn with_source(mut self, source: Box<dyn ProblemSource>) -> Self {
        self.sources.push(source);
        self
    }

    fn plan(
        &mut self,
        fleet: &FleetState,
        mut detected: Vec<Problem>,
        now: Instant,
        log_now: LogTime,
    ) -> Vec<Kind> {
        detected.extend(self.sources.iter().flat_map(|one| one.problems(fleet, log_now.as_ms())));
        let before = std::mem::take(&mut self.seen);
        let first_seen = |key: &str| before.get(key).copied().unwrap_or((now, log_now));
        let has_lasted = |one: &Problem| now.since(first_seen(&one.key).0) >= one.lasting;
        detected.retain_mut(|one| {
            let (known, seen) = (last_known_problem(fleet, &one.key), first_seen(&one.key));
            let is_confirmed = !one.is_tentative || known.is_some() || has_lasted(one);
            one.since = known.and_then(|known| known.since).or(one.since).or(Some(seen.1));
            // A problem that is only carried over has not been seen to last.
            if one.lasting < Duration::MAX {
                self.seen.insert(one.key.clone(), seen);
            }
            is_confirmed
        });
        let mut keys = BTreeSet::new();
        detected.retain(|one| keys.insert(one.key.clone()));
        detected.sort_by_key(|one| one.kind);
        detected.truncate(MAX_ALERTS);
        let mut steps = self.records(fleet, &detected, now);
        let all = problems_with(fleet, detected, log_now);
        let parts: BTreeSet<_> = all.iter().flat_map(|one| &one.parts).collect();
        let mut due = BTreeSet::new();
        for one in all.iter().filter(|one| !one.is_hidden || parts.contains(&one.key)) {
            if one.parts.is_empty() && one.lasting < Duration::MAX && !one.is_recovering {
                self.seen.insert(one.key.clone(), first_seen(&one.key));
                due.extend(has_lasted(one).then_some(one.key.as_str()));
            }
        }
        self.suspended.retain(|_, at| log_now < at.plus_ms(DETECTED_WITHIN_MS));
        self.suspended.extend(suspended_subjects(fleet, &all).map(|one| (one.clone(), log_now)));
        steps.extend(alerts(fleet, &all, &due, &self.suspended));
        steps.extend(endings(fleet, &all, |subject| self.suspended.contains_key(subject), log_now));
        steps
    }

    /// Returns the entries that make the recorded problems equal to `detected`.
    fn records(&mut self, fleet: &FleetState, detected: &[Problem], now: Instant) -> Vec<Kind> {
        let mut old: BTreeMap<_, _> =
            fleet.problem_records().map(|one| (one.key.as_str(), one)).collect();
        let may_rewrite = self.rewritten_at.is_none_or(|at| now.since(at) >= REWRITE_INTERVAL);
        let mut present = Vec::new();
        for record in detected.iter().map(Problem::to_record) {
            match old.remove(record.key.as_str()) {
                Some(old) if *old == record || !may_rewrite => continue,
                Some(_) => self.rewritten_at = Some(now),
                None => {}
            }
            present.push(record);
        }
        let ended: Vec<_> = old.into_keys().map(str::to_owned).collect();
        let end = |keys: &[String]| RecordProblems { present: Vec::new(), ended: keys.to_vec() };
        let add =
            |some: &[ProblemRecord]| RecordProblems { present: some.to_vec(), ended: Vec::new() };
        let entries = ended.chunks(BATCH).map(end).chain(present.chunks(BATCH).map(add));
        entries.map(Kind::RecordProblems).collect()
    }
}

/// Resolves the alerts whose problem has ended or needs none, and fires those of the listed problems
/// that are `due` or have a part that is.
fn alerts(
    fleet: &FleetState,
    all: &[Problem],
    due: &BTreeSet<&str>,
    suspended: &BTreeMap<String, LogTime>,
) -> Vec<Kind> {
    let (alerting, quiet): (Vec<_>, Vec<_>) = all.iter().partition(|one| one.needs_alert());
    let present: BTreeSet<_> = alerting.iter().map(|one| one.key.as_str()).collect();
    let quiet: BTreeSet<_> = quiet.iter().map(|one| one.key.as_str()).collect();
    let is_undecided = |alert: &Alert| match Problem::is_combined(&alert.key) {
        _ if quiet.contains(&*alert.key) => false,
        true => !suspended.is_empty(),
        false => suspended.contains_key(&*alert.subject),
    };
    let ended = fleet.alerts().filter(|alert| {
        alert.over.is_none() && !present.contains(&*alert.key) && !is_undecided(alert)
    });
    let mut steps: Vec<_> = ended.map(|alert| resolve(alert)).collect();
    let is_new = |key: &String| due.contains(key.as_str()) && fleet.firing_since(key).is_none();
    for one in
        alerting.iter().filter(|one| !one.is_hidden && fleet.firing_since(&one.key).is_none())
    {
        if one.parts.iter().chain([&one.key]).any(is_new) {
            steps.push(fire(one));
        }
    }
    steps
}

/// Returns the nodes whose operations wait for the end of adopt mode. Whether their earlier problems
/// remain shows only once those operations have run again.
fn suspended_subjects<'a>(
    fleet: &FleetState,
    all: &'a [Problem],
) -> impl Iterator<Item = &'a String> {
    let suspended = all.iter().filter(move |one| {
        fleet.adoption().is_some()
            && one.kind == ProblemKind::OperationStopped
            && !Problem::is_combined(&one.key)
    });
    suspended.map(|one| &one.subject)
}

fn fire(problem: &Problem) -> Kind {
    let subject = if problem.subject.len() <= MAX_ID_BYTES { &problem.subject } else { "fleet" };
    Kind::RecordAlert(RecordAlert {
        key: problem.key.clone(),
        step: Step::Firing.into(),
        text: problem.alert_text(),
        subject: subject.to_owned(),
        of_end: false,
        severity: problem.severity().name().to_owned(),
    })
}

fn resolve(alert: &Alert) -> Kind {
    let (key, step) = (alert.key.to_string(), Step::Resolved.into());
    Kind::RecordAlert(RecordAlert { key, step, ..RecordAlert::default() })
}

#[async_trait]
impl Controller for Alerts {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        IDLE_PERIOD
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::NodeLost, EventKind::NodeFound, EventKind::ProblemAcknowledged]
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let (mut report, fleet) = (Report::default(), leader.view().fleet);
        let (now, now_ms) = (leader.store().clock().now(), leader.now_ms());
        let mut detected = leader.store().group_problems(&fleet, LogTime::from_ms(now_ms));
        detected.extend(of_controllers(&fleet, &leader.failed_passes(), now_ms));
        let steps = self.plan(&fleet, detected, now, LogTime::from_ms(now_ms));
        let _ = leader.apply_steps(steps, &mut report).await;
        report
    }
}

#[cfg(test)]
#[path = "alerts_test.rs"]
mod tests;
