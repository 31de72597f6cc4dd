//! A test fleet with the controllers that take part in operations. Tests simulate the agents, the
//! cloud and the workload system.

use std::{collections::BTreeSet, sync::Arc};

use navarch_analysis::operation_info;
use navarch_fleet::{
    InstanceState, LogTime, NodeCommand, Occupancy, Operation, REPAIR_LABEL, SchedulingState,
    Testimony,
};
use navarch_health::HealthEvaluator;
use navarch_proto::{
    api::{
        CommandResult, DecidingEvent, GpuInfo, GpuProcesses, HealthCheckResult, HealthStatus,
        JobRecord, NodeMetadata, NodeStatus, OperationInfo, RegisterNodeRequest,
        ReportHealthRequest,
    },
    fleet::{
        AcknowledgeCommand, ApplyFleetSpec, CordonNode, DeclareLost, FinishDrain, FleetSpec,
        MarkDelivered, Observation, PoolSpec, RecordPurchase, RecordVerdict, RegisterNode,
        ScalePool, UncordonNode, proposal::Kind,
    },
    timestamp::from_unix_ms,
};
use navarch_store::leader::Controller;

use super::{TestFleet, pool, spec, webhook};
use crate::{
    alert::alerts::Alerts,
    breaker::{breaker_controller::Breaker, missing_instances::MissingInstances},
    operation::{controller::Operations, host_repairs::HostRepairs, restarter::Restarter},
    pool::scale_down::ScaleDown,
    retention::Retention,
    rollout::rollouts::Rollouts,
    scheduler::schedulers::Schedulers,
};

pub(crate) const NODE: &str = "m-i1";
pub(crate) const HOUR: u64 = 3_600;

pub(crate) struct Fixture {
    pub(crate) world: TestFleet,
    pub(crate) controllers: Vec<Box<dyn Controller>>,
    /// The poll results that the controllers share. Tests add the controller that polls.
    pub(crate) schedulers: Schedulers,
    /// The GPU utilization that every node reports.
    pub(crate) utilization: f64,
    pub(crate) silent: BTreeSet<String>,
}

pub(crate) fn xid(code: u32, action: &str, gpu: &str) -> Observation {
    let (action, gpu_uuid) = (action.to_owned(), gpu.to_owned());
    Observation {
        rule: "fatal-xid".to_owned(),
        message: format!("XID {code}"),
        status: HealthStatus::Unhealthy.into(),
        event: Some(DecidingEvent { code, action, gpu_uuid, gpu_index: -1, ..Default::default() }),
        ..Observation::default()
    }
}

pub(crate) fn check(status: HealthStatus) -> Observation {
    let (rule, message) = ("nvml".to_owned(), "GPU 0 does not respond".to_owned());
    Observation { rule, message, status: status.into(), ..Observation::default() }
}

impl Fixture {
    /// Creates five nodes in a pool with room for five more.
    pub(crate) async fn new() -> Self {
        Self::with(|_| {}).await
    }

    pub(crate) async fn with(change: impl FnOnce(&mut PoolSpec)) -> Self {
        let mut pool = pool("a", 1, 10);
        change(&mut pool);
        let mut spec = spec(vec![pool]);
        spec.settings.as_mut().unwrap().enabled_health_checks = vec!["nvml".to_owned()];
        let world = TestFleet::with_spec(spec);
        let schedulers = world.schedulers();
        let (providers, liveness) =
            (|| Arc::clone(&world.providers), || Arc::clone(&world.liveness));
        let controllers: Vec<Box<dyn Controller>> = vec![
            Box::new(Breaker::new(liveness(), MissingInstances::default())),
            Box::new(ScaleDown::new(liveness(), Default::default())),
            Box::new(Rollouts(liveness())),
            Box::new(Operations {
                providers: providers(),
                liveness: liveness(),
                missing_instances: MissingInstances::default(),
                schedulers: schedulers.clone(),
            }),
            Box::new(Restarter::new(providers(), schedulers.clone())),
            Box::new(HostRepairs::new(providers(), schedulers.clone())),
            Box::new(Retention),
            Box::new(Alerts::default()),
        ];
        let mut fixture =
            Self { world, controllers, schedulers, utilization: 50.0, silent: BTreeSet::new() };
        fixture.scale(5);
        for number in 1..=5 {
            fixture.world.launched(&format!("i{number}"), "a");
            fixture.register(&format!("m-i{number}"), "boot-1");
        }
        fixture.run(600).await;
        fixture
    }

