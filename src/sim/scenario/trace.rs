//! Reads recorded machine faults in the format of `fault_trace.json` in
//! <https://github.com/stepfun-ai/InfiniteHBD-Trace>.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    path::Path,
    time::Duration,
};

use navarch_fleet::RepairAction;
use navarch_host::FileLimit;
use navarch_util::{excerpt, typed};
use serde::{Deserialize, Deserializer};

use super::training_plan::{FailureKind, Symptom};

const FILE_LIMIT: FileLimit = FileLimit::mib(16, "trim the trace to a shorter period");
/// Maximum time of an event, in days.
const MAX_DAYS: f64 = 3_650.0;
/// A fault that ended within this time is assumed to have needed no new hardware. Traces do not
/// record how a fault was fixed.
const TRANSIENT_MS: u64 = 3_600_000;
const DOUBLE_BIT_ERROR: Symptom = Symptom::Xid(48);
const FELL_OFF_THE_BUS: Symptom = Symptom::Xid(79);

/// Maps each fault description in a trace to how the fault appears to the control plane.
/// Other faults are replayed as invisible.
const SYMPTOMS: [(&str, Symptom); 18] = [
    ("GPU DBE(Double Bit ECC) > Threshold", DOUBLE_BIT_ERROR),
    ("GPU Lost", FELL_OFF_THE_BUS),
    ("GPU device unknow error", FELL_OFF_THE_BUS),
    ("GPU xid Error", FELL_OFF_THE_BUS),
    ("GPU device not found", Symptom::Check),
    ("nvidia-smi Timeout", Symptom::Check),
    ("GPU PCI link width low", Symptom::Check),
    ("NIC PCI link Width low", Symptom::Check),
    ("NIC Link Speed low", Symptom::Check),
    ("NIC Lost", Symptom::Check),
    ("Link Down", Symptom::Check),
    ("Rnic Gid Error", Symptom::Check),
    ("FS Readonly", Symptom::Check),
    ("FS: Multiple Disk FS Error", Symptom::Check),
    ("Motherboard Failed", Symptom::Silent),
    ("Machine Check Exception ( Uncorrectable )", Symptom::Silent),
    ("Kernel Panic", Symptom::Silent),
    ("Server down", Symptom::Silent),
];

/// The faults that raise only a warning by default. They start no repair, so they are replayed as
/// invisible too.
const WARNINGS: [&str; 3] =
    ["Speed Critical (Sensor)", "Power Supply Failure detected", "Redundancy Lost"];
/// The maximum number of unknown descriptions that a summary lists.
const MAX_LISTED: usize = 20;

/// The recorded faults of a fleet.
#[derive(Debug, Default)]
pub(crate) struct Trace {
    /// Number of machines that have a fault.
    pub(crate) machines: usize,
    /// The outages, earliest first.
    pub(crate) outages: Vec<Outage>,
    /// The type of every fault in the trace, including faults that began while their machine was
    /// already down.
    types: Vec<FaultType>,
    changes: Vec<FaultChange>,
}

/// The start or the end of a fault in a trace.
#[derive(Debug)]
pub struct FaultChange {
    /// Milliseconds since the trace started.
    pub at_ms: u64,
    /// The machine's index.
    pub machine: usize,
    /// The trace's description of the fault.
    pub description: String,
    /// Whether the fault starts.
    pub is_start: bool,
}

impl FaultChange {
    /// Reads the changes in a trace file, earliest first. An error is a message that names the file.
    pub fn load(path: &Path) -> Result<Vec<Self>, String> {
        Trace::load(path).map(|trace| trace.changes)
    }
}

/// A period in which a machine has at least one fault. Times are milliseconds since the trace
/// started.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Outage {
    /// The machine's index. Machines are numbered in the order of their first fault.
    pub(crate) machine: usize,
    pub(crate) from_ms: u64,
    /// `None` if the outage lasts beyond the end of the trace.
    pub(crate) until_ms: Option<u64>,
    /// The symptom of the fault that started the outage.
    symptom: Symptom,
}

#[derive(Deserialize)]
#[serde(expecting = "an event with node_id, event_time, event_type and fault_type")]
struct Event {
    #[serde(deserialize_with = "visible_text")]
    node_id: String,
    event_time: f64,
    event_type: EventType,
    fault_type: FaultType,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum EventType {
    FaultStart,
    FaultEnd,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "PascalCase", expecting = "a fault type with Level, Class and Desc")]
