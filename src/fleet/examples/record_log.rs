//! Records a reference log with this build, so that later builds can be checked against its state
//! hashes: `cargo run -p navarch-fleet --example record_log -- FOLDER`.
//!
//! | file in FOLDER | contents |
//! |---|---|
//! | `log.zst` | length-prefixed log entries 1, 2, 3, ..., as replicas store them |
//! | `hashes.txt` | the state hash after every 100th entry |
//! | `events.txt` | all event kinds |
//!
//! Entries come from the property tests' generator, with a fixed seed, and most are at the highest
//! level. Only a sample of rejected entries is kept. Each kind of proposal is accepted at least once.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a development tool may fail by panicking"
)]

#[path = "../tests/fleet/generator/mod.rs"]
mod generator;
#[path = "../tests/fleet/harness.rs"]
#[allow(dead_code, reason = "tests need more of it")]
mod harness;

use std::{collections::BTreeMap, env, fs, mem, path::PathBuf};

use navarch_analysis::due_changes;
use navarch_fleet::{
    ACTIVE_CHECKS_LABEL, Applied, EVIDENCE_LABEL, EventKind, HIGHEST_LEVEL, INSTANCE_LABEL,
    LogTime, PROGRAMS_LABEL,
};
use navarch_proto::{
    DESCRIPTORS,
    api::{
        ActiveCheck, CheckRun, Evidence, HealthStatus, RegisterNodeRequest, ReportEvidenceRequest,
        SweepTrigger,
    },
    fleet::{
        AcknowledgeProblem, ActivateSpare, AdvanceOperation, AdvanceSweep, AnnotateIncident,
        ApplyFleetSpec, CreateOperation, EndAcknowledgments, Envelope, ExternalPool, FailInstance,
        FailureKind, FinishDrain, FleetSpec, ForgiveGpu, NodeSelection, Observation, PoolProvider,
        PoolSpec, RecordBoot, RecordJobResults, RecordLocations, RecordMembers, RecordTermination,
        RecordVerdict, RefreshNodes, RemovePool, RemoveProvider, RequestInstance, ReserveSpare,
        RetryOperation, ScalePool, SelectionGaps, SetLevel, StandDown, StartSweep,
        TerminateInstance, WithdrawTermination, Witness, acknowledge_problem::Part,
        advance_operation::Change, end_acknowledgments::Ended, outcome::Result as OutcomeResult,
        proposal::Kind, record_job_results, record_locations, refresh_nodes,
    },
};
use proptest::{
    strategy::{Strategy as _, ValueTree as _},
    test_runner::TestRunner,
};
use prost::Message as _;
use prost_types::FileDescriptorSet;

use crate::{
    generator::steps,
    harness::{
        Fleet, apply_spec, launch_request, launch_result, node_request, open_session, pool_spec,
        provider_spec, register, spec, verdict,
    },
};

/// The number of entries to record.
const ENTRIES: usize = 16_000;
/// The number of entries at each earlier feature level, which earlier releases have recorded too.
const ENTRIES_PER_EARLIER_LEVEL: u64 = 2_000;
/// The interval between recorded state hashes, in entries.
const HASH_INTERVAL: u64 = 100;
/// One in this many rejected entries is kept.
const REJECTION_SAMPLING: usize = 12;

fn main() {
    let folder = PathBuf::from(env::args_os().nth(1).expect("usage: record_log FOLDER"));
    let mut log = Log::new();
    let (mut runner, steps) = (TestRunner::deterministic(), steps::step());
    let mut refusals = 0;
    while log.fleet.index < ENTRIES as u64 - 1 {
        let state = &log.fleet.state;
        // Adopt mode would reject the sweep.
        if log.fleet.index >= ENTRIES_PER_EARLIER_LEVEL * u64::from(state.level())
            && state.adoption().is_none()
        {
            match state.level() {
                1 => level_two(state.spec().unwrap()).into_iter().for_each(|kind| log.accept(kind)),
                2 => log.enter_level_three(),
                3 => log.enter_level_four(),
                level => assert_eq!(level, HIGHEST_LEVEL, "add the proposals of the next level"),
            }
        }
        if let Some(kind) = log.plan().or_else(|| log.first_retry()) {
            log.accept(kind);
            continue;
        }
        let step = steps.new_tree(&mut runner).unwrap().current();
        let mut fleet = log.fleet.clone();
        let envelope = step.envelope(&mut fleet);
        let applied = fleet.apply_envelope(&envelope);
        refusals += usize::from(!is_accepted(&applied));
        if is_accepted(&applied) || refusals.is_multiple_of(REJECTION_SAMPLING) {
            log.keep(fleet, &envelope, &applied);
        }
    }
    // `StandDown` hands the fleet to another replica group. It must be the last log entry, because
    // most proposals are rejected afterwards.
    log.accept(Kind::StandDown(StandDown {
        restored_ms: log.fleet.now_ms + 1,
        machine: "m".to_owned(),
    }));
    log.write(&folder);
}