    /// Lets `seconds` pass, and then runs the controllers until they have nothing left to do.
    pub(crate) async fn run(&mut self, seconds: u64) {
        self.world.advance(seconds).await;
        for node in self.world.fleet().nodes().filter(|one| !self.silent.contains(one.id.as_str()))
        {
            self.world.heartbeat(node.id.as_str(), self.utilization);
        }
        for _ in 0..20 {
            let before = self.world.fleet().last_event_index();
            self.answer_as_webhook();
            self.controllers.iter_mut().for_each(|one| drop(self.world.reconcile(&mut **one)));
            if self.world.fleet().last_event_index() == before {
                return;
            }
        }
        panic!("the controllers did not converge: {:?}", self.world.events(""));
    }

    /// Reports each draining node as busy until the test finishes its drain.
    fn answer_as_webhook(&self) {
        let now = LogTime::from_ms(self.world.now_ms());
        for node in self.world.fleet().inactive_nodes() {
            let SchedulingState::Draining(drain) = node.scheduling_state else { continue };
            let job = JobRecord { id: "a job".to_owned(), ..JobRecord::default() };
            let is_free = drain.drained || !self.world.fleet().has_system_witness(node);
            let occupancy = if is_free { Occupancy::Free } else { Occupancy::Busy(vec![job]) };
            let answer = Testimony::new(occupancy, now);
            self.world.liveness.witnesses().record_webhook(node.number, answer);
        }
    }

    pub(crate) fn register(&self, node: &str, boot_id: &str) {
        self.register_in("a", node, boot_id);
    }

    /// Registers a node with a `pool` label, which is left out if it is empty.
    pub(crate) fn register_in(&self, pool: &str, node: &str, boot_id: &str) {
        self.register_with(&[("pool", pool)], node, boot_id);
    }

    pub(crate) fn register_with(&self, labels: &[(&str, &str)], node: &str, boot_id: &str) {
        let gpu =
            |index| GpuInfo { index, uuid: format!("{node}-gpu{index}"), ..Default::default() };
        let labels = labels.iter().copied().chain([(REPAIR_LABEL, "reset-gpu,reboot")]);
        let labels = labels.filter(|(_, value)| !value.is_empty());
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let request = Some(RegisterNodeRequest {
            node_id: node.to_owned(),
            provider: "cloud".to_owned(),
            gpus: vec![gpu(0), gpu(1)],
            metadata: Some(NodeMetadata {
                labels,
                boot_id: boot_id.to_owned(),
                ..Default::default()
            }),
            ..RegisterNodeRequest::default()
        });
        self.world.accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    }