struct FaultType {
    #[serde(default, deserialize_with = "visible_text")]
    level: String,
    #[serde(default, deserialize_with = "visible_text")]
    class: String,
    #[serde(deserialize_with = "visible_text")]
    desc: String,
}

/// Reads a text as it looks: spreadsheets and web pages add invisible characters.
fn visible_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Ok(typed::visible(&String::deserialize(deserializer)?))
}

/// Compares two texts regardless of letter case and spaces.
fn is_same(one: &str, other: &str) -> bool {
    let key = |byte: u8| (byte != b' ').then_some(byte.to_ascii_lowercase());
    one.bytes().filter_map(key).eq(other.bytes().filter_map(key))
}

impl Trace {
    /// Reads a trace file. An error is a message that names the file.
    pub(crate) fn load(path: &Path) -> Result<Self, String> {
        let name = path.display();
        let text =
            FILE_LIMIT.read_text(path).map_err(|error| format!("cannot read {name}: {error}"))?;
        Self::parse(text.as_bytes()).map_err(|problem| format!("{name}: {problem}"))
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let events: Vec<Event> = serde_json::from_slice(bytes)
            .map_err(|error| format!("{error}; a trace is a JSON list of fault events"))?;
        let mut timed = Vec::new();
        for (number, event) in (1_usize..).zip(&events) {
            let days = event.event_time;
            if !(0.0..=MAX_DAYS).contains(&days) {
                return Err(format!(
                    "event {number} has event_time {days:?}; write the days since the trace \
                     started, from 0 to {MAX_DAYS}"
                ));
            }
            timed.push((Duration::from_secs_f64(days * 86_400.0 + 0.5).as_secs(), number, event));
        }
        timed.sort_by(|(.., one), (.., other)| one.event_time.total_cmp(&other.event_time));
        let mut machines = BTreeMap::new();
        let mut open: BTreeMap<_, VecDeque<usize>> = BTreeMap::new();
        let mut faults: Vec<Outage> = Vec::new();
        let (mut changes, mut types) = (Vec::new(), Vec::new());
        for (seconds, number, event) in timed {
            let next = machines.len();
            let machine = *machines.entry(&event.node_id).or_insert(next);
            let open = open.entry((machine, &event.fault_type)).or_default();
            let is_start = matches!(event.event_type, EventType::FaultStart);
            let description = event.fault_type.desc.clone();
            changes.push(FaultChange { at_ms: seconds * 1_000, machine, description, is_start });
            if is_start {
                open.push_back(faults.len());
                types.push(event.fault_type.clone());
                let symptom = event.fault_type.symptom();
                faults.push(Outage { machine, from_ms: seconds * 1_000, until_ms: None, symptom });
            } else {
                let index = open.pop_front().ok_or_else(|| event.unmatched(number))?;
                faults[index].until_ms = Some(seconds * 1_000);
            }
        }
        if faults.is_empty() {
            return Err("the trace has no faults; add a fault_start event".to_owned());
        }
        Ok(Self { machines: machines.len(), outages: merge(faults), types, changes })
    }
}

/// Joins the overlapping faults of each machine, because one host cannot be out of service twice.
fn merge(faults: Vec<Outage>) -> Vec<Outage> {
    let (mut outages, mut latest) = (Vec::<Outage>::new(), BTreeMap::<usize, usize>::new());
    for fault in faults {
        match latest.get(&fault.machine).map(|index| &mut outages[*index]) {
            Some(outage) if outage.until_ms.is_none_or(|until_ms| fault.from_ms < until_ms) => {
                outage.until_ms = outage.until_ms.zip(fault.until_ms).map(|(a, b)| a.max(b));
            }
            Some(_) | None => {
                latest.insert(fault.machine, outages.len());
                outages.push(fault);
            }
        }
    }
    outages
}