fn is_accepted(applied: &Applied) -> bool {
    matches!(applied.outcome.result, Some(OutcomeResult::Accepted(_)))
}

/// The recorded entries and the resulting state.
struct Log {
    fleet: Fleet,
    entries: Vec<u8>,
    hashes: String,
    /// Accepted entries by the kind of their proposal.
    accepted: BTreeMap<String, usize>,
    /// The nodes whose operations the leader has yet to plan, from level 4 on.
    changed: Vec<String>,
}

impl Log {
    /// Creates a log that starts with the entries of [`beginning`] and [`spares`].
    fn new() -> Self {
        let accepted = kinds().map(|kind| (kind, 0)).collect();
        let (entries, hashes) = (Vec::new(), String::new());
        let mut log =
            Self { fleet: Fleet::empty(), entries, hashes, accepted, changed: Vec::new() };
        for kind in beginning().into_iter().chain(spares()) {
            log.accept(kind);
        }
        log
    }

    /// Returns a `RetryOperation` that would be accepted, unless the log has one. Random steps
    /// rarely pick an operation that can be retried.
    fn first_retry(&self) -> Option<Kind> {
        if self.accepted["RetryOperation"] > 0 {
            return None;
        }
        let newest = self.fleet.state.operations().map(|(_, operation)| operation.id.0).max()?;
        (newest.saturating_sub(20)..=newest)
            .map(|operation_id| Kind::RetryOperation(RetryOperation { operation_id }))
            .find(|retry| is_accepted(&self.fleet.clone().apply(retry.clone())))
    }

    /// Returns the leader's plan for the nodes that the last entries have changed.
    fn plan(&mut self) -> Option<Kind> {
        let (state, changed) = (&self.fleet.state, mem::take(&mut self.changed));
        due_changes(state, changed.iter().map(String::as_str), state.log_time()).pop()
    }

    /// Raises the level to 3, and appends the kinds that the generator lacks.
    fn enter_level_three(&mut self) {
        let (pool, id) = (|| "racks".to_owned(), "rack-0");
        self.accept(Kind::SetLevel(SetLevel { level: 3 }));
        let external = Some(ExternalPool { partition: "gpu".to_owned(), ..Default::default() });
        let racks = PoolSpec { name: pool(), external, ..Default::default() };
        self.accept(add_pool(self.fleet.state.spec().unwrap(), racks));
        let request = node_request(id, &[(EVIDENCE_LABEL, "local")]);
        self.accept(register(RegisterNodeRequest { gpus: Vec::new(), ..request }, ""));
        self.accept(Kind::RecordMembers(RecordMembers {
            spec_revision: self.fleet.state.spec_revision(),
            nodes: vec![NodeSelection { node_id: id.to_owned(), pools: vec![pool()] }],
            pools: [(pool(), SelectionGaps::default())].into(),
        }));
        let (rule, status) = ("nvml".to_owned(), HealthStatus::Unhealthy);
        self.accept(Kind::RecordVerdict(RecordVerdict {
            observations: vec![Observation { rule, status: status.into(), ..Default::default() }],
            node_incarnation: self.fleet.state.node(id).unwrap().incarnation,
            policy_revision: self.fleet.state.policy_revision(),
            ..verdict(id, status, HealthStatus::Healthy)
        }));
        let (state, now) = (&self.fleet.state, LogTime::from_ms(self.fleet.now_ms));
        self.accept(Kind::RecordEvidence(ReportEvidenceRequest {
            node_id: id.to_owned(),
            request: state.wanted_evidence(state.node(id).unwrap(), now),
            evidence: Some(Evidence {
                summary: "no GPU responds".to_owned(),
                ..Default::default()
            }),
        }));
        let incident_id = self.fleet.state.open_incident_id(id).unwrap().0;
        let (ticket, note) = (Some("RMA-1".to_owned()), "sent to the vendor".to_owned());
        self.accept(Kind::AnnotateIncident(AnnotateIncident { incident_id, ticket, note }));
    }

