//! The requests that a machine's agent sends.

use navarch_agent_protocol::{
    idle_wait::Processes,
    machine_checks::{Rule, problem},
};
use navarch_fleet::{
    AGENT_LABEL, GPU_PROCESSES_LABEL, NVLINK_LABEL, PROGRAMS_LABEL, REPAIR_LABEL, TOPOLOGY_LABEL,
};
use navarch_proto::api::{
    GpuInfo, GpuMetrics, GpuProcesses, GpuUse, HealthCheckResult, HealthEvent, HealthEventType,
    HealthStatus, HeartbeatRequest, MachineChecks, NodeMetadata, NodeMetrics, NoticeSet,
    RegisterNodeRequest, ReportHealthRequest,
};
use navarch_provider::labels;

use super::{
    ANNOUNCEMENT, FLAWED_UPGRADE, MAINTENANCE_WINDOW, Machine, Notice, UPGRADE, machine::GPUS,
};
use crate::swarm::{
    scenario::NoticeKind,
    setup::{BURN_IN, INSTANCE_TYPE},
    time::SECOND,
};

impl Machine {
    pub(crate) fn registration(&self, allows_repairs: bool) -> RegisterNodeRequest {
        let gpu = |index: u32| GpuInfo {
            index: index.cast_signed(),
            uuid: self.gpu_uuid(index),
            ..GpuInfo::default()
        };
        let mut labels = (*self.labels).clone();
        if allows_repairs {
            labels.insert(REPAIR_LABEL.to_owned(), "reset-gpu,reboot".to_owned());
        }
        if !self.has_blind_agent {
            labels.insert(GPU_PROCESSES_LABEL.to_owned(), "true".to_owned());
            labels.insert(navarch_fleet::SINGLE_RESET_LABEL.to_owned(), "true".to_owned());
            labels.insert(AGENT_LABEL.to_owned(), env!("CARGO_PKG_VERSION").to_owned());
            labels
                .insert(PROGRAMS_LABEL.to_owned(), format!("{UPGRADE},{FLAWED_UPGRADE},{BURN_IN}"));
            labels.insert(navarch_fleet::ACTIVE_CHECKS_LABEL.to_owned(), "true".to_owned());
        }
        if let Some(rack) = self.rack {
            labels.insert(TOPOLOGY_LABEL.to_owned(), format!("spine-{}/leaf-{rack}", rack / 2));
            labels.insert(NVLINK_LABEL.to_owned(), format!("rack-{rack}"));
        }
        RegisterNodeRequest {
            node_id: self.id.clone(),
            provider: labels.get(labels::PROVIDER).cloned().unwrap_or_default(),
            region: "eu".to_owned(),
            instance_type: INSTANCE_TYPE.to_owned(),
            gpus: (0..GPUS).map(gpu).collect(),
            metadata: Some(NodeMetadata {
                hostname: self.id.clone(),
                boot_id: self.boots.to_string(),
                labels,
                ..NodeMetadata::default()
            }),
            ..RegisterNodeRequest::default()
        }
    }

    pub(crate) fn heartbeat(&mut self, now: u64) -> HeartbeatRequest {
        let processes = self.processes(now);
        let in_use = matches!(processes, Processes::Listed(1..));
        let error = if processes == Processes::Unknown { "the driver is not loaded" } else { "" };
        let mut report =
            GpuProcesses { in_use, error: error.to_owned(), ..GpuProcesses::default() };
        // Only the agents of even-numbered machines know whose processes they see.
        report.has_uses = self.number.is_multiple_of(2) && self.all_jobs().all(|job| job.is_mapped);
        for job in self
            .all_jobs()
            .filter(|job| job.uses_gpus && job.is_mapped && self.number.is_multiple_of(2))
        {
            let held = (0..GPUS).zip(job.gpus).filter(|(_, is_held)| *is_held);
            report.uses.extend(held.map(|(index, _)| GpuUse {
                gpu_uuid: self.gpu_uuid(index),
                job: job.number.to_string(),
                seen_ms: now,
                is_current: true,
            }));
        }
        let utilization_percent = if in_use { 95.0 } else { 0.0 };
        let gpu = GpuMetrics { utilization_percent, ..GpuMetrics::default() };
        (self.heartbeat_at, self.reported_process) = (now, in_use);
        HeartbeatRequest {
            node_id: self.id.clone(),
            metrics: Some(NodeMetrics { gpu_metrics: vec![gpu], ..NodeMetrics::default() }),
            gpu_processes: (!self.has_blind_agent).then_some(report),
            ..HeartbeatRequest::default()
        }
    }

