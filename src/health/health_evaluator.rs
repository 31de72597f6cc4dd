use std::sync::Arc;

use navarch_fleet::{FleetState, LogTime, Node};
use navarch_host::Mutex;
use navarch_proto::{api::ReportHealthRequest, fleet::RecordVerdict};

use super::{
    Policy, PolicyError, ReportContext, ReportError, Verdict, observations::Observations,
    report_evaluation::ReportEvaluation,
};

/// How long a report is evaluated before yielding to other tasks, in microseconds. Elapsed time is
/// estimated from the policy's worst-case cost per event.
const YIELD_AFTER_US: u64 = 1_000;

/// Evaluates health reports with the fleet's policy, which it compiles once per revision.
#[derive(Default)]
pub struct HealthEvaluator {
    compiled: Mutex<Option<Compiled>>,
}

/// The result of compiling the fleet's policy with this binary.
#[derive(Clone)]
struct Compiled {
    policy: Arc<Policy>,
    /// The compile error, if `policy` is a fallback for a fleet policy that does not compile.
    problem: Option<Arc<str>>,
}

impl HealthEvaluator {
    /// Evaluates a report received at `now`, taking the node's event history into account. The
    /// verdict records which policy and history revisions were used. If the policy does not compile
    /// on this replica, the built-in rules decide its events.
    ///
    /// # Errors
    ///
    /// Returns [`ReportError`] if the report exceeds a size limit. No part of it is evaluated.
    pub async fn evaluate(
        &self,
        fleet: &FleetState,
        report: &ReportHealthRequest,
        now: LogTime,
        request_id: &str,
    ) -> Result<Verdict, ReportError> {
        Ok(self.observe(fleet, report, now, request_id).await?.0)
    }

    /// Like [`Self::evaluate`], but also returns the proposal that records the verdict for `node`.
    /// Unlike [`Verdict::proposal`], it lists every finding of the report and
    /// withdraws the cloud notices that the report no longer lists.
    ///
    /// # Errors
    ///
    /// Returns [`ReportError`] if the report exceeds a size limit. No part of it is evaluated.
    pub async fn evaluate_with_proposal(
        &self,
        fleet: &FleetState,
        node: &Node,
        report: &ReportHealthRequest,
        now: LogTime,
        request_id: &str,
    ) -> Result<(Verdict, RecordVerdict), ReportError> {
        let (verdict, events) = self.observe(fleet, report, now, request_id).await?;
        let mut proposal = verdict.clone().proposal(fleet, node, request_id.to_owned());
        proposal.lists_notices = report.notices.is_some() && !events.has_dropped_notice;
        proposal.observations =
            Observations::of_checks(&report.results, fleet.tracks_parts()).into_vec();
        proposal.exchanged_cards = crate::cards::exchanged(node, &report.results);
        proposal.observations.extend(events.holding_for_heat(fleet.tracks_parts()));
        if !report.results.is_empty() {
            proposal.machine_facts = node.changed_machine_facts(&report.machine_facts);
            proposal.coverage = node.changed_coverage(&report.coverage);
        }
        Ok((verdict, proposal))
    }

    /// Evaluates a health report. Also returns the individual findings for
    /// its events and cloud notices.
    async fn observe(
        &self,
        fleet: &FleetState,
        report: &ReportHealthRequest,
        now: LogTime,
        request_id: &str,
    ) -> Result<(Verdict, Observations), ReportError> {
        let history = fleet.history(&report.node_id).map(|history| &**history);
        let past = ReportContext { history, now: now.max(fleet.log_time()), request_id };
        let policy = self.compiled(fleet).policy;
        let mut report_evaluation = ReportEvaluation::begin(&policy.rules, report, past)?;
        report_evaluation.observe()?;
        let (max_cost_us, mut spent_us) = (policy.max_cost_us(), 0);
        while report_evaluation.step() {
            spent_us += max_cost_us;
            if spent_us >= YIELD_AFTER_US {
                spent_us = 0;
                tokio::task::yield_now().await;
            }
        }
        let observations = report_evaluation.take_observations();
        Ok((report_evaluation.verdict(), observations))
    }

    /// Returns the compile error if this binary rejects the fleet's policy, which can happen when a
    /// different version accepted it.
    pub fn problem(&self, fleet: &FleetState) -> Option<Arc<str>> {
        self.compiled(fleet).problem
    }

    fn compiled(&self, fleet: &FleetState) -> Compiled {
        let revision = fleet.policy_revision();
        let mut compiled = self.compiled.lock();
        if let Some(known) = compiled.as_ref().filter(|one| one.policy.revision() == revision) {
            return known.clone();
        }
        match Policy::compile(fleet.policy_yaml(), revision) {
            Ok(policy) => {
                let policy = Arc::new(policy);
                compiled.insert(Compiled { policy, problem: None }).clone()
            }
            Err(error) => {
                tracing::error!(
                    revision,
                    %error,
                    "the fleet's health policy does not compile on this replica; the built-in \
                     rules apply until a new policy is set with `navarch apply`"
                );
                let fallback = Compiled {
                    policy: Arc::new(Policy::unusable(revision)),
                    problem: Some(error.to_string().into()),
                };
                match error {
                    // Cache the failure, because an invalid policy never compiles and recompiling
                    // for every report would block other reports.
                    PolicyError::Invalid(_) => compiled.insert(fallback).clone(),
                    // Do not cache a failure of the compiler thread, because starting it may
                    // succeed for the next report.
                    PolicyError::Compiler(_) => fallback,
                }
            }
        }
    }
}

#[cfg(test)]
#[path = "health_evaluator_test.rs"]
mod tests;
