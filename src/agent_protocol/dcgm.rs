//! Classifies the messages of DCGM's health watches. DCGM also reports "Failure" for application
//! errors and for links that were never connected, so classification uses the message text as well
//! as the result.
//!
//! Sources: NVIDIA/DCGM 3.3.1 to 4.6.0. `dcgmlib/dcgm_errors.h` has the messages,
//! `modules/health/DcgmHealthWatch.cpp` decides when each is used, and `dcgmi/Health.cpp` joins and
//! wraps them.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use navarch_proto::api::{HealthEvent, HealthEventType, HealthWatchSystem};

/// Name of the event metric that holds DCGM's unmodified result.
const RESULT: &str = "dcgm_result";
/// Name of the event metric that health policies act on. Its value is `failure` for a recognized
/// hardware failure, and `warning` otherwise.
const HEALTH: &str = "dcgm_health";

/// The first words of DCGM's messages. In these patterns, `#` matches a number and `*` matches any
/// word.
const MESSAGE_PREFIXES: [&str; 11] = [
    "Detected",
    "GPU #",
    "GPU had",
    "A pending",
    "A corrupt",
    "An excess",
    "Found #",
    "There were",
    "Cannot reliably",
    "# or more retired",
    "# # * NvLink errors found",
];

/// DCGM messages that each identify a single XID. Before DCGM 4.6, these messages do not include
/// the XID number.
const XID_PHRASES: [(&str, u32); 4] = [
    ("fallen off the bus", 79),
    ("uncontained error", 95),
    ("had a contained error", 94),
    ("thermal violations totaling", 62),
];

/// Messages that are evidence of a hardware failure.
const FAILURE_PHRASES: [&str; 13] = [
    "double bit ECC",
    "or more retired pages",
    "retired pages due to DBEs",
    "row remapping failed",
    "faulty memory elements",
    "corrupt InfoROM",
    "requires a reset to recover",
    "reduced capacity due to a fault",
    "NVLink should be 0",
    "NvLink errors found",
    "exceeds minimum threshold",
    "Route Unhealthy",
    "Fabric State is Failed",
];

/// The classification of a DCGM message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Problem {
    /// A failure for which the driver requests a reboot.
    RebootRequired,
    /// A hardware failure.
    Failure,
    /// An XID error, which the health policy evaluates in the same way as XIDs that do not come
    /// from DCGM.
    Xid(u32),
    /// NVLinks that are down. This is a failure only for a link that was up before.
    LinksDown(BTreeSet<u32>),
    /// A warning, or a message that is not recognized.
    Warning,
}

/// A problem that DCGM reports for one GPU.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Incident {
    /// The index of the GPU.
    pub gpu: i32,
    /// The health system as `dcgmi` names it, such as `Memory system`.
    pub system: String,
    /// DCGM's overall result for this health system, in lowercase, such as `failure`.
    pub result: String,
    /// The classification of the message.
    pub problem: Problem,
    /// DCGM's message.
    pub text: String,
}

impl Incident {
    /// Parses the incidents in the text that `dcgmi` prints for one health system of a GPU, such as
    /// its memory.
    pub fn parse(gpu: i32, system: &str, result: &str, text: &str) -> Vec<Self> {
        let mut problems: BTreeMap<Problem, Vec<&str>> = BTreeMap::new();
        let mut links = BTreeSet::new();
        for message in split(text) {
            match classify(message, result == "failure") {
                Some(Problem::LinksDown(down)) => links.extend(down),
                Some(problem) => problems.entry(problem).or_default().push(message),
                None => {}
            }
        }
        let incident = |problem, text| {
            let (system, result) = (system.to_owned(), result.to_owned());
            Self { gpu, system, result, problem, text }
        };
        let down = (!links.is_empty()).then(|| {
            let text = format!("NVLinks are down: {}", list(&links));
            incident(Problem::LinksDown(links), text)
        });
        let others = problems.into_iter().map(|(problem, mut messages)| {
            messages.dedup();
            incident(problem, messages.join(", "))
        });
        others.chain(down).collect()
    }

    /// Converts the incident to a health event without a timestamp.
    pub fn event(&self) -> HealthEvent {
        let (mut kind, mut system) = kind_of(&self.system);
        let mut message = format!("DCGM: {}: {}", self.system, self.text);
        let mut metrics = HashMap::from([(RESULT.to_owned(), self.result.clone())]);
        let mut set = |name: &str, value: &str| metrics.insert(name.to_owned(), value.to_owned());
        match self.problem {
            Problem::Xid(code) => {
                (kind, system) = (HealthEventType::Xid, HealthWatchSystem::Driver);
                message = format!("XID {code}: reported by DCGM: {}", self.text);
                set("xid_code", &code.to_string())
            }
            Problem::RebootRequired => {
                // The value 2 is `NVML_GPU_RECOVERY_ACTION_NODE_REBOOT`.
                set("recovery_action", "2");
                set(HEALTH, "failure")
            }
            Problem::Failure => set(HEALTH, "failure"),
            Problem::LinksDown(_) | Problem::Warning => set(HEALTH, "warning"),
        };
        HealthEvent {
            gpu_index: self.gpu,
            event_type: kind.into(),
            system: system.into(),
            metrics,
            message,
            ..HealthEvent::default()
        }
    }
}

