//! What an XID means for a GPU: by NVIDIA's catalogue, by the text of the message where that decides, and by what a policy says
//! otherwise.

use std::{collections::BTreeMap, sync::LazyLock};

use navarch_proto::api::{HealthEvent, HealthEventType};
use prost_types::Timestamp;

/// Numbers, actions and meanings; with its source.
const CATALOGUE: &str = include_str!("catalogue.tsv");

/// What makes a GPU work again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// It works on.
    None,
    /// It works on with the next program.
    RestartApp,
    /// It works after a reset.
    ResetGpu,
    /// It works after a restart of the machine.
    Reboot,
    /// The machine has to be repaired.
    Replace,
    /// A person has to look.
    Inspect,
}

/// What a policy says of single numbers, in the place of the catalogue.
pub(super) type XidActions = BTreeMap<u32, Action>;

impl Action {
    /// Every action by its name.
    const NAMES: [(&str, Self); 6] = [
        ("none", Self::None),
        ("restart-app", Self::RestartApp),
        ("reset-gpu", Self::ResetGpu),
        ("reboot", Self::Reboot),
        ("replace", Self::Replace),
        ("inspect", Self::Inspect),
    ];

    /// The names, as policies write them.
    pub(super) fn names() -> [&'static str; 6] {
        Self::NAMES.map(|(name, _)| name)
    }

    pub(super) fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, action)| *action)
    }

    fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, action)| *action == self).map_or("", |(name, _)| name)
    }
}

/// An XID of the catalogue.
struct Entry {
    /// None: the message says it.
    action: Option<Action>,
    meaning: &'static str,
}

static ENTRIES: LazyLock<BTreeMap<u32, Entry>> = LazyLock::new(|| {
    let lines = CATALOGUE.lines().filter(|line| !line.starts_with('#'));
    let entry = |line: &'static str| {
        let mut fields = line.split('\t');
        let code = fields.next()?.parse().ok()?;
        let action = Action::named(fields.next()?);
        Some((code, Entry { action, meaning: fields.next()? }))
    };
    lines.filter_map(entry).collect()
});

/// Action and meaning of an event's XID, as rules see them: both empty where it has none. A number that nobody knows has to be
/// looked at.
pub(super) fn of_event(event: &HealthEvent, actions: &XidActions) -> (&'static str, &'static str) {
    if event.event_type() != HealthEventType::Xid {
        return ("", "");
    }
    let Some(code) = event.metrics.get("xid_code").and_then(|text| number(text)) else {
        return (Action::Inspect.name(), "");
    };
    let entry = ENTRIES.get(&code);
    let known = actions.get(&code).copied().or_else(|| entry.and_then(|entry| entry.action));
    let action = known.unwrap_or_else(|| by_message(code, &event.message));
    (action.name(), entry.map_or("", |entry| entry.meaning))
}

/// What makes the GPU of an event work again: by its XID, or by what the driver and its counters say; empty: nothing is known.
pub(super) fn repair(event: &HealthEvent, actions: &XidActions) -> &'static str {
    if event.metrics.contains_key("notice") {
        return Action::Replace.name();
    }
    let wanted = event.metrics.get("recovery_action").and_then(|text| number(text));
    if event.metrics.get("dcgm_health").is_some_and(|health| health == "failure") {
        return wanted.map_or(Action::ResetGpu, recovery).name();
    }
    if event.metrics.get("gpu_lost").is_some_and(|lost| lost == "true") {
        return Action::Reboot.name();
    }
    match event.event_type() {
        HealthEventType::Xid => of_event(event, actions).0,
        HealthEventType::EccDbe => Action::ResetGpu.name(),
        _ => wanted.map_or("", |number| recovery(number).name()),
    }
}

/// Orders the names that [`repair`] returns by how much they do. Names that are not repairs come first.
pub(super) fn repair_rank(name: &str) -> Option<usize> {
    [Action::ResetGpu, Action::Reboot, Action::Replace].iter().position(|one| one.name() == name)
}

/// When the cloud takes the machine of an event away; none: it is no notice of that.
pub(super) fn leaves_at(event: &HealthEvent) -> Option<Timestamp> {
    event.metrics.get("notice")?;
    let told = event.metrics.get("notice_at").and_then(|text| number(text));
    told.map(|seconds| Timestamp { seconds: seconds.into(), nanos: 0 }).or(event.timestamp)
}