    /// Raises the level to 4, and appends the kinds that the generator lacks.
    fn enter_level_four(&mut self) {
        self.accept(Kind::SetLevel(SetLevel { level: 4 }));
        self.withdraw_scale_down();
        self.acknowledge_problems();
    }

    /// Starts the termination of a surplus machine, and withdraws it.
    fn withdraw_scale_down(&mut self) {
        let (pool, instance, node_id) = ("shrinking", "surplus", || "m-surplus".to_owned());
        let scale = |target| {
            Kind::ScalePool(ScalePool { pool: pool.to_owned(), target, ..Default::default() })
        };
        let request = RegisterNodeRequest { gpus: Vec::new(), ..node_request(&node_id(), &[]) };
        let cause = "scale-down".to_owned();
        for kind in [
            add_pool(self.fleet.state.spec().unwrap(), pool_spec(pool, 0, 1)),
            scale(1),
            launch_request(instance, pool),
            launch_result(instance, &node_id()),
            register(request, ""),
            scale(0),
            Kind::CreateOperation(CreateOperation {
                node_id: node_id(),
                cause,
                ..Default::default()
            }),
        ] {
            self.accept(kind);
        }
        self.start_step(&node_id());
        self.accept(Kind::FinishDrain(FinishDrain { node_id: node_id(), ..Default::default() }));
        self.start_step(&node_id());
        self.accept(Kind::WithdrawTermination(WithdrawTermination {
            instance_id: instance.to_owned(),
            instance_revision: self.fleet.state.instance(instance).unwrap().revision.0,
            reason: "the provider has refused".to_owned(),
        }));
    }

    /// Plans the operation of a free node, and starts its next step.
    fn start_step(&mut self, node_id: &str) {
        if let Some(plan) = self.plan() {
            self.accept(plan);
        }
        let node = self.fleet.state.node(node_id).unwrap();
        let operation = node.operation().unwrap();
        self.accept(Kind::AdvanceOperation(AdvanceOperation {
            operation_id: operation.id.0,
            node_id: node_id.to_owned(),
            node_revision: node.revision.0,
            step: operation.step().unwrap().to_string(),
            change: Change::Start.into(),
            witness: Witness::Idle.into(),
            observed_ms: self.fleet.now_ms,
            ..Default::default()
        }));
    }

    /// Acknowledges two problems, and ends one of the acknowledgments.
    fn acknowledge_problems(&mut self) {
        let reason = || "RMA-2".to_owned();
        for subject in ["rack-0", "rack-1"] {
            let (key, subject) = (format!("node/{subject}"), subject.to_owned());
            let part = Part { key: key.clone(), subject: subject.clone(), extent: 1 };
            self.accept(Kind::AcknowledgeProblem(AcknowledgeProblem {
                key,
                subject,
                parts: vec![part],
                is_combined: false,
                reason: reason(),
                until_ms: self.fleet.now_ms + 3_600_000,
            }));
        }
        let (key, revision) = ("node/rack-1".to_owned(), self.fleet.index);
        let ended = vec![Ended { key, revision, reason: reason() }];
        self.accept(Kind::EndAcknowledgments(EndAcknowledgments { ended }));
    }

    /// Appends an entry that must be accepted.
    fn accept(&mut self, kind: Kind) {
        let mut fleet = self.fleet.clone();
        let envelope = fleet.envelope(kind);
        let applied = fleet.apply_envelope(&envelope);
        assert!(is_accepted(&applied), "{applied:?}");
        self.keep(fleet, &envelope, &applied);
    }