/// Formats link numbers as `0, 1, 5`.
pub fn list(links: &BTreeSet<u32>) -> String {
    links.iter().map(u32::to_string).collect::<Vec<_>>().join(", ")
}

/// Classifies a DCGM message. Returns `None` if the message is not about this machine's health.
fn classify(message: &str, is_failure: bool) -> Option<Problem> {
    let words: Vec<&str> = words(message).into_iter().map(|(_, word)| word).collect();
    let find = |pattern: &str| {
        (0..words.len()).find(|&at| starts_with(&words[at..], pattern, str::eq_ignore_ascii_case))
    };
    let has = |pattern: &str| find(pattern).is_some();
    // Ignore XID numbers that do not fit in 16 bits. DCGM 4.4.1 has a format string bug that prints
    // an arbitrary large number instead of the XID.
    let number = |pattern: &str| words[find(pattern)? + 1].parse::<u16>().ok().map(u32::from);
    let by_phrase = || XID_PHRASES.iter().find(|(phrase, _)| has(phrase)).map(|(_, code)| *code);
    if let Some(code) = number("XID #").or_else(by_phrase) {
        return Some(Problem::Xid(code));
    }
    if let Some(link) = number("link # is currently down") {
        return Some(Problem::LinksDown([link].into()));
    }
    if has("IMEX * status") {
        // Messages about NVIDIA's IMEX service are ignored, because the service runs only while a
        // job spans several machines.
        return None;
    }
    Some(match is_failure {
        true if has("OS in an inconsistent state") => Problem::RebootRequired,
        true if FAILURE_PHRASES.into_iter().any(has) => Problem::Failure,
        // DCGM 4.4.1 to 4.5.3 report XID 64 only as the warning "row remapping failed".
        false if has("row remapping failed") => Problem::Xid(64),
        _ => Problem::Warning,
    })
}

/// Splits the text that `dcgmi` prints for one health system into messages. `dcgmi` joins messages
/// with a comma, but drops a comma or period where it wraps a line. The known first words of DCGM
/// messages therefore also mark the start of a message.
fn split(text: &str) -> Vec<&str> {
    let (offsets, words): (Vec<usize>, Vec<&str>) = words(text).into_iter().unzip();
    let (mut messages, mut start) = (Vec::new(), 0);
    for at in 1..words.len() {
        let before = words[at - 1];
        let gap = &text[offsets[at - 1] + before.len()..offsets[at]];
        let follows_comma = gap.contains(", ") && !words[at].starts_with(char::is_lowercase);
        // In phrases such as "In GPU 3" and "(triggered by XID 79: GPU 3 has ...)", the word "GPU"
        // does not start a new message.
        let continues = gap.contains(':') || ["in", "for", "on", "the", "this"].contains(&before);
        let opens = |opening| starts_with(&words[at..], opening, |one, other| one == other);
        if follows_comma || (!continues && MESSAGE_PREFIXES.into_iter().any(opens)) {
            messages.push(text[start..offsets[at]].trim_end_matches([',', ' ']));
            start = offsets[at];
        }
    }
    messages.push(text[start..].trim_end());
    messages
}

/// Returns the words of a text with their byte offsets.
fn words(text: &str) -> Vec<(usize, &str)> {
    let is_separator = |sign: char| !sign.is_alphanumeric() && sign != '_';
    let (mut words, mut offset) = (Vec::new(), 0);
    for piece in text.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        if !word.is_empty() {
            words.push((offset, word));
        }
        offset += piece.len();
    }
    words
}

fn starts_with(words: &[&str], pattern: &str, equal: fn(&str, &str) -> bool) -> bool {
    let mut words = words.iter();
    pattern.split(' ').all(|expected| {
        words.next().is_some_and(|word| match expected {
            "#" => word.bytes().all(|byte| byte.is_ascii_digit()),
            "*" => true,
            _ => equal(word, expected),
        })
    })
}

fn kind_of(system: &str) -> (HealthEventType, HealthWatchSystem) {
    use HealthEventType as Kind;
    use HealthWatchSystem as System;
    match system.trim_end_matches(" system") {
        "PCIe" => (Kind::Pcie, System::Pcie),
        "NVLINK" => (Kind::Nvlink, System::Nvlink),
        "Memory" => (Kind::Memory, System::Mem),
        "Thermal" => (Kind::Thermal, System::Thermal),
        "Power" => (Kind::Power, System::Power),
        "Driver" => (Kind::DriverError, System::Driver),
        "InfoROM" => (Kind::DriverError, System::Inforom),
        "SM" => (Kind::DriverError, System::Sm),
        _ => (Kind::DriverError, System::Unknown),
    }
}

#[cfg(test)]
#[path = "dcgm_test.rs"]
mod tests;
