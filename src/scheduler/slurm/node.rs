use std::collections::BTreeMap;

use navarch_proto::fleet::NodeShape;
use serde::Deserialize;

use super::{
    job::Number,
    resources::{GPU, generic},
};
use crate::{
    LiftableCordon, Mark, Meaning, OWN_REASON, SchedulerNode,
    marks::{self, Place},
    shape::label_values,
    waiting::{CPU, MEMORY},
};

/// The reason that Navarch sets when it resumes a node. Slurm would otherwise keep Navarch's old
/// reason, and the node would appear cordoned by Navarch if it later went down.
pub(super) const RELEASED: &str = "released by navarch";

/// The text after [`OWN_REASON`] in the reason with which `docs/slurm.md` has machines join.
const JOINING: &str = "joining";

/// The start of the reason of a node that is kept for a job, before the job's number.
pub(super) const KEPT: &str = "navarch: kept for job ";

/// The end of that reason on a node that was down already. An eviction sets a node down, and it stays so
/// as a spare, because only a resume ends that state.
pub(super) const WAS_DOWN: &str = " (spare)";

/// The reason for a node that was drained while it was kept. Slurm and NHC leave the earlier reason in
/// place, so the cause is known only from their logs.
const DRAINED_WHILE_KEPT: &str = "drained by Slurm or a health check; see their logs";

/// The reasons that Slurm's daemons set by themselves, without the details that some have in
/// parentheses. Source: `node_mgr.c`, `ping_nodes.c`, `agent.c`, `job_mgr.c`, `proc_req.c` and
/// `power_save.c` of slurmctld, and the callers of `stepd_drain_node`, in Slurm 26.11.
const AUTOMATIC_REASONS: [&str; 16] = [
    "ResumeTimeout reached",
    "NO NETWORK ADDRESS FOUND",
    "Job env setup error",
    "Kill task failed",
    "Job step not running",
    "batch job complete failure",
    "Duplicate jobid",
    "SlurmdSpoolDir is full",
    "switch_g_job_postfini failed",
    "Bad core count",
    "Low socket*core*thread count",
    "Low CPUs",
    "Low RealMemory",
    "Low TmpDisk",
    "CoreSpec differ",
    "Could not unpack gres data",
];

/// The automatic reasons for a machine that was away, from the same source.
const OUTAGE_REASONS: [&str; 2] = ["Not responding", "Node unexpectedly rebooted"];
/// The automatic reasons for a failure of the site's scripts, from the same source.
const SCRIPT_REASONS: [&str; 4] =
    ["Prolog error", "Epilog error", "Prolog/Epilog failure", DRAINED_WHILE_KEPT];
/// The states of a reboot or shutdown that was requested in Slurm, which may keep an older reason.
const REQUESTED_STATES: [&str; 4] =
    ["REBOOT_REQUESTED", "REBOOT_ISSUED", "POWER_DOWN", "POWERING_DOWN"];

/// The drain reasons that Slurm sets, after a resource name such as `gres/gpu`, when a node
/// registers with invalid generic resources. Source: `src/interfaces/gres.c` in Slurm 26.11.
const GRES_REASONS: [&str; 5] = [
    "count too low",
    "count reported lower than configured",
    "count changed and jobs are using them",
    "type changed and jobs are using them",
    "type",
];

fn is_automatic_reason(reason: &str) -> bool {
    let reason = match reason.split_once(" (") {
        // Slurm's details are IDs and counts. Other text may be an administrator's.
        Some((reason, details)) if details.ends_with(')') && details.contains(['=', '<', '>']) => {
            reason
        }
        Some((reason, _)) if reason.starts_with("gres/") => reason,
        _ => reason,
    };
    match reason.strip_prefix("gres/").and_then(|gres| gres.split_once(' ')) {
        Some((_, problem)) => {
            GRES_REASONS.contains(&problem) || problem.ends_with("doesn't match socket boundaries.")
        }
        None => AUTOMATIC_REASONS
            .iter()
            .chain(&OUTAGE_REASONS)
            .chain(&SCRIPT_REASONS)
            .any(|one| *one == reason),
    }
}

/// Returns whether `reason` is what remains of `navarch: joining` after its quoting was damaged on
/// the way to `slurmd --conf`. Slurm ends a value at the first space unless it is in double quotes,
/// and keeps all other quotes (`keyvalue_pattern` in `src/common/parse_config.c`). Any further text
/// may be an administrator's, except for the reasons that Slurm appends.
fn is_damaged_join_reason(reason: &str) -> bool {
    let mut parts = reason.split(" : ");
    let first = parts.next().unwrap_or_default().replace(['"', '\'', '\\'], "");
    let rest = first.trim().strip_prefix(OWN_REASON.trim_end()).map(str::trim_start);
    matches!(rest, Some("" | JOINING))
        && parts.flat_map(|part| part.split(", ")).all(is_automatic_reason)
}

