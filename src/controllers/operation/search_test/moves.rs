//! A node, its machine and the leader, and what each of them can do next. Deciding, committing,
//! polling, running and acknowledging are separate moves, so anything can happen between them.

use std::time::Duration;

use navarch_agent_protocol::{
    idle_wait::Processes,
    permit::{Check, Permit, VALID_FOR},
};
use navarch_analysis::{
    CommandPermit, Decision, command_permit, decide, due_changes, node_problems,
};
use navarch_fleet::{
    AgentTestimony, Cause, ENVELOPE_FORMAT, FleetState, HOUR_MS, LogTime, Node, Observed,
    Occupancy, RepairScope, SchedulingState, Step, Testimony,
};
use navarch_proto::{
    api::{CommandResult, GpuProcesses, HealthStatus, JobRecord},
    fleet::{
        AcknowledgeCommand, AdvanceOperation, ClearLost, CordonNode, CreateOperation, DeclareLost,
        Envelope, NarrowScope, PausePool, Proposal, RecordSchedulerNodes, RecordVerdict,
        SchedulerNodeRecord, UncordonNode, Witness, advance_operation::Change, proposal::Kind,
    },
};
use prost::Message as _;

use super::Instance;
use crate::{
    operation::{drain::drains::conclude, planner::advance},
    testing::fixture::{NODE, check, xid},
};

/// A time that outlasts a permit and a witness's answer.
const MOMENT_MS: u64 = 11_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    /// The leader makes its next proposal.
    Decide,
    Commit,
    /// The proposal is applied, but its response is lost, so it may be applied again.
    CommitAndRepeat,
    /// The agent reports its processes and its health check, and a webhook its jobs.
    Report,
    Poll,
    /// The agent looks at the GPUs, and reboots or returns the command.
    Run,
    Acknowledge,
    WaitAMoment,
    WaitAnHour,
    /// Each of these starts something, or ends it.
    Job,
    Fault,
    Pause,
    Cordon,
    Loss,
    /// An operator requests a reboot.
    Request,
}

pub(super) const INNER: [Move; 9] = [
    Move::Decide,
    Move::Commit,
    Move::CommitAndRepeat,
    Move::Report,
    Move::Poll,
    Move::Run,
    Move::Acknowledge,
    Move::WaitAMoment,
    Move::WaitAnHour,
];
pub(super) const OUTSIDE: [Move; 6] =
    [Move::Job, Move::Fault, Move::Pause, Move::Cordon, Move::Loss, Move::Request];

/// What the agent is doing with a command.
#[derive(Clone, Debug)]
pub(super) enum Agent {
    Idle,
    /// It has polled at `at`, when the manual did or did not allow the end of a job.
    Polled {
        command: String,
        permit: Option<Permit>,
        at: u64,
        was_allowed: bool,
        /// Whether the job outside the reset had had its time.
        had_waited: bool,
    },
    Done {
        command: String,
        has_rebooted: bool,
    },
}

#[derive(Clone)]
pub(super) struct State {
    pub(super) fleet: FleetState,
    pub(super) instance: Instance,
    index: u64,
    pub(super) now: u64,
    pub(super) has_job: bool,
    /// Whether the machine also has a job without a GPU.
    pub(super) has_bystander: bool,
    /// Whether the agent's last program was a reset, which never helps.
    pub(super) has_reset: bool,
    pub(super) is_faulty: bool,
    pub(super) agent: Agent,
    /// The last report of whether there is a job, with its time.
    pub(super) report: Option<(bool, u64)>,
    pub(super) proposal: Option<Kind>,
    /// The time that the job has had for the fault and for the operator's request, and the time that
    /// the job without a GPU has been in the way of the fault's repair.
    pub(super) counted: [u64; 3],
    /// Whether the leader saw a job when it last decided to start a step.
    pub(super) saw_job: bool,
    /// Whether a job that the leader has seen was ended, and has no record yet.
    pub(super) owes_record: bool,
}

impl State {
    /// Returns a machine with a job and a fault that has not been reported yet.
    pub(super) fn new(fleet: FleetState, instance: Instance) -> Self {
        Self {
            now: fleet.log_time_ms(),
            fleet,
            instance,
            index: 1_000,
            has_job: true,
            has_bystander: instance.is_shared,
            has_reset: false,
            is_faulty: true,
            agent: Agent::Idle,
            report: None,
            proposal: None,
            counted: [0; 3],
            saw_job: false,
            owes_record: false,
        }
    }

    pub(super) fn node(&self) -> &Node {
        self.fleet.node(NODE).unwrap()
    }

