//! Feeds faults through the state machine, to measure and to check incidents and their report.

use std::collections::BTreeMap;

use navarch_analysis::{due_changes, reliability};
use navarch_fleet::{DAY_MS, ENVELOPE_FORMAT, EVIDENCE_LABEL, FleetState, HIGHEST_LEVEL, LogTime};
use navarch_host::{Clock, FileLimit};
use navarch_proto::{
    api::{
        DecidingEvent, Evidence, EvidenceRequest, GetReliabilityRequest, GetReliabilityResponse,
        GpuInfo, HealthEventType, HealthStatus, NodeMetadata, RegisterNodeRequest,
        ReportEvidenceRequest,
    },
    fleet::{
        Envelope, Observation, Proposal, RecordVerdict, RegisterNode, SetLevel, UncordonNode,
        outcome, proposal::Kind,
    },
    timestamp::{from_unix_ms, to_unix_ms},
};
use prost::Message as _;
use serde::Serialize;

use crate::error::Error;

/// 1 January 2025, at which every replay starts.
const START_MS: u64 = 1_735_689_600_000;
const XIDS: [u32; 7] = [48, 63, 64, 74, 79, 95, 119];

/// A fleet of standalone nodes, without replicas or controllers.
pub struct Replay {
    state: FleetState,
    index: u64,
    elapsed_ms: u64,
    /// The failing checks of each node.
    checks: BTreeMap<usize, Vec<String>>,
}

/// What a year of incidents costs.
#[derive(Debug, Serialize)]
pub struct IncidentCosts {
    /// The number of outages in the report.
    pub incidents: u32,
    /// The fastest of five reports on the whole year.
    pub report_ms: f64,
    /// The growth of a snapshot, without the event log.
    pub snapshot_bytes: u64,
    /// The growth of the resident memory that loading the snapshot takes, if Linux reports it.
    pub memory_bytes: Option<u64>,
}

fn node_id(node: usize) -> String {
    format!("gpu-node-{node:06}")
}

fn registration(node: usize) -> RegisterNodeRequest {
    let gpu = |index: i32| GpuInfo {
        index,
        uuid: format!("GPU-{node:08}-0000-0000-0000-{index:012}"),
        name: "NVIDIA H100 80GB HBM3".to_owned(),
        pci_bus_id: format!("00000000:{index:02}:00.0"),
        driver_version: "570.86.15".to_owned(),
        serial_number: format!("{node:012}{index}"),
        ..GpuInfo::default()
    };
    let metadata = NodeMetadata {
        hostname: format!("{}.cluster.example", node_id(node)),
        kernel_version: "6.8.0-52-generic".to_owned(),
        labels: [
            ("pool".to_owned(), format!("pool-{}", node / 500)),
            (EVIDENCE_LABEL.to_owned(), "true".to_owned()),
        ]
        .into(),
        ..NodeMetadata::default()
    };
    RegisterNodeRequest {
        node_id: node_id(node),
        provider: "replay".to_owned(),
        instance_type: "h100-8x".to_owned(),
        gpus: (0..8).map(gpu).collect(),
        metadata: Some(metadata),
        ..RegisterNodeRequest::default()
    }
}

impl Replay {
    /// Registers `nodes` nodes with 8 GPUs each.
    pub fn new(nodes: usize) -> Result<Self, Error> {
        let state = FleetState::default();
        let mut replay = Self { state, index: 0, elapsed_ms: 0, checks: BTreeMap::new() };
        for level in 1..=HIGHEST_LEVEL {
            replay.apply(Kind::SetLevel(SetLevel { level }))?;
        }
        for request in (0..nodes).map(registration).map(Some) {
            replay
                .apply(Kind::RegisterNode(RegisterNode { request, ..RegisterNode::default() }))?;
        }
        Ok(replay)
    }

    fn apply(&mut self, kind: Kind) -> Result<(), Error> {
        self.index += 1;
        let envelope = Envelope {
            format: ENVELOPE_FORMAT,
            log_time_ms: START_MS + self.elapsed_ms,
            actor: "agent".to_owned(),
            proposal: Some(Proposal { kind: Some(kind) }),
            ..Envelope::default()
        };
        let applied = self.state.apply(self.index, &envelope.encode_to_vec());
        match applied.map_err(|fault| Error::failed(fault.to_string()))?.outcome.result {
            Some(outcome::Result::Rejection(rejection)) => Err(Error::failed(rejection.message)),
            Some(outcome::Result::Accepted(accepted)) => {
                let changed = accepted.changed_nodes.iter().map(String::as_str);
                let plans = due_changes(&self.state, changed, self.state.log_time());
                plans.into_iter().try_for_each(|plan| self.apply(plan))
            }
            None => Ok(()),
        }
    }

    fn report_health(&mut self, node: usize, observations: Vec<Observation>) -> Result<(), Error> {
        let status = observations.first().map_or(HealthStatus::Healthy, Observation::status).into();
        self.apply(Kind::RecordVerdict(RecordVerdict {
            node_id: node_id(node),
            verdict: status,
            checks: status,
            node_incarnation: 1,
            observations,
            ..RecordVerdict::default()
        }))
    }