/// The fields of a Slurm node that Navarch reads. Source: `v0.0.42_node` in Slurm's OpenAPI
/// specification.
#[derive(Deserialize)]
pub(super) struct Node {
    pub(super) name: String,
    state: Vec<String>,
    #[serde(default)]
    pub(super) reason: String,
    /// Whether Slurm still has the reason of a kept node, and should get `reason` instead.
    #[serde(skip)]
    pub(super) needs_reason: bool,
    #[serde(default)]
    pub(super) reason_changed_at: Number,
    /// When Slurm ends the node's drain by itself.
    #[serde(default)]
    resume_after: Number,
    #[serde(default)]
    instance_id: String,
    #[serde(default)]
    hostname: String,
    #[serde(default)]
    address: String,
    #[serde(default)]
    partitions: Vec<String>,
    #[serde(default)]
    features: Vec<String>,
    #[serde(default)]
    gres: String,
    #[serde(default)]
    gres_used: String,
    #[serde(default)]
    cpus: Number,
    #[serde(default)]
    effective_cpus: Number,
    #[serde(default)]
    real_memory: Number,
    #[serde(default)]
    specialized_memory: Number,
    #[serde(default)]
    slurmd_start_time: Number,
}

impl Node {
    fn is(&self, states: &[&str]) -> bool {
        self.state.iter().any(|state| states.contains(&state.as_str()))
    }

    /// Returns whether the node accepts no new jobs, regardless of who caused that.
    pub(super) fn is_held(&self) -> bool {
        self.is(&["DRAIN", "DOWN", "FAIL", "ERROR"])
    }

    /// Returns when Slurm resumes the node by itself, if it does.
    pub(super) fn resumes_at(&self) -> Option<u64> {
        self.resume_after.0.filter(|at| *at > 0 && self.is_held())
    }

    /// Returns the number of the job for which the node is kept, if it is. A drain ends that, unless
    /// it has a timer, which shows that an older leader has kept the node with it.
    pub(super) fn kept_for(&self) -> Option<u64> {
        let is_kept = (self.is(&["FAIL"]) && !self.is(&["DRAIN"])) || self.resumes_at().is_some();
        let number = self.reason.strip_prefix(KEPT).filter(|_| is_kept && !self.has_request())?;
        number.strip_suffix(WAS_DOWN).or((!self.is_down()).then_some(number))?.parse().ok()
    }

    /// Replaces the reason of a node that is no longer kept. Slurm leaves it in place, which makes the
    /// next drain look like Navarch's.
    pub(super) fn forget_keeping(&mut self) {
        if !self.reason.starts_with(KEPT) || self.kept_for().is_some() {
            return;
        }
        let reason = if self.is_held() && self.has_request() {
            format!("{OWN_REASON}waiting for a requested reboot or shutdown")
        } else if self.is(&["DRAIN"]) && self.resumes_at().is_none() {
            DRAINED_WHILE_KEPT.to_owned()
        } else {
            RELEASED.to_owned()
        };
        self.needs_reason = reason != RELEASED;
        let end = self.reason.find(" : ").unwrap_or(self.reason.len());
        self.reason.replace_range(..end, &reason);
    }

    /// Returns whether a reboot or shutdown has been requested in Slurm. A resume would cancel it.
    /// Source: `update_node` in `node_mgr.c` of slurmctld.
    pub(super) fn has_request(&self) -> bool {
        self.is(&REQUESTED_STATES)
    }

    pub(super) fn is_down(&self) -> bool {
        self.is(&["DOWN"])
    }

    pub(super) fn is_responding(&self) -> bool {
        !self.is(&["NOT_RESPONDING"])
    }

    pub(super) fn assume_responding(&mut self) {
        self.state.retain(|state| state != "NOT_RESPONDING");
    }

    pub(super) fn is_ours(&self) -> bool {
        self.own_reason().is_some()
    }

    /// Returns whether the node has kept Navarch's reason after someone else has resumed it. Slurm would
    /// leave that in place when it drains the node, and the drain would look like Navarch's.
    pub(super) fn has_stale_reason(&self) -> bool {
        !self.is_held() && self.is_ours() && !self.has_request()
    }

    /// Returns the node's reason without Navarch's prefix, or `None` if it is not Navarch's.
    fn own_reason(&self) -> Option<&str> {
        match self.reason != OWN_REASON && is_damaged_join_reason(&self.reason) {
            true => Some(JOINING),
            false => self.reason.strip_prefix(OWN_REASON),
        }
    }