    /// Appends a log entry, and stores `fleet` as the state after that entry.
    fn keep(&mut self, fleet: Fleet, envelope: &Envelope, applied: &Applied) {
        self.fleet = fleet;
        envelope.encode_length_delimited(&mut self.entries).unwrap();
        if self.fleet.index.is_multiple_of(HASH_INTERVAL) {
            let hash = blake3::Hash::from_bytes(self.fleet.state.hash());
            self.hashes += &format!("{} {hash}\n", self.fleet.index);
        }
        if let Some(OutcomeResult::Accepted(accepted)) = &applied.outcome.result {
            self.changed.extend_from_slice(&accepted.changed_nodes);
            let kind = envelope.proposal.as_ref().and_then(|proposal| proposal.kind.as_ref());
            let kind = format!("{:?}", kind.unwrap());
            let name = kind.split('(').next().unwrap_or_default();
            *self.accepted.get_mut(name).unwrap() += 1;
        }
    }

    fn write(self, folder: &std::path::Path) {
        let missing: Vec<_> = self.accepted.iter().filter(|(_, count)| **count == 0).collect();
        assert!(missing.is_empty(), "`steps.rs` never has these accepted: {missing:?}");
        let accepted: usize = self.accepted.values().sum();
        println!("{accepted} of {ENTRIES} entries are accepted: {:?}", self.accepted);
        let events = EventKind::ALL.iter().map(|kind| format!("{}\n", kind.as_str()));
        fs::create_dir_all(folder).unwrap();
        fs::write(folder.join("log.zst"), zstd::encode_all(&*self.entries, 19).unwrap()).unwrap();
        fs::write(folder.join("hashes.txt"), self.hashes).unwrap();
        fs::write(folder.join("events.txt"), events.collect::<String>()).unwrap();
    }
}

/// Returns a sequence that random steps rarely produce: a machine fails, its GPUs are quarantined,
/// and its pool and provider are removed.
fn beginning() -> Vec<Kind> {
    let mut with_old = spec();
    with_old.providers.push(provider_spec("old"));
    with_old.pools.push(PoolSpec {
        providers: vec![PoolProvider { name: "old".to_owned(), ..PoolProvider::default() }],
        ..pool_spec("old", 1, 1)
    });
    let id = || "i".to_owned();
    let order = RequestInstance {
        instance_id: id(),
        pool: "old".to_owned(),
        provider: "old".to_owned(),
        ..RequestInstance::default()
    };
    let node = RegisterNodeRequest {
        provider: "old".to_owned(),
        ..node_request("m", &[(INSTANCE_LABEL, "i")])
    };
    let gpu = node.gpus[0].uuid.clone();
    let reason = || "XID 79".to_owned();
    let without = ApplyFleetSpec { spec: Some(spec()), force: true, ..ApplyFleetSpec::default() };
    let failure = FailInstance {
        instance_id: id(),
        kind: FailureKind::NodeUnhealthy.into(),
        reason: reason(),
        ..FailInstance::default()
    };
    vec![
        open_session(),
        apply_spec(with_old),
        Kind::RequestInstance(order),
        launch_result("i", "m"),
        register(node, ""),
        Kind::RecordVerdict(verdict("m", HealthStatus::Unknown, HealthStatus::Unhealthy)),
        Kind::ApplyFleetSpec(without),
        Kind::FailInstance(failure),
        Kind::ForgiveGpu(ForgiveGpu { uuid: gpu, reason: reason() }),
        Kind::TerminateInstance(TerminateInstance { instance_id: id(), ..Default::default() }),
        Kind::RecordTermination(RecordTermination { instance_id: id(), ended_ms: 0 }),
        Kind::RemovePool(RemovePool { pool: "old".to_owned() }),
        Kind::RemoveProvider(RemoveProvider { provider: "old".to_owned() }),
    ]
}

