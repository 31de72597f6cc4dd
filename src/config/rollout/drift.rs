//! The pool settings for replacing machines that differ from the configuration.

use navarch_proto::fleet::{DriftPolicy, PoolSpec};
use navarch_util::typed;

use crate::{
    key::{
        block::keys,
        declaration::Key,
        types::{choice, text},
    },
    syntax::section::Section,
};

/// A number of nodes, or a percentage of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Amount {
    /// An absolute number of nodes.
    Nodes(u32),
    /// A percentage from 0 to 100.
    Percent(u32),
}

impl Amount {
    /// Parses a value such as `4` or `10%`. Returns `None` for an empty string.
    ///
    /// # Errors
    ///
    /// Returns an error message that quotes the input and lists the valid forms.
    pub fn parse(text: &str) -> Result<Option<Self>, String> {
        let amount = match typed::percentage(text) {
            _ if text.is_empty() => return Ok(None),
            (number, true) => number.parse().ok().filter(|n| *n <= 100).map(Self::Percent),
            (number, false) => number.parse().ok().map(Self::Nodes),
        };
        amount.map(Some).ok_or_else(|| {
            format!("`{text}` is neither a whole number such as 4 nor a percentage from 0% to 100%")
        })
    }

    /// Like [`Self::parse`], for the number of nodes that may be out of service.
    ///
    /// # Errors
    ///
    /// Fails if the value is malformed or zero.
    pub fn parse_unavailable(text: &str) -> Result<Option<Self>, String> {
        match Self::parse(text)? {
            Some(Self::Nodes(0) | Self::Percent(0)) => Err(format!(
                "`{text}` would prevent any node from draining; use at least 1 (to keep the pool's \
                 capacity during a replacement rollout, also set `max_surge` or --max-surge)"
            )),
            amount => Ok(amount),
        }
    }

    /// Returns the number of nodes. A percentage is rounded down, but not to zero.
    pub fn of(self, nodes: usize) -> u32 {
        match self {
            Self::Nodes(number) => number,
            Self::Percent(percent) => {
                let part = u32::try_from(nodes * percent as usize / 100).unwrap_or(u32::MAX);
                part.max(percent.min(1))
            }
        }
    }
}

/// The values of a `drift` block. Only the policy of `action: replace` is stored.
#[derive(Default, PartialEq)]
pub(crate) struct Drift {
    action: String,
    policy: DriftPolicy,
}

keys! {
    /// What happens to machines that differ from the configuration.
    pub(crate) static DRIFT: Drift = "drift" {
        /// `replace` starts rollouts automatically.
        action: choice(["replace", "none"]).required("replace") => action;
        /// A number or a share of nodes. Default: `10%`.
        max_unavailable: text().valid(|text: &str| Amount::parse_unavailable(text).map(drop))
            => policy.max_unavailable;
        /// The number or share of replacements that are launched first. Default: terminate first if
        /// there is no room.
        max_surge: text().valid(|text: &str| Amount::parse(text).map(drop)) => policy.max_surge;
    }
}

/// Returns a pool's `drift` key.
pub(crate) fn key() -> Key<Option<DriftPolicy>> {
    let block = |policy: &DriftPolicy| Drift { action: "replace".into(), policy: policy.clone() };
    Key::<Option<DriftPolicy>>::new(DRIFT.name)
        .read(|pool, key, policy| {
            let drift = DRIFT.open(pool, key).map(|section| DRIFT.read(&section));
            *policy = drift.filter(|drift| drift.action == "replace").map(|drift| drift.policy);
        })
        .write(move |policy| Some(DRIFT.write(&block(policy.as_ref()?))))
        .diff(move |policy, path, leaves| {
            policy.iter().for_each(|policy| DRIFT.diff(&block(policy), path, leaves));
        })
}

/// Rejects a `max_surge` for which `max_nodes` never leaves room.
pub(crate) fn check(section: &Section<'_>, pool: &PoolSpec) {
    let surge = pool.drift.as_ref().and_then(|one| Amount::parse(&one.max_surge).ok()?);
    if surge.is_some_and(|one| one.of(1) > 0) && pool.min_nodes + pool.spares >= pool.max_nodes {
        let message = format!(
            "`max_surge` cannot add machines, because the pool is always at its `max_nodes` of {}; \
             raise `max_nodes`, or remove `max_surge`",
            pool.max_nodes
        );
        section.problem("drift", message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mistakes_test::refusal;

    #[test]
    fn nonzero_percentage_of_nodes_is_rounded_down_to_a_minimum_of_one_node() {
        for (text, nodes, expected) in [("10%", 72, 7), ("10 %", 3, 1), ("0%", 9, 0), ("4", 2, 4)] {
            assert_eq!(Amount::parse(text).unwrap().unwrap().of(nodes), expected, "{text}");
        }
        for text in ["101%", "-1", "2.5", "all", "%", " "] {
            assert!(Amount::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn invalid_drift_maintenance_window_and_boot_disk_settings_are_rejected() {
        for (keys, expected) in [
            ("provider: c, drift: {max_surge: 1}", "action: replace"),
            ("provider: c, drift: {action: reboot}", "replace"),
            ("provider: c, drift: {action: replace, max_unavailable: 0}", "prevent any node"),
            ("provider: c, min_nodes: 4, drift: {action: replace, max_surge: 1}", "cannot add"),
            ("provider: c, maintenance_windows: []", "1 to 32 windows"),
            ("provider: c, maintenance_windows: [{start: 2, end: 2}]", "the window is empty"),
            ("provider: l, disk_gb: 500", "lambda does not support `disk_gb`"),
            ("providers: [{name: l, disk_type: ssd}]", "does not support `disk_type`"),
        ] {
            let text = refusal(&format!(
                "providers: {{c: {{type: fake}}, l: {{type: lambda, api_key_env: K}}}}\n\
                 pools: {{a: {{instance_type: t, max_nodes: 4, {keys}}}}}"
            ));
            assert!(text.contains(expected), "{keys}: {text}");
        }
    }
}
