use std::collections::BTreeSet;

use navarch_agent_protocol::dcgm::{Incident, Problem, list};

use crate::outbox::{DcgmState, GpuItem};

/// DCGM 3 cuts a health report off after this many incidents (`DCGM_HEALTH_WATCH_MAX_INCIDENTS`).
const TRUNCATED_AT: usize = 64;

/// Decides which of DCGM's incidents are faults that have not been reported yet.
#[derive(Clone, Debug)]
pub(super) struct Monitor {
    /// The state that is persisted across agent restarts.
    pub(super) state: DcgmState,
    /// The incidents of the last poll, other than XIDs.
    reported: BTreeSet<Incident>,
    /// Whether the machine booted so recently that its NVLinks may still be initializing.
    pub(super) is_booting: bool,
}

impl Monitor {
    /// Resumes from the saved state if it was saved during this boot. The state is never treated as
    /// current if the boot ID is unknown (empty).
    pub(super) fn resume(saved: Option<DcgmState>, boot: String) -> Self {
        let state = match saved.unwrap_or_default() {
            saved if !boot.is_empty() && saved.boot == boot => saved,
            DcgmState { links_lost, .. } => DcgmState { boot, links_lost, ..DcgmState::default() },
        };
        Self { state, reported: BTreeSet::new(), is_booting: false }
    }

    /// Makes the next poll report every failure that a repair did not fix. XIDs are exempt, because
    /// DCGM lists an XID until its host engine restarts, even if the GPU has been reset
    /// (`m_gpuXidHistory` in `DcgmHealthWatch.cpp`).
    pub(super) fn repaired(&mut self) {
        self.reported.clear();
    }

    /// Returns the incidents to report. `links_up` is `None` if the NVLink states could not be
    /// read. It must be read before `incidents`, or a link that came up between the two readings
    /// would appear to have gone down.
    pub(super) fn poll(
        &mut self,
        links_up: Option<BTreeSet<GpuItem>>,
        incidents: Vec<Incident>,
    ) -> Vec<Incident> {
        self.record_links(links_up, &incidents);
        let (mut xids, mut others, mut new) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
        for incident in incidents.into_iter().filter_map(|incident| self.with_evidence(incident)) {
            let is_new = match incident.problem {
                Problem::Xid(number) => {
                    let xid = GpuItem { gpu: incident.gpu, number };
                    xids.insert(xid) && !self.state.xids.contains(&xid)
                }
                _ => others.insert(incident.clone()) && !self.reported.contains(&incident),
            };
            if is_new {
                new.push(incident);
            }
        }
        self.state.xids = xids.into_iter().collect();
        self.reported = others;
        new
    }

    fn record_links(&mut self, links_up: Option<BTreeSet<GpuItem>>, incidents: &[Incident]) {
        let state = &mut self.state;
        if let Some(mut up) = links_up {
            up.extend(&state.links_up);
            (state.links_up, state.has_link_states) = (up.into_iter().collect(), true);
        }
        let (mut down, mut others) = (Vec::new(), 0);
        for Incident { gpu, problem, .. } in incidents {
            match problem {
                Problem::LinksDown(links) => {
                    down.extend(links.iter().map(|&number| GpuItem { gpu: *gpu, number }));
                }
                _ => others += 1,
            }
        }
        if down.len() + others == TRUNCATED_AT {
            return;
        }
        match state.has_report {
            true => state.links_always_down.retain(|link| down.contains(link)),
            false => (state.links_always_down, state.has_report) = (down.clone(), true),
        }
        let mut lost: BTreeSet<_> = down.into_iter().filter(|link| self.was_up(*link)).collect();
        lost.extend(self.state.links_lost.iter().filter(|_| self.is_booting));
        self.state.links_lost = lost.into_iter().collect();
    }

    /// Returns whether an NVLink should be up: it was up earlier in this boot, or it failed in an
    /// earlier boot and has had time to come back. DCGM's link states are used if available,
    /// because a link that its health report does not list as down may just be disabled (as with
    /// MIG).
    fn was_up(&self, link: GpuItem) -> bool {
        match self.state.has_link_states {
            _ if !self.is_booting && self.state.links_lost.contains(&link) => true,
            true => self.state.links_up.contains(&link),
            false => self.state.has_report && !self.state.links_always_down.contains(&link),
        }
    }

