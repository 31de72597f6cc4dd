//! Classifies health events and kernel log lines for a [`FairQueue`](crate::fair_queue::FairQueue).
//!
//! The agent cannot know which events are harmless, because the leader's policy can make any of them
//! fatal. A full buffer therefore drops what it has most of.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher as _},
};

use navarch_agent_protocol::{REPEAT_OF, process_names};
use navarch_proto::api::{HealthEvent, HealthEventType};

use crate::{kernel_log::Xid, outbox::severity_detail};

/// What an item reports, from the coarsest key to the finest: the error, the GPU, and the wording.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Category([Key; 3]);

/// One level of a [`Category`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Key {
    pub(crate) severity: Severity,
    hash: u64,
}

/// Decides between categories that are equally frequent. It does not affect the health policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Severity {
    Mild,
    Bad,
    Worst,
}

impl Category {
    pub(crate) fn of_event(event: &HealthEvent) -> Self {
        let metrics = event.metrics.iter().filter(|(name, _)| *name != REPEAT_OF);
        let metrics: BTreeMap<_, _> = metrics.collect();
        let codes: Vec<_> = metrics.iter().filter(|(name, _)| !is_measurement(name)).collect();
        let error = (event.event_type, event.system, codes, severity_detail(&event.message));
        let gpu = (event.gpu_index, &event.gpu_uuid);
        Self::new(Severity::of(event), error, gpu, (wording(&event.message), &metrics))
    }

    /// Classifies a kernel log line. All lines without an XID count as one error, because a broken
    /// GPU floods the log with many different ones.
    pub(crate) fn of_line(line: &str) -> Self {
        match Xid::read(line) {
            Some(Xid { address, code, detail }) => {
                let error = (code, severity_detail(&detail));
                Self::new(Severity::Worst, error, address, wording(&detail))
            }
            None => Self::new(Severity::Mild, (), (), wording(line)),
        }
    }

    fn new(severity: Severity, error: impl Hash, gpu: impl Hash, wording: impl Hash) -> Self {
        Self([hash(error), hash(gpu), hash(wording)].map(|hash| Key { severity, hash }))
    }

    pub(crate) fn keys(&self) -> &[Key] {
        &self.0
    }
}

impl Severity {
    fn of(event: &HealthEvent) -> Self {
        if event.metrics.contains_key("notice") {
            return Self::Worst;
        }
        // All codes of NVIDIA's XID catalog are below 256.
        let is_cataloged = |code: &String| code.parse::<u8>().is_ok();
        match event.event_type() {
            HealthEventType::Xid if !event.metrics.get("xid_code").is_none_or(is_cataloged) => {
                Self::Mild
            }
            HealthEventType::Xid | HealthEventType::EccDbe => Self::Worst,
            HealthEventType::Thermal
            | HealthEventType::Power
            | HealthEventType::Memory
            | HealthEventType::Nvlink
            | HealthEventType::Pcie
            | HealthEventType::DriverError => Self::Bad,
            HealthEventType::EccSbe | HealthEventType::Unknown => Self::Mild,
        }
    }
}

/// Returns whether a metric's value varies between reports of the same error.
fn is_measurement(name: &str) -> bool {
    name.ends_with("_count") || ["temperature", "notice_at", "notice_until"].contains(&name)
}

/// Hashes a message without its process names, numbers and addresses.
fn wording(message: &str) -> u64 {
    let message = process_names::remove(message);
    let words = message.split(|sign: char| !sign.is_alphanumeric());
    hash(Vec::from_iter(words.filter(|word| !word.contains(char::is_numeric))))
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Returns an XID event without an ID or a time.
#[cfg(test)]
pub(crate) fn xid(code: usize, gpu: usize, detail: &str) -> HealthEvent {
    HealthEvent {
        event_type: HealthEventType::Xid.into(),
        gpu_index: gpu.try_into().unwrap(),
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        message: format!("XID {code}: {detail}"),
        ..HealthEvent::default()
    }
}