    /// Returns whether the agent has yet to report a fault, or a new or ended interruption notice.
    pub(crate) fn has_unreported(&self, now: u64) -> bool {
        let has_changed = |notice: &Notice| match notice.is_active(now) {
            true => !notice.is_sent,
            false => notice.reported_at.is_some() && notice.end_reported_at.is_none(),
        };
        self.faults.iter().any(|fault| fault.reported_at.is_none())
            || self.notices.iter().any(has_changed)
    }

    /// Builds a health report. XIDs and interruption notices are events, which an agent
    /// sends once. It also lists all current notices.
    pub(crate) fn report(&mut self, now: u64) -> ReportHealthRequest {
        let checks_machine = self.number % 2 == 1;
        let mut results = if checks_machine { self.machine_checks(now) } else { Vec::new() };
        let fails =
            if checks_machine { self.driver_unloaded_until > now } else { self.fails_check(now) };
        let status = if fails { HealthStatus::Unhealthy } else { HealthStatus::Healthy };
        let check = HealthCheckResult {
            check_name: "nvml".to_owned(),
            status: status.into(),
            message: if fails { "a GPU does not respond" } else { "" }.to_owned(),
            ..HealthCheckResult::default()
        };
        let (mut events, mut notices, gpu) = (Vec::new(), Vec::new(), self.gpu_uuid(0));
        for fault in self.faults.iter_mut().filter(|fault| fault.reported_at.is_none()) {
            fault.reported_at = Some(now);
            if fault.xid().is_some() {
                (self.owes_test, self.event_at) = (true, now);
            }
            match fault.xid() {
                Some(79) => self.stopped_in_boot = Some(self.boots),
                Some(48 | 119) => self.halted_in_boot = Some(self.boots),
                _ => {}
            }
            events.extend(fault.xid().map(|code| HealthEvent {
                gpu_uuid: gpu.clone(),
                event_type: HealthEventType::Xid.into(),
                metrics: [("xid_code".to_owned(), code.to_string())].into(),
                message: format!("XID {code}"),
                event_id: format!("{code}-{now}"),
                ..HealthEvent::default()
            }));
        }
        for notice in &mut self.notices {
            if notice.is_active(now) {
                notices.push(notice.event());
                if !std::mem::replace(&mut notice.is_sent, true) {
                    notice.reported_at.get_or_insert(now);
                    events.push(notice.event());
                }
            } else {
                notice.end_reported_at.get_or_insert(now);
            }
        }
        (self.reported_at, self.has_news) = (now, false);
        let notices = Some(NoticeSet { events: notices });
        self.reported_failure = fails || !results.is_empty();
        self.is_failure_overridden &= self.reported_failure;
        results.push(check);
        ReportHealthRequest {
            node_id: self.id.clone(),
            results,
            events,
            notices,
            ..Default::default()
        }
    }

    /// Returns the machine check results, which only odd-numbered machines report: `port-down` for
    /// a fault without an XID, and `disk-full` for a full disk.
    fn machine_checks(&self, now: u64) -> Vec<HealthCheckResult> {
        let of_check = |name: &str| Rule::of(name, &MachineChecks::default());
        let port = self.faults.iter().find(|fault| fault.fails_check()).map(|fault| {
            let rule = of_check("port-down");
            let waits = fault.reported_at.is_none_or(|at| now < at + rule.hold_for_ms);
            problem(("port-down", "mlx5_0/1"), "a port is down", rule.action, waits)
        });
        let disk = (self.disk_full_until > now).then(|| {
            problem(("disk-full", "/"), "a disk is full", of_check("disk-full").action, false)
        });
        port.into_iter().chain(disk).collect()
    }
}

impl Notice {
    fn event(&self) -> HealthEvent {
        let kind = if self.kind == NoticeKind::Reclaim { "reclaim" } else { "maintenance" };
        let mut metrics =
            vec![("notice", kind.to_owned()), ("notice_at", (self.at / SECOND).to_string())];
        if self.kind == NoticeKind::Reboot {
            metrics.push(("notice_kind", "reboot".to_owned()));
            metrics.push(("notice_until", ((self.at + MAINTENANCE_WINDOW) / SECOND).to_string()));
        }
        HealthEvent {
            gpu_index: -1,
            message: format!("{ANNOUNCEMENT} {kind}"),
            metrics: metrics.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
            ..HealthEvent::default()
        }
    }
}
