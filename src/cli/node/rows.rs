use navarch_fleet::NodeState;
use navarch_proto::api::{
    DecidingEvent, GpuInfo, HealthStatus, NodeCondition, NodeHold, NodeInfo, NodeStatus,
};

use crate::{
    choices::short,
    operation,
    output::{Cell, CellStyle, Column, Record, age, labels},
};

impl Record for NodeInfo {
    const MESSAGE: &'static str = "navarch.NodeInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("ID"),
        Column::always("Status"),
        Column::always("Health"),
        Column::always("Pool"),
        Column::always("Provider"),
        Column::always("Region"),
        Column::wide("Zone"),
        Column::always("Instance type"),
        Column::always("GPUs"),
        Column::always("Heartbeat"),
        Column::wide("Registered"),
        Column::wide("Instance"),
        Column::wide("Hostname"),
        Column::wide("Labels"),
        Column::wide("Reason"),
    ];

    fn name(&self) -> String {
        self.node_id.clone()
    }

    fn cells(&self, now_ms: u64) -> Vec<Cell> {
        let metadata = self.metadata.clone().unwrap_or_default();
        vec![
            self.node_id.as_str().into(),
            state_cell(self),
            health(self),
            self.pool.as_str().into(),
            self.provider.as_str().into(),
            self.region.as_str().into(),
            self.zone.as_str().into(),
            self.instance_type.as_str().into(),
            self.gpus.len().to_string().into(),
            age::age(self.last_heartbeat.as_ref(), now_ms).into(),
            age::age(self.registered_at.as_ref(), now_ms).into(),
            self.instance_id.as_str().into(),
            metadata.hostname.into(),
            labels(&metadata.labels).into(),
            reason(self).into(),
        ]
    }

    fn details(&self, now_ms: u64) -> Vec<(&'static str, Cell)> {
        let metadata = self.metadata.clone().unwrap_or_default();
        let mut pairs: Vec<_> = Self::COLUMNS
            .iter()
            .map(|column| column.header)
            .zip(self.cells(now_ms))
            .filter(|(header, _)| *header != "GPUs")
            .collect();
        pairs.extend([
            ("Internal IP", metadata.internal_ip.into()),
            ("External IP", metadata.external_ip.into()),
            ("Kernel", metadata.kernel_version.into()),
            ("Incarnation", self.incarnation.to_string().into()),
            ("Revision", self.revision.to_string().into()),
            ("GPUs", self.gpus.len().to_string().into()),
        ]);
        if !self.scheduler_labels.is_empty() {
            pairs.push(("Kubernetes labels", labels(&self.scheduler_labels).into()));
        }
        let location = self.location.clone().unwrap_or_default();
        for (label, value, source) in [
            ("Location", location.path, location.path_source),
            ("NVLink domain", location.nvlink_domain, location.nvlink_source),
        ] {
            if !value.is_empty() {
                pairs.push((label, format!("{value} (source: {source})").into()));
            }
        }
        if !self.cordoned_in_scheduler.is_empty() {
            pairs.push(("Cordoned in scheduler", self.cordoned_in_scheduler.as_str().into()));
        }
        if !self.waits_for.is_empty() {
            pairs.push(("Waits for", self.waits_for.as_str().into()));
        }
        if !self.health_rule.is_empty() {
            pairs.push(("Decided by", self.health_rule.as_str().into()));
        }
        if !self.health_also_found_by.is_empty() {
            pairs.push(("Also found by", self.health_also_found_by.join(", ").into()));
        }
        pairs.extend(self.health_event.as_ref().map(|event| ("Event", event_line(event).into())));
        pairs.extend(self.conditions.iter().map(|one| ("Condition", condition_line(one, now_ms))));
        pairs.extend(self.holds.iter().map(|one| ("Hold", hold_line(one, now_ms))));
        pairs.extend(self.operation.as_ref().map(|one| ("Operation", operation::rows::line(one))));
        pairs.extend(self.gpus.iter().map(|gpu| ("GPU", gpu_line(gpu).into())));
        pairs
    }
}

/// Returns the node's state, followed by the most important fact that the state hides.
pub(crate) fn state_cell(node: &NodeInfo) -> Cell {
    let state = NodeState::of_info(node);
    let detail = match state {
        NodeState::Unhealthy if node.lost => " (lost)",
        NodeState::Unhealthy if node.silent => " (silent)",
        NodeState::Cordoned if node.status() == NodeStatus::Active => " (in scheduler)",
        _ if !state.is_failed() => "",
        _ if node.drained => " (drained)",
        _ if node.status() == NodeStatus::Draining => " (draining)",
        _ if node.spare => " (spare)",
        _ if node.status() == NodeStatus::Cordoned => " (cordoned)",
        _ => "",
    };
    Cell::styled(format!("{state}{detail}"), state_style(state))
}