    /// Reports that a node's check starts or stops failing, `at_ms` after the start of the replay.
    pub fn change(
        &mut self,
        at_ms: u64,
        node: usize,
        check: &str,
        fails: bool,
    ) -> Result<(), Error> {
        self.elapsed_ms = at_ms;
        let checks = self.checks.entry(node).or_default();
        if fails {
            checks.push(check.to_owned());
        } else if let Some(index) = checks.iter().position(|known| known == check) {
            checks.remove(index);
        }
        let observations = checks.iter().map(|check| finding(check, check, None)).collect();
        self.report_health(node, observations)
    }

    /// Returns the report by fault, up to the end of the last day that had a change.
    pub fn report(&self) -> Result<GetReliabilityResponse, Error> {
        let (since, by) = (Some(from_unix_ms(START_MS)), "fault".to_owned());
        let request = GetReliabilityRequest { since, by, ..GetReliabilityRequest::default() };
        let end = LogTime::from_ms(START_MS + (self.elapsed_ms + 1).next_multiple_of(DAY_MS));
        reliability(&self.state, &request, end).map_err(Error::failed)
    }

    /// Spreads `incidents` XIDs evenly over a year and the nodes, and measures their cost.
    pub fn measure(mut self, incidents: usize, clock: &Clock) -> Result<IncidentCosts, Error> {
        // The copies stay alive, so that no later one reuses their memory.
        let (_copy, empty_bytes, empty_memory) = self.reload()?;
        let step_ms = 365 * DAY_MS / incidents.max(1) as u64;
        for (number, code) in (0..incidents).zip(XIDS.into_iter().cycle()) {
            let node = number % self.state.node_count().max(1);
            let event_type = HealthEventType::Xid.into();
            let event = DecidingEvent { event_type, code, ..DecidingEvent::default() };
            let message =
                format!("GPU 0: XID {code}: pid={number}, name=python3, a fatal GPU error");
            self.elapsed_ms = number as u64 * step_ms;
            self.report_health(node, vec![finding("fatal-xid", &message, Some(event))])?;
            self.report_evidence(node)?;
            self.elapsed_ms += (number as u64 * 7_919 + 1) % step_ms.max(1);
            let uncordon = UncordonNode { node_id: node_id(node), ..UncordonNode::default() };
            self.apply(Kind::UncordonNode(uncordon))?;
        }
        let (_full_copy, bytes, memory) = self.reload()?;
        let (mut incidents, mut report_ms) = (0, f64::MAX);
        for _ in 0..5 {
            let started = clock.now();
            incidents = self.report()?.total.map_or(0, |total| total.outages);
            report_ms = report_ms.min(clock.now().since(started).as_secs_f64() * 1_000.0);
        }
        let memory_bytes = memory.zip(empty_memory).map(|(full, empty)| full.saturating_sub(empty));
        let snapshot_bytes = bytes.saturating_sub(empty_bytes);
        Ok(IncidentCosts { incidents, report_ms, snapshot_bytes, memory_bytes })
    }

    /// Reports evidence with a summary of a few kernel lines, as an agent does.
    fn report_evidence(&mut self, node: usize) -> Result<(), Error> {
        let node_id = node_id(node);
        let id = self.state.open_incident_id(&node_id).unwrap_or_default();
        let known =
            self.state.incident(id, LogTime::default()).and_then(|one| one.evidence?.requested_at);
        let requested_ms = known.as_ref().map_or(0, to_unix_ms);
        let request =
            Some(EvidenceRequest { incident_number: id.0, requested_ms, ..Default::default() });
        let evidence = Some(Evidence {
            summary: "x".repeat(500),
            location: format!("s3://evidence/{id}-{node_id}.tar.gz"),
            sha256: "0".repeat(64),
            finished: true,
            ..Evidence::default()
        });
        self.apply(Kind::RecordEvidence(ReportEvidenceRequest { node_id, request, evidence }))
    }

    /// Loads a snapshot without events. Returns two copies, the snapshot's size and the memory used.
    fn reload(&self) -> Result<([FleetState; 2], u64, Option<u64>), Error> {
        let mut bytes = Vec::new();
        let written = self.state.without_clock_and_events().write_snapshot(&mut bytes);
        written.map_err(|error| Error::failed(error.to_string()))?;
        let load = || {
            FleetState::read_snapshot(&mut &*bytes)
                .map_err(|error| Error::failed(error.to_string()))
        };
        // The first copy uses up the memory that the allocator has kept.
        let (first, before, second) = (load()?, resident_bytes(), load()?);
        let memory =
            resident_bytes().zip(before).map(|(after, before)| after.saturating_sub(before));
        Ok(([first, second], bytes.len() as u64, memory))
    }
}

fn finding(rule: &str, message: &str, event: Option<DecidingEvent>) -> Observation {
    let (rule, message, status) =
        (rule.to_owned(), message.to_owned(), HealthStatus::Unhealthy.into());
    Observation { rule, message, status, event, ..Observation::default() }
}

fn resident_bytes() -> Option<u64> {
    let status = FileLimit::mib(1, "").read_text("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? * 1_024)
}