    /// Turns an incident about NVLinks that were up and went down into a failure. Ignores links
    /// that were never up, as on a PCIe card without a bridge.
    fn with_evidence(&self, incident: Incident) -> Option<Incident> {
        let Problem::LinksDown(down) = &incident.problem else { return Some(incident) };
        let was_up = |&number: &u32| self.was_up(GpuItem { gpu: incident.gpu, number });
        let lost: BTreeSet<u32> = down.iter().copied().filter(was_up).collect();
        let text = format!("NVLinks that were up earlier are down: {}", list(&lost));
        (!lost.is_empty()).then_some(Incident { problem: Problem::Failure, text, ..incident })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn monitor() -> Monitor {
        Monitor::resume(None, "boot-1".to_owned())
    }

    fn restart(monitor: &Monitor, boot: &str) -> Monitor {
        Monitor::resume(Some(monitor.state.clone()), boot.to_owned())
    }

    fn up(links: &[u32]) -> Option<BTreeSet<GpuItem>> {
        Some(links.iter().map(|&number| GpuItem { gpu: 0, number }).collect())
    }

    fn down(links: impl IntoIterator<Item = u32>) -> Vec<Incident> {
        let message = |link| format!("GPU 0's NvLink link {link} is currently down");
        let text: Vec<_> = links.into_iter().map(message).collect();
        Incident::parse(0, "NVLINK system", "failure", &text.join(", "))
    }

    fn problems(incidents: Vec<Incident>) -> Vec<Problem> {
        incidents.into_iter().map(|incident| incident.problem).collect()
    }

    #[test]
    fn down_nvlink_is_a_failure_only_if_the_link_was_up_since_the_last_boot() {
        let mut monitor = monitor();
        assert_eq!(monitor.poll(up(&[2, 3]), down([0, 1])), []);
        let lost = restart(&monitor, "boot-1").poll(up(&[2]), down([0, 1, 3]));
        assert!(lost[0].text.ends_with("are down: 3"), "{lost:?}");
        assert_eq!(problems(lost), [Problem::Failure]);
        assert_eq!(restart(&monitor, "boot-2").poll(up(&[2]), down([0, 1, 3])), []);
    }

    #[test]
    fn nvlink_that_stays_down_across_a_reboot_is_reported_as_failed_after_boot_completes() {
        let mut before = monitor();
        before.poll(up(&[1, 2]), down([0]));
        assert_eq!(problems(before.poll(up(&[]), down([0, 1, 2]))), [Problem::Failure]);
        let mut after = Monitor { is_booting: true, ..restart(&before, "boot-2") };
        assert_eq!(after.poll(up(&[]), down([0, 1, 2])), []);
        after.is_booting = false;
        let lost = after.poll(up(&[1]), down([0, 2]));
        assert!(lost[0].text.ends_with("are down: 2"), "{lost:?}");
        assert_eq!(after.poll(up(&[1, 2]), down([0])), []);
        assert_eq!(after.state.links_lost, []);
    }

    #[test]
    fn nvlink_that_was_never_up_is_not_a_failure_when_reported_down() {
        let mut monitor = monitor();
        assert_eq!(monitor.poll(up(&[]), Vec::new()), []);
        assert_eq!(monitor.poll(None, down([0, 1])), []);
    }

    #[test]
    fn nvlink_loss_is_detected_from_health_reports_if_link_status_is_unavailable() {
        let mut monitor = monitor();
        assert_eq!(monitor.poll(None, down([0, 1])), []);
        assert_eq!(monitor.poll(None, down([0])), []);
        assert_eq!(problems(monitor.poll(None, down([0, 1]))), [Problem::Failure]);
        let mut truncated = self::monitor();
        assert_eq!(truncated.poll(None, down(0..64)), []);
        assert_eq!(truncated.poll(None, down(1..65)), []);
    }

    #[test]
    fn after_node_repair_dcgm_monitor_reports_ongoing_failures_again_but_not_old_xids() {
        let text =
            "Detected 1 volatile double-bit ECC error(s) in GPU 0., Detected XID 95 for GPU 0";
        let both = || Incident::parse(0, "Memory system", "failure", text);
        let mut monitor = monitor();
        assert_eq!(problems(monitor.poll(None, both())), [Problem::Failure, Problem::Xid(95)]);
        assert_eq!(monitor.poll(None, both()), []);
        monitor.repaired();
        assert_eq!(problems(monitor.poll(None, both())), [Problem::Failure]);
        assert_eq!(problems(restart(&monitor, "boot-1").poll(None, both())), [Problem::Failure]);
        // DCGM restarted and no longer lists the XID, so the next XID that DCGM lists counts as
        // new.
        assert_eq!(monitor.poll(None, Vec::new()), []);
        assert_eq!(monitor.poll(None, both()).len(), 2);
    }
}