/// Some agents send figures as floats.
fn number(text: &str) -> Option<u32> {
    let figure: f64 = text.parse().ok()?;
    let whole = figure.fract() == 0.0 && (0.0..=f64::from(u32::MAX)).contains(&figure);
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is a whole u32")]
    whole.then_some(figure as u32)
}

fn by_message(code: u32, message: &str) -> Action {
    match code {
        154 => wanted_by_driver(message).unwrap_or(Action::Inspect),
        // `NETIR_LINK_EVT  Fatal   XC0 i0 Link 01`, or `Nonfatal`: an NVLink of the fifth generation.
        144..=150 if has_word(message, "Fatal") => Action::ResetGpu,
        144..=150 if has_word(message, "Nonfatal") => Action::None,
        _ => Action::Inspect,
    }
}

fn has_word(message: &str, word: &str) -> bool {
    message.split(|sign: char| !sign.is_ascii_alphabetic()).any(|part| part == word)
}

/// `GPU recovery action changed from 0x0 (None) to 0x1 (GPU Reset Required)`.
fn wanted_by_driver(message: &str) -> Option<Action> {
    let (_, after) = message.split_once(" to 0x")?;
    let digits = after.split(|sign: char| !sign.is_ascii_hexdigit()).next()?;
    Some(recovery(u32::from_str_radix(digits, 16).ok()?))
}

/// What the driver wants: NVML's `nvmlDeviceGpuRecoveryAction_t`.
fn recovery(number: u32) -> Action {
    match number {
        0 => Action::None,
        // Reset; drain traffic between GPUs and reset; reset the bus.
        1 | 4 | 6 => Action::ResetGpu,
        2 | 7 => Action::Reboot,
        // Traffic between GPUs has to end before the driver can say more.
        3 => Action::RestartApp,
        _ => Action::Inspect,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn action(code: &str, message: &str, actions: &XidActions) -> &'static str {
        let event = HealthEvent {
            event_type: HealthEventType::Xid.into(),
            metrics: [("xid_code".to_owned(), code.to_owned())].into(),
            message: message.to_owned(),
            ..HealthEvent::default()
        };
        of_event(&event, actions).0
    }

    /// Without it a line of the file that is not read would leave an XID without its action.
    #[test]
    fn every_line_of_the_catalogue_is_read() {
        let lines = CATALOGUE.lines().filter(|line| !line.starts_with('#'));
        let mut last = 0;
        for line in lines.clone() {
            let fields: Vec<_> = line.split('\t').collect();
            let &[code, action, meaning] = fields.as_slice() else { panic!("{line:?}") };
            assert!(action == "text" || Action::named(action).is_some(), "{line:?}");
            assert!(!meaning.is_empty(), "{line:?}");
            let code = code.parse().unwrap();
            assert!(code > last, "in their order, each once: {line:?}");
            last = code;
        }
        assert_eq!(ENTRIES.len(), lines.count());
    }

    /// Without it a link that works on would cost a machine, or one that does not would stay in service.
    #[test]
    fn the_message_decides_where_the_number_does_not() {
        let none = XidActions::new();
        let changed = |to| format!("XID 154: GPU recovery action changed from 0x0 (None) to {to}");
        for (code, message, expected) in [
            (
                "149",
                "XID 149: NETIR_LINK_EVT  Fatal   XC0 i0 Link 01 (0x02)".to_owned(),
                "reset-gpu",
            ),
            ("145", "XID 145: RLW_RXPIPE Nonfatal XC0 i0 Link 13 (0x04)".to_owned(), "none"),
            ("145", String::new(), "inspect"),
            ("154", changed("0x1 (GPU Reset Required)"), "reset-gpu"),
            ("154", changed("0x4 (Drain and Reset)"), "reset-gpu"),
            ("154", changed("0x2 (Node Reboot Required)"), "reboot"),
            ("154", changed("0x0 (None)"), "none"),
            ("154", changed("0x"), "inspect"),
            ("9999", "XID 9999: Fatal".to_owned(), "inspect"),
        ] {
            assert_eq!(action(code, &message, &none), expected, "{code} {message}");
        }
    }

    /// Without it a fleet could not judge an XID in its own way.
    #[test]
    fn a_policy_may_say_otherwise() {
        let actions = XidActions::from([(63, Action::ResetGpu), (154, Action::None)]);
        assert_eq!(action("63", "", &actions), "reset-gpu");
        assert_eq!(action("154", "changed from 0x0 (None) to 0x1 (x)", &actions), "none");
        assert_eq!(action("79", "", &actions), "reboot");
    }
}