impl fmt::Display for Trace {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |is: fn(&FaultType) -> bool| self.types.iter().filter(|one| is(one)).count();
        write!(
            formatter,
            "faults in the trace: {} (GPU {}, check {}, unreachable {}, invisible {}",
            self.types.len(),
            count(|one| matches!(one.symptom(), Symptom::Xid(_))),
            count(|one| one.symptom() == Symptom::Check),
            count(|one| one.symptom() == Symptom::Silent),
            count(|one| !one.is_known()),
        )?;
        if let warnings @ 1.. = count(FaultType::is_warning) {
            write!(formatter, ", warning only {warnings}")?;
        }
        write!(formatter, "); outages: {}", self.outages.len())?;
        if let hardware @ 1.. = count(FaultType::is_hardware) {
            let known = count(|one| one.is_hardware() && one.is_known());
            write!(formatter, "\nhardware faults with a symptom: {known} of {hardware}")?;
        }
        let mut unknown = BTreeMap::<&str, usize>::new();
        for one in self.types.iter().filter(|one| !one.is_known()) {
            *unknown.entry(&one.desc).or_default() += 1;
        }
        let mut unknown = Vec::from_iter(unknown);
        unknown.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        let mut separator = "\nunknown descriptions, replayed as invisible: ";
        for (description, count) in unknown.iter().take(MAX_LISTED) {
            write!(formatter, "{separator}{:?} ({count})", excerpt(description))?;
            separator = ", ";
        }
        match unknown.len().saturating_sub(MAX_LISTED) {
            0 => Ok(()),
            more => write!(formatter, " and {more} more"),
        }
    }
}

impl Outage {
    pub(crate) fn kind(&self) -> FailureKind {
        let (symptom, fixed_by) = match self.until_ms.map(|until_ms| until_ms - self.from_ms) {
            Some(0) => (Symptom::JobCrash, RepairAction::ResetGpu),
            Some(..=TRANSIENT_MS) if self.symptom == DOUBLE_BIT_ERROR => {
                (self.symptom, RepairAction::ResetGpu)
            }
            Some(..=TRANSIENT_MS) => (self.symptom, RepairAction::Reboot),
            Some(_) | None => (self.symptom, RepairAction::RepairHost),
        };
        FailureKind { weight: 1, symptom, fixed_by }
    }
}

impl Event {
    fn unmatched(&self, number: usize) -> String {
        format!(
            "event {number} ends the fault {:?} of node {:?} on day {}, but no such fault \
             has started; add its fault_start before it, or remove the event",
            excerpt(&self.fault_type.desc),
            excerpt(&self.node_id),
            self.event_time
        )
    }
}

impl FaultType {
    fn is_hardware(&self) -> bool {
        is_same(&self.level, "Hardware Failure")
    }

    fn is_warning(&self) -> bool {
        WARNINGS.iter().any(|desc| is_same(desc, &self.desc))
    }

    fn is_known(&self) -> bool {
        self.symptom() != Symptom::Invisible || self.is_warning()
    }

