//! Maps an XID to a recovery action, using the policy's overrides, NVIDIA's catalog, or, for some
//! XIDs, the message text.

use std::{collections::BTreeMap, sync::LazyLock};

use navarch_proto::api::{HealthEvent, HealthEventType};
use prost_types::Timestamp;

/// Table of XID codes, actions and descriptions. The file cites its source.
const CATALOG: &str = include_str!("catalogue.tsv");

/// The action needed to recover a GPU from an XID.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, strum::EnumString, strum::IntoStaticStr, strum::VariantNames,
)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Action {
    /// No action is needed.
    None,
    /// The application must be restarted.
    RestartApp,
    /// The GPU must be reset.
    ResetGpu,
    /// The machine must be rebooted.
    Reboot,
    /// The machine needs a hardware repair.
    Replace,
    /// An operator must investigate.
    Inspect,
}

/// A policy's per-XID actions, which override the catalog.
pub(super) type XidActions = BTreeMap<u32, Action>;

impl Action {
    /// Each action with its name in policy files.
    pub(super) fn name(self) -> &'static str {
        self.into()
    }
}

/// An entry in the XID catalog.
struct Entry {
    /// The recovery action, or `None` if it depends on the message text.
    action: Option<Action>,
    meaning: &'static str,
}

static ENTRIES: LazyLock<BTreeMap<u32, Entry>> = LazyLock::new(|| {
    let lines = CATALOG.lines().filter(|line| !line.starts_with('#'));
    let entry = |line: &'static str| {
        let mut fields = line.split('\t');
        let code = fields.next()?.parse().ok()?;
        let action = fields.next()?.parse().ok();
        Some((code, Entry { action, meaning: fields.next()? }))
    };
    lines.filter_map(entry).collect()
});

/// Returns whether an XID's usual cause is the program that runs on the GPU. Source: NVIDIA's XID catalog.
pub fn is_program_error(code: u32) -> bool {
    [13, 31, 43, 69].contains(&code)
}

/// Returns what an XID means, if the catalog has it.
pub fn xid_meaning(code: u32) -> Option<&'static str> {
    ENTRIES.get(&code).map(|entry| entry.meaning)
}

/// Returns the values of `event.xid.action` and `event.xid.meaning`. Both are empty if the event is
/// not an XID. An unknown XID gets the action `inspect`.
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

/// Returns the name of the recovery action for an event, based on its XID or on driver metrics.
/// Returns an empty string if no action is known.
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

/// Ranks a name returned by [`repair`] from least to most disruptive. Returns `None`, which sorts
/// first, for an action that is not a repair.
pub(super) fn repair_rank(name: &str) -> Option<usize> {
    [Action::ResetGpu, Action::Reboot, Action::Replace].iter().position(|one| one.name() == name)
}

/// Returns the time at which the cloud will reclaim the machine, or `None` if the event is not a
/// reclaim notice.
pub(super) fn leaves_at(event: &HealthEvent) -> Option<Timestamp> {
    event.metrics.get("notice")?;
    let notice_at = event.metrics.get("notice_at").and_then(|text| number(text));
    notice_at.map(|seconds| Timestamp { seconds: seconds.into(), nanos: 0 }).or(event.timestamp)
}

/// Returns whether the event is a cloud notice of a reboot, which the machine survives.
pub(super) fn is_reboot_notice(event: &HealthEvent) -> bool {
    event.metrics.contains_key("notice")
        && event.metrics.get("notice_kind").is_some_and(|kind| kind == "reboot")
}

/// Returns the end of a cloud notice's maintenance window in Unix milliseconds, or 0 if it has none.
pub(super) fn window_end_ms(event: &HealthEvent) -> u64 {
    let until = event.metrics.get("notice").and(event.metrics.get("notice_until"));
    until.and_then(|text| number(text)).map_or(0, |seconds| u64::from(seconds) * 1_000)
}