/// Returns the reason for the node's state. The API's `reason` is only that of its status, which
/// ignores warnings, overdue heartbeats and the scheduler, and can hide a fault.
fn reason(node: &NodeInfo) -> String {
    let (state, outage) = (NodeState::of_info(node), outage_reason(node));
    match node.status() {
        _ if state == NodeState::Degraded => warnings(node),
        NodeStatus::Active if state.is_out_of_service() => outage.to_owned(),
        _ if !state.is_failed() || node.reason.contains(outage) => node.reason.clone(),
        _ if node.reason.is_empty() => outage.to_owned(),
        NodeStatus::Cordoned | NodeStatus::Draining => format!("{outage}; {}", node.reason),
        _ => node.reason.clone(),
    }
}

/// Describes why a node is degraded.
fn warnings(node: &NodeInfo) -> String {
    let named = |NodeCondition { rule, message, .. }: &NodeCondition| match message.contains(rule) {
        true => message.clone(),
        false => format!("{rule}: {message}"),
    };
    let all: Vec<_> = node.conditions.iter().map(named).collect();
    if all.is_empty() { node.health_rule.clone() } else { all.join("; ") }
}

/// Returns why a node is out of service.
pub(crate) fn outage_reason(node: &NodeInfo) -> &str {
    match NodeState::of_info(node) {
        NodeState::Silent | NodeState::Lost => "no heartbeat",
        NodeState::Unconfirmed => "no report since the restore",
        NodeState::NotReady => "the scheduler cannot use the node",
        NodeState::Cordoned if !node.cordoned_in_scheduler.is_empty() => {
            &node.cordoned_in_scheduler
        }
        _ => node.unhealthy_reasons.first().unwrap_or(&node.reason),
    }
}

pub(crate) fn state_style(state: NodeState) -> CellStyle {
    match state {
        NodeState::Active => CellStyle::Good,
        NodeState::Spare | NodeState::Kept | NodeState::Terminated => CellStyle::Plain,
        _ if state.is_failed() => CellStyle::Bad,
        _ => CellStyle::Warning,
    }
}

/// Returns the Health cell. An uncleared fault, such as an XID error, overrides the latest report.
fn health(node: &NodeInfo) -> Cell {
    let has_fault = !node.unhealthy_reasons.is_empty();
    let status = match NodeState::of_info(node) {
        NodeState::Unconfirmed => HealthStatus::Unknown,
        _ if has_fault => HealthStatus::Unhealthy,
        NodeState::Silent => HealthStatus::Unknown,
        _ => node.health_status(),
    };
    let style = match status {
        HealthStatus::Healthy => CellStyle::Good,
        HealthStatus::Degraded => CellStyle::Warning,
        HealthStatus::Unhealthy => CellStyle::Bad,
        HealthStatus::Unknown => CellStyle::Plain,
    };
    Cell::styled(short(status.as_str_name(), "HEALTH_STATUS"), style)
}

/// Formats the event that decided a node's health, such as `xid 79 on GPU 3 (GPU-1), reported
/// 2026-01-01T00:00:00Z: fallen off the bus`.
fn event_line(event: &DecidingEvent) -> String {
    let kind = short(event.event_type().as_str_name(), "HEALTH_EVENT_TYPE");
    let code = if event.code > 0 { format!(" {}", event.code) } else { String::new() };
    let uuid = match event.gpu_uuid.as_str() {
        "" => String::new(),
        uuid => format!(" ({uuid})"),
    };
    let at = event.reported_at.map(|at| format!(", reported {at}")).unwrap_or_default();
    let message = match event.message.as_str() {
        "" => String::new(),
        message => format!(": {message}"),
    };
    format!("{kind}{code} on GPU {}{uuid}{at}{message}", event.gpu_index)
}

/// Formats a condition, such as `fault (check nvml, for 5m, overridden): GPU 3 is missing`.
fn condition_line(condition: &NodeCondition, now_ms: u64) -> Cell {
    let NodeCondition { class, source, rule, message, .. } = condition;
    let mut facts = vec![format!("{source} {rule}").trim_end().to_owned()];
    facts.extend(condition.first_seen.map(|at| format!("for {}", age::age(Some(&at), now_ms))));
    facts.extend(condition.interrupts_at.map(|at| format!("due {at}")));
    facts.extend(condition.unknown.then(|| "unknown".to_owned()));
    facts.extend(condition.overridden.then(|| "overridden".to_owned()));
    format!("{class} ({}): {message}", facts.join(", ")).into()
}