    fn has_prefix(&self, prefixes: &[String]) -> bool {
        !self.is_ours()
            && prefixes.iter().any(|one| !one.is_empty() && self.reason.starts_with(one))
    }

    /// Describes the node's drain if it is automatic, and nothing else keeps jobs away.
    pub(super) fn liftable(&self, prefixes: &[String]) -> Option<LiftableCordon> {
        let is_available =
            !self.is(&["NOT_RESPONDING", "INVALID_REG"]) && !self.is(&REQUESTED_STATES);
        (is_available && self.is_held_automatically(prefixes)).then(|| {
            let is_hidden = self.reason == RELEASED;
            let is_outage = OUTAGE_REASONS.iter().any(|one| self.reason.ends_with(one))
                || (is_hidden && !self.is(&["DRAIN"]));
            let since = self.reason_changed_at.0.filter(|at| *at > 0 && !is_outage);
            LiftableCordon {
                is_from_check: self.has_prefix(prefixes)
                    || SCRIPT_REASONS.iter().any(|one| self.reason.contains(one))
                    || (is_hidden && !is_outage),
                names_cause: self.has_prefix(prefixes),
                since_ms: since.map(|at| at.saturating_mul(1_000)),
            }
        })
    }

    /// Returns whether Slurm or a health check drained the node. Slurm appends its reasons to an
    /// administrator's reason (`set_node_reason` in `node_mgr.c`), so every part of the text must
    /// be one of Slurm's automatic reasons.
    fn is_held_automatically(&self, prefixes: &[String]) -> bool {
        let parts = self.reason.split(" : ").flat_map(|part| part.split(", "));
        let mut reasons = parts.filter(|part| !["", RELEASED].contains(part)).peekable();
        self.is_held()
            && match reasons.peek() {
                Some(_) => self.has_prefix(prefixes) || reasons.all(is_automatic_reason),
                // Slurm keeps an old reason when it drains a node by itself (`_drain_node` in
                // `node_mgr.c`), whereas `scontrol` requires a new one.
                None if self.reason == RELEASED && !self.is(&REQUESTED_STATES) => true,
                None => self.is(&["NOT_RESPONDING", "INVALID_REG"]),
            }
    }

    /// Returns whether Slurm writes this reason over an earlier one, as it does for an invalid
    /// registration (`validate_node_specs` in `node_mgr.c`) and in `stepd_drain_node`.
    fn has_overwriting_reason(&self) -> bool {
        let mut starts = AUTOMATIC_REASONS.iter().chain(&["gres/"]);
        self.is_held_automatically(&[]) && starts.any(|one| self.reason.starts_with(one))
    }

    pub(super) fn is_busy(&self) -> bool {
        self.is(&["ALLOCATED", "MIXED", "COMPLETING"])
    }

    /// Returns the number of the node's GPUs that jobs hold.
    pub(super) fn used_gpus(&self) -> u32 {
        generic(&self.gres_used).get(GPU).and_then(|gpus| u32::try_from(*gpus).ok()).unwrap_or(0)
    }

    /// Returns whether the node is in an active reservation. Source: "Node state codes" in sinfo(1).
    pub(super) fn is_reserved(&self) -> bool {
        self.is(&["RESERVED", "MAINTENANCE"])
    }

    /// Returns whether the node registered itself (`slurmd -Z`) and can therefore be deleted.
    pub(super) fn is_dynamic(&self) -> bool {
        self.is(&["DYNAMIC_NORM"])
    }