/// Returns proposals that raise the level, shrink a pool, reserve a spare and then activate it.
fn spares() -> Vec<Kind> {
    let mut with_spare = spec();
    with_spare.pools = vec![PoolSpec { spares: 1, ..pool_spec("a", 1, 3) }];
    let (node_id, pool) = (|| "m1".to_owned(), || "a".to_owned());
    let scale = |target| Kind::ScalePool(ScalePool { pool: pool(), target, ..Default::default() });
    let mut kinds = vec![Kind::SetLevel(SetLevel { level: 1 }), apply_spec(with_spare), scale(2)];
    for (instance, node) in [("s0", "m0"), ("s1", "m1")] {
        // The node registers without GPUs, because earlier entries quarantined the default ones.
        let request = RegisterNodeRequest { gpus: Vec::new(), ..node_request(node, &[]) };
        kinds.extend([
            launch_request(instance, "a"),
            launch_result(instance, node),
            register(request, ""),
        ]);
    }
    kinds.extend([
        scale(1),
        Kind::ReserveSpare(ReserveSpare { node_id: node_id() }),
        scale(2),
        Kind::ActivateSpare(ActivateSpare { node_id: node_id(), pool: pool() }),
    ]);
    kinds
}

fn add_pool(current: &FleetSpec, pool: PoolSpec) -> Kind {
    let mut spec = current.clone();
    spec.pools.retain(|pool| !pool.retiring);
    spec.providers.retain(|provider| !provider.retiring);
    spec.pools.push(pool);
    Kind::ApplyFleetSpec(ApplyFleetSpec { spec: Some(spec), force: true, ..Default::default() })
}

/// Returns proposals that raise the level to 2, followed by the kinds that the generator lacks.
fn level_two(current: &FleetSpec) -> Vec<Kind> {
    let (pool, ring) = (|| "checked".to_owned(), || "ring".to_owned());
    let check = ActiveCheck { name: ring(), diagnostic: ring(), nodes: 2, ..Default::default() };
    let checked = PoolSpec { active_checks: vec![check], ..pool_spec("checked", 0, 2) };
    let mut kinds = vec![Kind::SetLevel(SetLevel { level: 2 }), add_pool(current, checked)];
    let node_id = || "checked-0".to_owned();
    let node_ids = vec![node_id(), "checked-1".to_owned()];
    let labels = [("pool", "checked"), (PROGRAMS_LABEL, "ring"), (ACTIVE_CHECKS_LABEL, "true")];
    for node in &node_ids {
        let request = RegisterNodeRequest { gpus: Vec::new(), ..node_request(node, &labels) };
        kinds.push(register(request, ""));
    }
    let location = record_locations::Entry {
        node_id: node_id(),
        path: "s/l".to_owned(),
        ..Default::default()
    };
    let failures = vec![record_job_results::Failure { user: 1, thousandths: 1_000 }];
    let jobs = record_job_results::Entry { node_id: node_id(), jobs: 5, failures };
    let refresh = refresh_nodes::Entry { node_id: node_id(), waits_for: String::new() };
    let run = CheckRun { round: 1, node_ids: node_ids.clone(), ..Default::default() };
    let trigger = SweepTrigger::Operator.into();
    kinds.extend([
        Kind::RecordLocations(RecordLocations {
            source: "import".to_owned(),
            nodes: vec![location],
        }),
        Kind::RecordJobResults(RecordJobResults {
            pool: pool(),
            after_ms: 0,
            until_ms: 1,
            nodes: vec![jobs],
        }),
        Kind::StartSweep(StartSweep { pool: pool(), trigger, node_ids, ..Default::default() }),
        Kind::AdvanceSweep(AdvanceSweep { sweep_id: 1, prepare: vec![run], ..Default::default() }),
        Kind::AdvanceSweep(AdvanceSweep { sweep_id: 1, start: vec![1], ..Default::default() }),
        Kind::RefreshNodes(RefreshNodes { nodes: vec![refresh] }),
        launch_request("booting", "checked"),
        launch_result("booting", "m-booting"),
        Kind::RecordBoot(RecordBoot { instance_id: "booting".to_owned() }),
    ]);
    kinds
}

/// Returns the names of all proposal kinds.
fn kinds() -> impl Iterator<Item = String> {
    let files = FileDescriptorSet::decode(DESCRIPTORS).unwrap().file;
    let mut messages = files.into_iter().flat_map(|file| file.message_type);
    let proposal = messages.find(|message| message.name() == "Proposal").unwrap();
    let capitalize = |word: &str| word[..1].to_uppercase() + &word[1..];
    proposal.field.into_iter().map(move |field| field.name().split('_').map(capitalize).collect())
}