/// Formats a reason why a node is unschedulable, such as `operator ada, for 5m, expires in 3h: new
/// cables`.
fn hold_line(hold: &NodeHold, now_ms: u64) -> Cell {
    let mut facts = vec![format!("{} {}", hold.owner, hold.name).trim_end().to_owned()];
    facts.extend(hold.since.map(|at| format!("for {}", age::age(Some(&at), now_ms))));
    facts.extend(hold.until.map(|at| format!("expires in {}", age::ahead(Some(&at), now_ms))));
    let separator = if hold.reason.is_empty() { "" } else { ": " };
    format!("{}{separator}{}", facts.join(", "), hold.reason).into()
}

fn gpu_line(gpu: &GpuInfo) -> String {
    const GIB: i64 = 1 << 30;
    let memory = match gpu.memory_total {
        ..=0 => "(memory unknown)".to_owned(),
        bytes => format!("{} GiB", bytes / GIB),
    };
    format!(
        "{} {} {memory} {} {} driver {}",
        gpu.index, gpu.name, gpu.uuid, gpu.pci_bus_id, gpu.driver_version
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_with_an_uncleared_fault_is_shown_as_unhealthy_despite_a_healthy_last_report() {
        let mut node =
            NodeInfo { health_status: HealthStatus::Healthy.into(), ..NodeInfo::default() };
        assert_eq!(health(&node).text(), "healthy");
        node.unhealthy_reasons.push("XID 79".to_owned());
        assert_eq!(health(&node).text(), "unhealthy");
    }

    fn shown_reason(node: &NodeInfo) -> String {
        node.cells(0).last().unwrap().text().to_owned()
    }

    fn node_in(state: &str, status: NodeStatus, reason: &str) -> NodeInfo {
        let (state, reason) = (state.to_owned(), reason.to_owned());
        NodeInfo { state, status: status.into(), reason, ..NodeInfo::default() }
    }

    #[test]
    fn degraded_node_shows_its_warnings_as_its_reason() {
        let mut node = node_in("degraded", NodeStatus::Active, "uncordoned by an operator");
        node.health_rule = "thermal".to_owned();
        assert_eq!(shown_reason(&node), "thermal");
        let warning = |rule: &str, message: &str| NodeCondition {
            rule: rule.to_owned(),
            message: message.to_owned(),
            ..NodeCondition::default()
        };
        node.conditions =
            vec![warning("thermal", "rule thermal: hot"), warning("disk", "91% full")];
        assert_eq!(shown_reason(&node), "rule thermal: hot; disk: 91% full");
    }

    #[test]
    fn reason_of_a_node_explains_its_state_and_not_only_its_status() {
        let faulty = |status, reason| NodeInfo {
            unhealthy_reasons: vec!["raid: broken".to_owned()],
            ..node_in("unhealthy", status, reason)
        };
        for (node, expected) in [
            (node_in("active", NodeStatus::Active, "done looking"), "done looking"),
            (node_in("silent", NodeStatus::Active, "done looking"), "no heartbeat"),
            (node_in("silent", NodeStatus::Cordoned, "cables"), "no heartbeat; cables"),
            (node_in("silent", NodeStatus::Cordoned, ""), "no heartbeat"),
            (node_in("lost", NodeStatus::Unhealthy, "silent for 2m"), "silent for 2m"),
            (node_in("cordoned", NodeStatus::Cordoned, "cables"), "cables"),
            (faulty(NodeStatus::Draining, "swap it"), "raid: broken; swap it"),
            (faulty(NodeStatus::Draining, "repair: raid: broken"), "repair: raid: broken"),
        ] {
            assert_eq!(shown_reason(&node), expected);
        }
    }

    #[test]
    fn node_with_an_overdue_heartbeat_is_shown_as_silent_until_it_is_lost() {
        let silent = |status: NodeStatus| NodeInfo {
            status: status.into(),
            silent: true,
            ..NodeInfo::default()
        };
        for (node, expected) in [
            (silent(NodeStatus::Active), "silent"),
            (silent(NodeStatus::Cordoned), "silent (cordoned)"),
            (silent(NodeStatus::Draining), "silent (draining)"),
            (NodeInfo { spare: true, ..silent(NodeStatus::Cordoned) }, "silent (spare)"),
            (NodeInfo { lost: true, ..silent(NodeStatus::Unhealthy) }, "lost"),
        ] {
            assert_eq!(state_cell(&node).text(), expected);
        }
    }
}