    /// Returns the node's strongest mark. A node that has failed to wake up is not asleep.
    fn mark(&self) -> Option<&'static Mark> {
        let has_failed = self.is_down() && self.reason.contains("ResumeTimeout");
        let all = self.state.iter().filter_map(|state| marks::find(Place::SlurmState, state, ""));
        all.filter(|mark| !has_failed || mark.meaning != Meaning::Asleep)
            .max_by_key(|mark| mark.meaning)
    }

    /// Returns why Slurm itself does not use the node, if it does not.
    fn not_ready(&self, prefixes: &[String]) -> Option<String> {
        let flags = self.state.join("+");
        match self.reason.as_str() {
            "" | RELEASED if self.is_held_automatically(prefixes) => {
                Some(format!("its state is {flags}"))
            }
            reason if self.is_held_automatically(prefixes) => Some(format!("{reason} ({flags})")),
            _ => {
                let stays_drained = self.is_held() && self.is_ours() && self.has_request();
                (stays_drained || self.is(&["NOT_RESPONDING", "INVALID_REG"]))
                    .then(|| format!("its state is {flags}"))
            }
        }
    }

    fn shape(&self, labels: &BTreeMap<String, String>) -> Option<NodeShape> {
        let cpus = self.effective_cpus.0.or(self.cpus.0)?;
        let memory = self.real_memory.0?.saturating_sub(self.specialized_memory.0.unwrap_or(0));
        let mut resources = generic(&self.gres);
        resources.insert(CPU.to_owned(), cpus.saturating_mul(1_000));
        resources.insert(MEMORY.to_owned(), memory.saturating_mul(1 << 20));
        Some(NodeShape { resources, labels: label_values(labels), ..NodeShape::default() })
    }

    /// Converts the node to a scheduler node. Its work is added later from the job list.
    pub(super) fn describe(self, prefixes: &[String]) -> SchedulerNode {
        // An `UNKNOWN` node has a machine. After a restart of slurmctld, every idle node has that
        // state until its slurmd answers, and keeps its drain.
        let is_there = !self.is(&["FUTURE", "POWERED_DOWN", "POWERING_UP"]);
        let (mut cordoned_by_us, mut cordoned_by_others, kept_for) = (None, None, self.kept_for());
        match self.own_reason() {
            _ if !self.is_held() || kept_for.is_some() => {}
            Some(reason) => cordoned_by_us = Some(reason.to_owned()),
            None if self.reason.is_empty() || self.reason == RELEASED => {
                cordoned_by_others = Some(format!("{} in Slurm", self.state.join("+")));
            }
            None => cordoned_by_others = Some(self.reason.clone()),
        }
        let labels = self.features.iter().map(|name| (name.clone(), String::new())).collect();
        SchedulerNode {
            not_ready: self.not_ready(prefixes),
            liftable: self.liftable(prefixes),
            gpus: generic(&self.gres).get(GPU).and_then(|gpus| u32::try_from(*gpus).ok()),
            joined_ms: self
                .slurmd_start_time
                .0
                .filter(|at| *at > 0)
                .map(|at| at.saturating_mul(1_000)),
            shape: self.shape(&labels),
            is_there,
            // Slurm sets the `NOT_RESPONDING` flag before `SlurmdTimeout` sets the node DOWN.
            // Source: "Node state codes" in sinfo(1).
            is_responding: is_there && self.is_responding(),
            is_given_up: self.is_down() && !self.is_responding(),
            is_dynamic: self.is_dynamic(),
            cordoned_by_us,
            cordoned_by_others,
            is_cordoned_automatically: self.is_held_automatically(prefixes),
            may_hide_manual_cordon: self.has_overwriting_reason(),
            maintenance: self.mark().map(|mark| mark.text.to_owned()),
            mark: self.mark(),
            has_request: self.has_request(),
            has_stale_mark: self.has_stale_reason(),
            protection: kept_for
                .map(|job| format!("it is kept for job {job}"))
                .or_else(|| self.is_reserved().then(|| "it is in a Slurm reservation".to_owned())),
            kept_for: kept_for.map(|job| job.to_string()),
            labels,
            machine_ids: Vec::from_iter(Some(self.instance_id).filter(|id| !id.is_empty())),
            hosts: [self.hostname, self.address]
                .into_iter()
                .filter(|host| !host.is_empty())
                .collect(),
            partitions: self.partitions,
            name: self.name,
            ..SchedulerNode::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn describe(state: &[&str], reason: &str) -> SchedulerNode {
        let node = json!({ "name": "n1", "state": state, "reason": reason, "instance_id": "i-1" });
        serde_json::from_value::<Node>(node).unwrap().describe(&["NHC:".to_owned()])
    }

    #[test]
    fn slurm_node_state_and_reason_determine_who_cordoned_the_node() {
        let of = |state: &[&str], reason: &str| {
            let node = describe(state, reason);
            (node.cordoned_by_us, node.cordoned_by_others)
        };
        let text = |text: &str| Some(text.to_owned());
        assert_eq!(of(&["MIXED", "DRAIN"], "navarch: XID 79"), (text("XID 79"), None));
        assert_eq!(of(&["IDLE", "DRAIN"], "new cables"), (None, text("new cables")));
        assert_eq!(
            of(&["IDLE"], "navarch: XID 79"),
            (None, None),
            "a resumed node is not cordoned"
        );
        assert_eq!(of(&["DOWN"], "Not responding"), (None, text("Not responding")));
        assert_eq!(of(&["DOWN"], RELEASED), (None, text("DOWN in Slurm")));
    }

    #[test]
    fn own_reason_is_stale_once_the_node_is_resumed() {
        assert!(describe(&["IDLE"], "navarch: XID 79").has_stale_mark);
        assert!(!describe(&["IDLE", "DRAIN"], "navarch: XID 79").has_stale_mark);
        assert!(!describe(&["IDLE"], RELEASED).has_stale_mark);
    }

    #[test]
    fn drain_stays_an_administrators_when_slurm_overwrites_its_reason() {
        let low = "gres/gpu count too low (7 < 8)";
        for (earlier, reason, manual) in [
            ("new GPU", low, Some(format!("new GPU : {low}"))),
            ("new GPU : Low CPUs", "Kill task failed", Some("new GPU : Kill task failed".into())),
            ("new GPU", "NHC: disk", None),
            ("new GPU", "Not responding", None),
            ("a maintenance reservation", low, None),
            (low, low, None),
            ("", low, None),
        ] {
            let mut node = describe(&["IDLE", "DRAIN"], reason);
            node.keep_manual_cordon(earlier);
            assert_eq!(node.is_cordoned_automatically, manual.is_none(), "{earlier}, {reason}");
            assert_eq!(node.liftable.is_some(), manual.is_none(), "{earlier}, {reason}");
            assert_eq!(node.cordoned_by_others.unwrap(), manual.as_deref().unwrap_or(reason));
        }
    }

    #[test]
    fn cordon_is_attributed_to_slurm_only_if_its_reason_has_no_text_from_an_operator() {
        for (reason, is_automatic) in [
            ("Not responding", true),
            ("released by navarch : Not responding", true),
            ("Kill task failed (JobId=17 StepId=0)", true),
            ("Low CPUs, Low RealMemory (reported:1 < 100.00% of configured:2)", true),
            ("gres/gpu count reported lower than configured (7 < 8)", true),
            ("Job step not running", true),
            (
                "gres/gpu GRES core specification 0-7 for node n1 doesn't match socket \
                 boundaries. (Socket 0 is cores 0-15)",
                true,
            ),
            ("new cables : Not responding", false),
            ("Prolog error, keep for the vendor", false),
            ("gres/gpu is being replaced", false),
            ("navarch: XID 79 : Not responding", false),
            ("Reboot ASAP", false),
            ("Epilog error (keep for the vendor)", false),
            ("NHC: check_gpus, 7 of 8 : Not responding", true),
            ("keep, NHC: check_gpus", false),
            ("NHC is being rewritten", false),
            ("", false),
            (RELEASED, true),
        ] {
            let node = describe(&["IDLE", "DRAIN"], reason);
            assert_eq!(node.is_cordoned_automatically, is_automatic, "{reason}");
            assert_eq!(node.liftable.is_some(), is_automatic, "{reason}");
        }
        for state in ["NOT_RESPONDING", "INVALID_REG", "REBOOT_REQUESTED"] {
            assert_eq!(describe(&["DRAIN", state], "NHC: disk").liftable, None, "{state}");
        }
        assert!(describe(&["DOWN", "NOT_RESPONDING"], RELEASED).is_cordoned_automatically);
        assert!(!describe(&["IDLE"], "Not responding").is_cordoned_automatically);
    }

    #[test]
    fn slurm_node_counts_as_responding_unless_it_has_the_not_responding_flag() {
        assert!(describe(&["ALLOCATED"], "").is_responding);
        assert!(describe(&["MIXED", "DRAIN"], "navarch: no heartbeat").is_responding);
        assert!(!describe(&["ALLOCATED", "NOT_RESPONDING"], "").is_responding);
        assert!(!describe(&["DOWN", "NOT_RESPONDING"], "Not responding").is_responding);
    }

    #[test]
    fn slurm_nodes_in_future_or_powered_down_state_have_no_machine() {
        assert!(describe(&["IDLE", "DYNAMIC_NORM"], "").is_there);
        for state in [&["FUTURE"][..], &["IDLE", "CLOUD", "POWERED_DOWN"]] {
            assert!(!describe(state, "").is_there, "{state:?}");
        }
        assert_eq!(describe(&["IDLE"], "").machine_ids, ["i-1"]);
    }

    #[test]
    fn node_keeps_its_machine_and_its_drain_after_a_restart_of_slurmctld() {
        let idle = describe(&["UNKNOWN"], "");
        assert!(idle.is_there && idle.is_responding && idle.not_ready.is_none());
        let drained = describe(&["UNKNOWN", "DRAIN", "NOT_RESPONDING"], "new cables");
        assert!(drained.is_there && !drained.is_responding && !drained.is_cordoned_automatically);
        assert_eq!(drained.cordoned_by_others.as_deref(), Some("new cables"));
    }
}