    pub(super) fn time(&self) -> LogTime {
        LogTime::from_ms(self.now)
    }

    /// Returns whether the fault is gone, or its repair is stopped or listed as a problem.
    pub(super) fn is_settled(&self) -> bool {
        let node = self.node();
        !self.is_faulty
            || self.fleet.is_paused("a")
            || node.operator_hold().is_some()
            || node.is_lost()
            || node.conditions().iter().any(|one| one.overridden_at.is_some())
            || !node_problems(&self.fleet, node, self.time()).is_empty()
    }

    /// Returns the state after a move, or `None` if the move is not possible.
    pub(super) fn after(&self, step: Move) -> Result<Option<Self>, &'static str> {
        let mut next = self.clone();
        let is_possible = match step {
            Move::Decide => {
                next.proposal = self.decision();
                if matches!(next.proposal, Some(Kind::AdvanceOperation(_))) {
                    next.saw_job = !self.observed().occupancy.jobs().is_empty();
                }
                next.proposal.is_some()
            }
            Move::Commit | Move::CommitAndRepeat => {
                let Some(kind) = next.proposal.take() else { return Ok(None) };
                next.proposal = (step == Move::CommitAndRepeat).then(|| kind.clone());
                next.apply(kind)?;
                true
            }
            Move::Report => next.send_report()?,
            Move::Poll => next.poll(),
            Move::Run => next.run()?,
            Move::Acknowledge => next.acknowledge()?,
            Move::WaitAMoment => next.wait(MOMENT_MS)?,
            Move::WaitAnHour => matches!(self.agent, Agent::Idle) && next.wait(HOUR_MS)?,
            _ if self.instance.events == 0 => false,
            _ => next.happen(step).map(|()| true)?,
        };
        Ok(is_possible.then_some(next))
    }

    fn apply(&mut self, kind: Kind) -> Result<(), &'static str> {
        self.index += 1;
        let (format, log_time_ms, proposal) =
            (ENVELOPE_FORMAT, self.now, Some(Proposal { kind: Some(kind) }));
        let envelope = Envelope {
            format,
            log_time_ms,
            proposal,
            actor: "operator".into(),
            ..Default::default()
        };
        let request = self.node().operation().map(|one| one.id);
        for event in self.fleet.apply(self.index, &envelope.encode_to_vec()).unwrap().events {
            let has = |value: &str| event.changes.iter().any(|one| one.after == value);
            let has_rebooted = matches!(self.agent, Agent::Done { has_rebooted: true, .. });
            if event.kind == "operation-step-finished"
                && has("reboot")
                && has("succeeded")
                && !has_rebooted
            {
                return Err("a reboot was recorded that has not happened");
            }
            if event.kind == "job-ended" && !has_rebooted {
                return Err("a job was recorded as ended before the reboot");
            }
            self.owes_record &= event.kind != "job-ended";
        }
        let node = self.node();
        if node.faults().next().is_some() && node.scheduling_state == SchedulingState::Active {
            return Err("a faulty node is in service");
        }
        let (is_in_service, operation) =
            (node.scheduling_state == SchedulingState::Active, node.operation().map(|one| one.id));
        self.counted[0] *= u64::from(!is_in_service);
        self.counted[2] *= u64::from(!is_in_service);
        self.counted[1] *= u64::from(operation == request);
        Ok(())
    }

    pub(super) fn observed(&self) -> Observed {
        self.observed_within(&self.fleet.scope(self.node()))
    }

    fn observed_within(&self, scope: &RepairScope) -> Observed {
        let at = |at| LogTime::from_ms(at);
        let report =
            self.report.map(|(in_use, ms)| (GpuProcesses { in_use, ..Default::default() }, at(ms)));
        let agent =
            AgentTestimony { report, is_silent: self.node().is_lost(), ..Default::default() };
        let has_system = self.instance.has_webhook || self.instance.is_shared;
        let is_in_the_way = self.has_bystander && *scope == RepairScope::Node;
        let system = has_system.then(|| {
            match self.report.map(|(in_use, ms)| (in_use || is_in_the_way, ms)) {
                Some((true, ms)) => {
                    Testimony::new(Occupancy::Busy(vec![JobRecord::default()]), at(ms))
                }
                Some((false, ms)) => Testimony::new(Occupancy::Free, at(ms)),
                None => Testimony::new(Occupancy::Unknown(String::new()), self.time()),
            }
        });
        self.fleet.observe(self.node(), system, &agent, self.time())
    }

    /// Returns the leader's next proposal: a plan, the state of the drain, or the start of a step.
    fn decision(&self) -> Option<Kind> {
        let (fleet, node, now, seen) = (&self.fleet, self.node(), self.time(), self.observed());
        let due = due_changes(fleet, [NODE], now).pop();
        let whole = self.observed_within(&RepairScope::Node);
        if let Some(kind) =
            due.or_else(|| self.record()).or_else(|| conclude(fleet, node, &whole, "free"))
        {
            return Some(kind);
        }
        let Decision::Act { step, clearance } = decide(&mut fleet.gate(now), node, Some(&seen))
        else {
            return None;
        };
        let operation = node.operation()?;
        let witness = clearance.as_ref().map_or(Witness::Unspecified, |one| one.witness());
        let change = match operation.started_at {
            Some(_) if witness == Witness::Idle && !self.has_bystander => return None,
            Some(_) => Change::Skip,
            // The search has no provider.
            None if step > Step::Reboot => return None,
            None => Change::Start,
        };
        Some(Kind::AdvanceOperation(AdvanceOperation {
            witness: witness.into(),
            observed_ms: seen.at.as_ms(),
            jobs: clearance.map(|one| one.jobs().to_vec()).unwrap_or_default(),
            node_revision: node.revision.0,
            ..advance(operation, change, "")
        }))
    }

    /// Returns the scheduler's record of the job without a GPU, if that has changed.
    fn record(&self) -> Option<Kind> {
        let node = self.node();
        let scope = self.has_bystander.then(|| self.fleet.scope(node).to_record());
        let recorded = node.scheduler.as_ref().map(|status| status.spares_jobs_outside);
        let mut record = SchedulerNodeRecord { node_id: NODE.to_owned(), ..Default::default() };
        record.set_spares_jobs_outside(scope.unwrap_or(NarrowScope::Unspecified));
        (record.spares_jobs_outside() != recorded.unwrap_or_default()).then(|| {
            Kind::RecordSchedulerNodes(RecordSchedulerNodes {
                nodes: vec![record],
                joined: Vec::new(),
            })
        })
    }

    fn send_report(&mut self) -> Result<bool, &'static str> {
        if self.node().is_lost() || matches!(self.agent, Agent::Done { has_rebooted: true, .. }) {
            return Ok(false);
        }
        self.report = Some((self.has_job, self.now));
        self.apply(Kind::RecordVerdict(RecordVerdict {
            node_id: NODE.to_owned(),
            node_incarnation: self.node().incarnation,
            policy_revision: self.fleet.policy_revision(),
            checks: HealthStatus::Healthy.into(),
            observations: self
                .is_faulty
                .then(|| {
                    if self.instance.is_shared {
                        xid(64, "reset-gpu", "")
                    } else {
                        check(HealthStatus::Unhealthy)
                    }
                })
                .into_iter()
                .collect(),
            ..Default::default()
        }))?;
        Ok(true)
    }

    fn poll(&mut self) -> bool {
        let command = self.fleet.commands_for_agent(NODE).next().cloned();
        let can_poll = matches!(self.agent, Agent::Idle) && !self.node().is_lost();
        let Some(command) = command.filter(|_| can_poll) else { return false };
        let permit = match command_permit(&self.fleet, &command, self.time()) {
            Some(CommandPermit::EndsWork) => Some(Permit::EndsWork),
            Some(CommandPermit::IfIdle { may_be_blind, .. }) => {
                Some(Permit::IfIdle { may_be_blind })
            }
            Some(CommandPermit::Refused(_)) | None => None,
        };
        let (command, at, was_allowed) = (command.id.to_string(), self.now, self.may_end_job());
        let had_waited = self.bystander_has_waited();
        self.agent = Agent::Polled { command, permit, at, was_allowed, had_waited };
        true
    }

    fn run(&mut self) -> Result<bool, &'static str> {
        let Agent::Polled { command, permit, at, was_allowed, had_waited } = self.agent.clone()
        else {
            return Ok(false);
        };
        let age = Duration::from_millis(self.now - at);
        let measured = if self.instance.permits_expire { age } else { Duration::ZERO };
        let check = permit.map(|one| one.check(measured, Processes::Listed(self.has_job.into())));
        self.agent = match check {
            Some(Check::Expired) => Agent::Idle,
            Some(Check::Return(_)) | None => Agent::Done { command, has_rebooted: false },
            Some(Check::Run(_)) => {
                if self.has_job && !self.may_end_job() && !(was_allowed && age <= VALID_FOR) {
                    return Err("a job was ended without permission");
                }
                let step = self.fleet.command(&command).and_then(|one| one.repair());
                if step == Some(navarch_fleet::RepairAction::ResetGpu) {
                    (self.has_reset, self.agent) =
                        (true, Agent::Done { command, has_rebooted: false });
                    return Ok(true);
                }
                if std::mem::take(&mut self.has_bystander)
                    && !self.bystander_has_waited()
                    && !(had_waited && age <= VALID_FOR)
                {
                    return Err("a job outside the reset did not get its time before the reboot");
                }
                self.owes_record |= self.has_job
                    && self.saw_job
                    && self.fleet.command(&command).is_some_and(|one| one.state.is_open());
                (self.has_job, self.is_faulty) = (false, false);
                Agent::Done { command, has_rebooted: true }
            }
        };
        Ok(true)
    }

    fn acknowledge(&mut self) -> Result<bool, &'static str> {
        let Agent::Done { command, has_rebooted } = self.agent.clone() else { return Ok(false) };
        let is_open = self.fleet.command(&command).is_some_and(|one| one.state.is_open());
        let result = if has_rebooted { CommandResult::Succeeded } else { CommandResult::Failed };
        let could_not_run = !has_rebooted && !std::mem::take(&mut self.has_reset);
        self.apply(Kind::AcknowledgeCommand(AcknowledgeCommand {
            node_id: NODE.to_owned(),
            command_id: command,
            result: result.into(),
            could_not_run,
            ..Default::default()
        }))?;
        self.agent = Agent::Idle;
        match std::mem::take(&mut self.owes_record) && is_open {
            true => Err("an ended job has no record"),
            false => Ok(true),
        }
    }

    /// Returns whether the time for the fault and for the request is running, by `docs/jobs.md`.
    fn running_clocks(&self) -> [bool; 3] {
        let (node, is_paused) = (self.node(), self.fleet.is_paused("a"));
        let draining = node.operation().filter(|one| one.drain.is_some() && !is_paused);
        let for_fault =
            draining.filter(|_| node.faults().next().is_some() && node.operator_hold().is_none());
        [
            for_fault.is_some(),
            draining.is_some_and(|one| one.cause == Cause::Operator),
            for_fault.is_some_and(|one| one.goal != Step::ResetGpu),
        ]
    }

    fn may_end_job(&self) -> bool {
        self.running_clocks().into_iter().zip(self.counted).any(|(runs, ms)| runs && ms >= HOUR_MS)
    }

    fn bystander_has_waited(&self) -> bool {
        self.has_bystander && self.counted[1].max(self.counted[2]) >= HOUR_MS
    }

    /// Lets time pass. The leader has recorded what it knows by then, as it does within a second.
    fn wait(&mut self, ms: u64) -> Result<bool, &'static str> {
        let decision = self.decision();
        if self.proposal.is_some()
            || decision.is_some_and(|one| !matches!(one, Kind::AdvanceOperation(_)))
        {
            return Ok(false);
        }
        let is_drained =
            matches!(self.node().scheduling_state, SchedulingState::Draining(one) if one.drained);
        if is_drained && !self.observed().occupancy.jobs().is_empty() {
            return Err("a node with a reported job is drained");
        }
        let running = self.running_clocks();
        for (counted, runs) in self.counted.iter_mut().zip(running) {
            *counted += u64::from(runs) * ms;
        }
        self.now += ms;
        Ok(true)
    }

    fn happen(&mut self, event: Move) -> Result<(), &'static str> {
        self.instance.events -= 1;
        let (node, node_id) = (self.node(), NODE.to_owned());
        let kind = match event {
            Move::Job | Move::Fault => {
                self.has_job ^= event == Move::Job;
                self.is_faulty ^= event == Move::Fault;
                return Ok(());
            }
            Move::Pause => {
                let paused = !self.fleet.is_paused("a");
                Kind::PausePool(PausePool { pool: "a".to_owned(), paused, ..Default::default() })
            }
            Move::Cordon if node.operator_hold().is_some() => Kind::UncordonNode(UncordonNode {
                node_id,
                keep_verdict: true,
                ..Default::default()
            }),
            Move::Cordon => Kind::CordonNode(CordonNode { node_id, ..Default::default() }),
            Move::Loss if node.is_lost() => {
                Kind::ClearLost(ClearLost { node_id, seen_ms: self.now })
            }
            Move::Loss => Kind::DeclareLost(DeclareLost {
                node_id,
                node_revision: node.revision.0,
                ..Default::default()
            }),
            _ => {
                let (cause, action) = ("operator".to_owned(), "reboot".to_owned());
                Kind::CreateOperation(CreateOperation {
                    node_id,
                    cause,
                    action,
                    ..Default::default()
                })
            }
        };
        self.apply(kind)
    }
}