    fn symptom(&self) -> Symptom {
        let known = SYMPTOMS.iter().find(|(desc, _)| is_same(desc, &self.desc));
        known.map_or(Symptom::Invisible, |(_, symptom)| *symptom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 86_400_000;

    fn text(events: &[(&str, f64, &str, &str)]) -> String {
        let event = |(node, days, edge, desc): &(&str, f64, &str, &str)| {
            serde_json::json!({
                "node_id": node, "event_time": days, "event_type": format!("fault_{edge}"),
                "fault_type": { "Desc": desc },
            })
        };
        serde_json::Value::from_iter(events.iter().map(event)).to_string()
    }

    #[test]
    fn overlapping_faults_merge_into_one_outage_whose_duration_determines_the_repair_action() {
        let text = text(&[
            ("a", 1.0, "start", "Link Down"),
            ("a", 2.0, "start", "GPU Lost"),
            ("a", 3.0, "end", "Link Down"),
            ("a", 5.0, "end", "GPU Lost"),
            ("b", 6.0, "start", "Server down"),
            ("b", 6.0, "end", "Server down"),
            ("a", 8.0, "start", "a loose screw"),
            ("b", 7.0, "start", "kernel panic"),
            ("b", 7.031_25, "end", "kernel panic"),
        ]);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("\u{feff}{text}\r\n")).unwrap();
        let trace = Trace::load(file.path()).unwrap();
        let row = |one: &Outage| {
            (one.machine, one.from_ms, one.until_ms, one.kind().symptom, one.kind().fixed_by)
        };
        let expected = [
            (0, DAY_MS, Some(5 * DAY_MS), Symptom::Check, RepairAction::RepairHost),
            (1, 6 * DAY_MS, Some(6 * DAY_MS), Symptom::JobCrash, RepairAction::ResetGpu),
            (1, 7 * DAY_MS, Some(7 * DAY_MS + 2_700_000), Symptom::Silent, RepairAction::Reboot),
            (0, 8 * DAY_MS, None, Symptom::Invisible, RepairAction::RepairHost),
        ];
        assert_eq!(trace.outages.iter().map(row).collect::<Vec<_>>(), expected);
        assert_eq!(
            trace.to_string(),
            "faults in the trace: 5 (GPU 1, check 1, unreachable 2, invisible 1); outages: 4\n\
             unknown descriptions, replayed as invisible: \"a loose screw\" (1)"
        );
    }

    #[test]
    fn unicode_spaces_change_neither_the_symptom_nor_the_machine_of_a_fault() {
        for space in ["\u{a0}", "\u{202f}", "\u{3000}", "\t", "  ", " \u{200b}", "\u{feff} "] {
            let (node, desc) = (format!("a{space}"), format!("{space}GPU{space}Lost"));
            let text = text(&[(&node, 1.0, "start", &desc), ("a", 2.0, "end", "GPU Lost")]);
            let trace = Trace::parse(text.as_bytes()).unwrap();
            assert_eq!((trace.machines, trace.outages[0].symptom), (1, FELL_OFF_THE_BUS));
        }
    }

    #[test]
    fn fault_that_only_warns_has_a_symptom_in_the_summary_but_is_replayed_as_invisible() {
        let text = text(&[("a", 1.0, "start", "Redundancy Lost"), ("b", 2.0, "start", "Rust")]);
        let text = text.replace("\"Desc\"", "\"Level\":\"Hardware Failure\",\"Desc\"");
        let trace = Trace::parse(text.as_bytes()).unwrap();
        assert_eq!(trace.outages[0].symptom, Symptom::Invisible);
        let expected = "1, warning only 1); outages: 2\nhardware faults with a symptom: 1 of 2\n";
        assert!(trace.to_string().contains(expected), "{trace}");
    }

    #[test]
    fn malformed_traces_are_rejected_with_the_position_of_the_error() {
        let start = ("a", 1.0, "start", "GPU Lost");
        for (text, expected) in [
            ("[]".to_owned(), "has no faults"),
            ("{}".to_owned(), "a trace is a JSON list"),
            ("[\n{\"node_id\": \"a\"}]".to_owned(), "missing field `event_time` at line 2"),
            (text(&[("a", 1.0, "over", "x")]), "expected `fault_start` or `fault_end` at line 1"),
            (text(&[start, ("a", -1.0, "end", "x")]), "event 2 has event_time -1.0"),
            (text(&[("a", 1.7e9, "start", "x")]), "from 0 to 3650"),
            (text(&[start, ("b", 2.0, "end", "GPU Lost")]), "event 2 ends the fault \"GPU Lost\""),
            (text(&[start, ("a", 0.5, "end", "GPU Lost")]), "of node \"a\" on day 0.5"),
        ] {
            let error = Trace::parse(text.as_bytes()).unwrap_err();
            assert!(error.contains(expected), "{text}\n{error}");
        }
    }

    #[test]
    fn fuzz_fault_trace_is_rejected_or_yields_sorted_outages_that_do_not_overlap_per_machine() {
        const WORDS: [&str; 5] = ["a", "b", "fault_start", "fault_end", "GPU Lost"];
        let seed = text(&[
            ("a", 1.0, "start", "x"),
            ("a", 2.5, "end", "x"),
            ("a", 3.0, "start", "GPU Lost"),
        ]);
        navarch_fuzz::Target::document("fault-trace", &WORDS).seed(seed).check(|input| {
            let Ok(trace) = Trace::parse(input) else { return };
            assert!(trace.outages.is_sorted_by_key(|outage| outage.from_ms));
            let mut ends = vec![0; trace.machines];
            for outage in &trace.outages {
                assert!(ends[outage.machine] <= outage.from_ms);
                ends[outage.machine] = outage.until_ms.unwrap_or(u64::MAX);
                outage.kind();
            }
        });
    }
}