/// Parses a non-negative integer. Some agents format integers as floats.
fn number(text: &str) -> Option<u32> {
    let value: f64 = text.parse().ok()?;
    let whole = value.fract() == 0.0 && (0.0..=f64::from(u32::MAX)).contains(&value);
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is a whole u32")]
    whole.then_some(value as u32)
}

fn by_message(code: u32, message: &str) -> Action {
    match code {
        154 => action_from_driver_message(message).unwrap_or(Action::Inspect),
        144..=150 => action_from_link_message(message).unwrap_or(Action::Inspect),
        _ => Action::Inspect,
    }
}

/// Reads the severity of a fifth-generation NVLink error, such as `NETIR_LINK_EVT  Fatal   XC0 i0`.
/// The last one counts, because the name of a process can come before it.
fn action_from_link_message(message: &str) -> Option<Action> {
    message.rsplit(|sign: char| !sign.is_ascii_alphabetic()).find_map(|word| match word {
        "Fatal" => Some(Action::ResetGpu),
        "Nonfatal" => Some(Action::None),
        _ => None,
    })
}

/// Parses the new action from an XID 154 message, such as `GPU recovery action changed from 0x0
/// (None) to 0x1 (GPU Reset Required)`.
fn action_from_driver_message(message: &str) -> Option<Action> {
    let (_, after) = message.split_once(" to 0x")?;
    let digits = after.split(|sign: char| !sign.is_ascii_hexdigit()).next()?;
    Some(recovery(u32::from_str_radix(digits, 16).ok()?))
}

/// Maps a value of NVML's `nvmlDeviceGpuRecoveryAction_t` to an action.
fn recovery(number: u32) -> Action {
    match number {
        0 => Action::None,
        // NVML's recovery actions 1, 4 and 6 mean, respectively: reset the GPU; drain peer-to-peer
        // traffic and reset; reset the bus.
        1 | 4 | 6 => Action::ResetGpu,
        2 | 7 => Action::Reboot,
        // NVML's recovery action 3 requires peer-to-peer traffic to stop before the driver can
        // recommend another action, so restart the application.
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

    #[test]
    fn every_xid_catalog_line_parses() {
        let lines = CATALOG.lines().filter(|line| !line.starts_with('#'));
        let mut last = 0;
        for line in lines.clone() {
            let fields: Vec<_> = line.split('\t').collect();
            let &[code, action, meaning] = fields.as_slice() else { panic!("{line:?}") };
            assert!(action == "text" || action.parse::<Action>().is_ok(), "{line:?}");
            assert!(!meaning.is_empty(), "{line:?}");
            let code = code.parse().unwrap();
            assert!(code > last, "codes must be unique and ascending: {line:?}");
            last = code;
        }
        assert_eq!(ENTRIES.len(), lines.count());
    }

    #[test]
    fn repair_action_for_nvlink_and_gpu_recovery_xids_is_parsed_from_the_xid_message() {
        let none = XidActions::new();
        let changed = |to| format!("XID 154: GPU recovery action changed from 0x0 (None) to {to}");
        for (code, message, expected) in [
            (
                "149",
                "XID 149: NETIR_LINK_EVT  Fatal   XC0 i0 Link 01 (0x02)".to_owned(),
                "reset-gpu",
            ),
            ("145", "XID 145: RLW_RXPIPE Nonfatal XC0 i0 Link 13 (0x04)".to_owned(), "none"),
            ("145", "XID 145: pid=7, name=Fatal, RLW_RXPIPE Nonfatal XC0 i0".to_owned(), "none"),
            ("145", "XID 145: pid=7, name=Nonfatal, RLW_RXPIPE Fatal XC0".to_owned(), "reset-gpu"),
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

    #[test]
    fn xid_actions_in_health_policy_override_the_built_in_xid_catalog() {
        let actions = XidActions::from([(63, Action::ResetGpu), (154, Action::None)]);
        assert_eq!(action("63", "", &actions), "reset-gpu");
        assert_eq!(action("154", "changed from 0x0 (None) to 0x1 (x)", &actions), "none");
        assert_eq!(action("79", "", &actions), "reboot");
    }
}