    pub(crate) fn configure(&self, change: impl FnOnce(&mut FleetSpec)) {
        let mut spec = FleetSpec::clone(self.world.fleet().spec().unwrap());
        change(&mut spec);
        self.world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec {
            spec: Some(spec),
            ..Default::default()
        }));
    }

    pub(crate) fn use_webhook(&self) {
        self.configure(|spec| spec.pools[0].notifier = Some(webhook()));
    }

    pub(crate) fn scale(&self, target: u32) {
        self.world.accept(Kind::ScalePool(ScalePool {
            pool: "a".to_owned(),
            target,
            ..Default::default()
        }));
    }

    /// Sends a health report with check results and the full list of current cloud notices.
    pub(crate) async fn report(&mut self, node: &str, observations: Vec<Observation>) {
        self.send(
            node,
            RecordVerdict {
                checks: HealthStatus::Healthy.into(),
                lists_notices: true,
                observations,
                ..Default::default()
            },
        )
        .await;
    }

    /// Sends check results as an agent does, so that the leader evaluates them.
    pub(crate) async fn report_results(&mut self, node: &str, results: Vec<HealthCheckResult>) {
        let report =
            ReportHealthRequest { node_id: node.to_owned(), results, ..Default::default() };
        let (fleet, now) = (self.world.fleet(), LogTime::from_ms(self.world.now_ms()));
        let evaluator = HealthEvaluator::default();
        let evaluated =
            evaluator.evaluate_with_proposal(&fleet, fleet.node(node).unwrap(), &report, now, "");
        let (_, verdict) = evaluated.await.unwrap();
        self.send(node, verdict).await;
    }

    /// Sends a report with one event and no check results.
    pub(crate) async fn event(&mut self, node: &str, event: Observation) {
        let (rule, reason, status) = (event.rule, event.message, event.status);
        self.send(
            node,
            RecordVerdict {
                verdict: status,
                events: status,
                rule,
                reason,
                deciding_event: event.event,
                ..Default::default()
            },
        )
        .await;
    }

    pub(crate) async fn send(&mut self, node: &str, verdict: RecordVerdict) {
        self.world.accept(Kind::RecordVerdict(RecordVerdict {
            node_id: node.to_owned(),
            node_incarnation: self.world.node(node).incarnation,
            policy_revision: self.world.fleet().policy_revision(),
            ..verdict
        }));
        self.run(1).await;
    }

    /// Reports a fault of the node's first GPU, as an operator does.
    pub(crate) async fn report_fault(&mut self, node: &str, repair: &str, needs_proof: bool) {
        self.world.accept(Kind::ReportFault(navarch_proto::fleet::ReportFault {
            node_id: node.to_owned(),
            message: "it computes wrong values".to_owned(),
            gpu: self.world.node(node).inventory().gpus.first().cloned(),
            repair: repair.to_owned(),
            needs_proof,
        }));
        self.run(1).await;
    }

    /// Returns the newest incident of a node.
    pub(crate) fn last_incident(&self, node: &str) -> navarch_proto::api::Incident {
        let fleet = self.world.fleet();
        let newest =
            fleet.incidents().of_node(node).into_iter().max_by_key(|one| one.classified_ms);
        fleet.incident_of(newest.unwrap(), LogTime::from_ms(self.world.now_ms())).unwrap()
    }

    /// Sends a heartbeat that says whether the node's GPUs have a process.
    pub(crate) async fn report_processes(&mut self, node: &str, in_use: bool) {
        let (number, now) = (self.world.number(node), LogTime::from_ms(self.world.now_ms()));
        let processes = GpuProcesses { in_use, ..Default::default() };
        self.world.liveness.witnesses().record_processes(number, processes, now);
        self.run(1).await;
    }

    /// Returns a cloud's notice that the machine will be interrupted in `seconds`.
    pub(crate) fn notice(&self, seconds: u64) -> Observation {
        let mut notice = xid(0, "replace", "");
        notice.event.as_mut().unwrap().leaves_at =
            Some(from_unix_ms(self.world.now_ms() + seconds * 1_000));
        Observation {
            rule: "cloud-notice".to_owned(),
            message: "the cloud will interrupt the machine".to_owned(),
            ..notice
        }
    }

    pub(crate) async fn lose(&mut self, node: &str) {
        self.silent.insert(node.to_owned());
        let (node_id, node_revision) = (node.to_owned(), self.world.node(node).revision.0);
        let logged = self.world.fleet().last_seen(self.world.number(node));
        self.world.accept(Kind::DeclareLost(DeclareLost {
            node_id,
            last_seen_ms: logged.map_or(0, |seen| seen.at.as_ms()),
            node_revision,
            ..Default::default()
        }));
        self.run(1).await;
    }

    pub(crate) async fn find(&mut self, node: &str) {
        self.silent.remove(node);
        let (node_id, seen_ms) = (node.to_owned(), self.world.now_ms());
        self.world.accept(Kind::ClearLost(navarch_proto::fleet::ClearLost { node_id, seen_ms }));
        self.run(1).await;
    }

    pub(crate) fn cordon(&self, node: &str, until_ms: u64) {
        let (node_id, reason) = (node.to_owned(), "driver upgrade".to_owned());
        self.world.accept(Kind::CordonNode(CordonNode {
            node_id,
            reason,
            until_ms,
            ..Default::default()
        }));
    }

    pub(crate) fn uncordon(&self, node: &str) {
        self.world.accept(Kind::UncordonNode(UncordonNode {
            node_id: node.to_owned(),
            ..Default::default()
        }));
    }

    pub(crate) async fn finish_drain(&mut self, node: &str) {
        self.world.accept(Kind::FinishDrain(FinishDrain {
            node_id: node.to_owned(),
            ..Default::default()
        }));
        self.run(1).await;
    }

    pub(crate) fn command(&self, node: &str) -> Option<Arc<NodeCommand>> {
        self.world.fleet().open_commands_of(node).next().cloned()
    }

    /// Delivers the node's open command, which must be `name`, and acknowledges it. An `error` that
    /// contains "not run" marks a command that could not run.
    pub(crate) async fn answer(&mut self, node: &str, name: &str, error: &str) {
        let command =
            self.command(node).unwrap_or_else(|| panic!("no command: {:?}", self.info(node)));
        assert_eq!(command.parameters["name"], name);
        let (node_id, command_id) = (node.to_owned(), command.id.to_string());
        let command_ids = vec![command_id.clone()];
        self.world
            .accept(Kind::MarkDelivered(MarkDelivered { node_id: node_id.clone(), command_ids }));
        let result =
            if error.is_empty() { CommandResult::Succeeded } else { CommandResult::Failed };
        self.world.accept(Kind::AcknowledgeCommand(AcknowledgeCommand {
            node_id,
            command_id,
            result: result.into(),
            error: error.to_owned(),
            could_not_run: error.contains("not run"),
            program_started: error.contains("not run") && error.starts_with("exit status"),
            ..AcknowledgeCommand::default()
        }));
        self.run(1).await;
    }

    /// Returns the IDs of the instances that were requested and have not been launched.
    pub(crate) fn requested(&self) -> Vec<String> {
        let fleet = self.world.fleet();
        fleet
            .instances_in_state(InstanceState::Provisioning)
            .map(|one| one.id.to_string())
            .collect()
    }

    /// Launches the requested instances, and registers their nodes.
    pub(crate) async fn boot_requested(&mut self) {
        for instance_id in self.requested() {
            let provider_ref = format!("m-{instance_id}");
            let launch = RecordPurchase {
                instance_id,
                provider_ref: provider_ref.clone(),
                ..Default::default()
            };
            self.world.accept(Kind::RecordPurchase(launch));
            self.register(&provider_ref, "boot-1");
        }
        self.run(1).await;
    }

    pub(crate) fn operation(&self, node: &str) -> Option<Operation> {
        self.world.node(node).operation().cloned()
    }

    pub(crate) fn info(&self, node: &str) -> OperationInfo {
        let fleet = self.world.fleet();
        let mut gate = fleet.gate(LogTime::from_ms(self.world.now_ms()));
        self.operation(node).map(|one| operation_info(&fleet, &one, &mut gate)).unwrap_or_default()
    }

    /// Describes a node's operation, such as `fault drain running`, or returns `none`.
    pub(crate) fn progress(&self, node: &str) -> String {
        let OperationInfo { cause, step, state, .. } = self.info(node);
        if cause.is_empty() { "none".to_owned() } else { format!("{cause} {step} {state}") }
    }

    pub(crate) fn status(&self, node: &str) -> NodeStatus {
        self.world.node(node).status()
    }

    /// Returns the seconds until the deadline of a node's drain.
    pub(crate) fn deadline(&self, node: &str) -> Option<u64> {
        let SchedulingState::Draining(drain) = self.world.node(node).scheduling_state else {
            panic!("{node} is not draining: {:?}", self.info(node));
        };
        drain.deadline.map(|at| (at.as_ms() - self.world.now_ms()) / 1_000)
    }

    pub(crate) fn instance_state(&self, node: &str) -> InstanceState {
        self.world.instance(node.strip_prefix("m-").unwrap()).state
    }

    pub(crate) fn quarantined(&self) -> Vec<String> {
        self.world.fleet().quarantined_gpus().map(|(uuid, _)| uuid.to_owned()).collect()
    }

    pub(crate) fn alerts(&self) -> Vec<String> {
        let fleet = self.world.fleet();
        fleet.alerts().filter(|one| one.over.is_none()).map(|one| one.key.to_string()).collect()
    }
}
