//! The vendor's ticket for an incident. Its fields cover those of Microsoft's "Report node
//! health by using Guest Health Reporting", and the identity of the board that NVIDIA needs.

use std::collections::BTreeSet;

use navarch_agent_protocol::process_names;
use navarch_analysis::incident_text;
use navarch_fleet::{IncidentClass, IncidentId};
use navarch_proto::api::{GpuInfo, Incident, IncidentFault, IncidentRepair, ListIncidentsRequest};
use navarch_util::{counted, one_line};
use prost_types::Timestamp;
use serde_json::{Map, Value, json};

/// An incident and the earlier ones of the same hardware, without anything that can name users.
#[derive(Debug)]
pub struct Ticket {
    incident: Incident,
    /// Oldest first, each with only the faults of the ticket's hardware.
    earlier: Vec<Incident>,
}

impl Ticket {
    /// Returns the requests that find the candidates for an incident's history: those of its GPUs,
    /// wherever they were installed, and those of its node.
    pub fn searches(incident: &Incident) -> Vec<ListIncidentsRequest> {
        let gpus = incident.faults.iter().flat_map(|fault| &fault.gpu).map(|gpu| &gpu.uuid);
        let names: BTreeSet<_> =
            gpus.chain([&incident.node_id]).filter(|one| !one.is_empty()).collect();
        let search = |name: &String| ListIncidentsRequest {
            subject: name.clone(),
            class: IncidentClass::Hardware.to_string(),
            page_token: incident.id.clone(),
            ..ListIncidentsRequest::default()
        };
        names.into_iter().map(search).collect()
    }

    /// Creates a ticket. `found` are the results of [`Self::searches`].
    pub fn new(incident: Incident, mut found: Vec<Incident>) -> Self {
        found.sort_by_key(|one| one.id.parse::<IncidentId>().ok());
        found.dedup_by(|one, other| one.id == other.id);
        for one in &mut found {
            let is_same_machine =
                (&one.node_id, &one.machine_id) == (&incident.node_id, &incident.machine_id);
            one.faults.retain(|old| {
                incident.faults.iter().any(|new| match (uuid(old), uuid(new)) {
                    (Some(old), Some(new)) => old == new,
                    _ => {
                        is_same_machine
                            && (&old.name, &old.component) == (&new.name, &new.component)
                    }
                })
            });
        }
        let earlier =
            found.into_iter().filter(|one| !one.faults.is_empty()).map(anonymous).collect();
        Self { incident: anonymous(incident), earlier }
    }

    /// Counts the earlier faults, and names the repairs that did not last.
    fn recurrence(&self) -> Option<String> {
        let faults: usize = self.earlier.iter().map(|one| one.faults.len()).sum();
        let repairs = self.earlier.iter().chain([&self.incident]).flat_map(|one| &one.repairs);
        let failed: Vec<_> =
            repairs.filter(|one| one.outcome == "failed").map(|one| one.action.as_str()).collect();
        let parts = [
            (faults > 0).then(|| counted(faults, "earlier fault")),
            (!failed.is_empty()).then(|| format!("not fixed by {}", failed.join(", "))),
        ];
        Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; "))
            .filter(|text| !text.is_empty())
    }

    fn history(&self) -> Vec<String> {
        let of_incident = |one: &Incident| {
            let faults = one.faults.iter().map(|it| (it.at, format!("Fault: {}", it.message)));
            let repairs = one.repairs.iter();
            let repairs = repairs
                .map(|it| (it.finished_at, format!("Repair: {}", incident_text::repair(it))));
            let line = |(at, text): (Option<Timestamp>, String)| {
                format!(
                    "  {}  {} on {}  {text}",
                    at.map(time).unwrap_or_default(),
                    one.id,
                    one.node_id
                )
            };
            faults.chain(repairs).map(line).collect::<Vec<_>>()
        };
        let mut lines: Vec<_> = self.earlier.iter().flat_map(of_incident).collect();
        if !lines.is_empty() {
            lines.splice(..0, section("Earlier faults of this hardware", Vec::new()));
        }
        lines
    }

    /// Returns the ID by which the provider most likely knows the machine.
    fn resource(&self) -> &str {
        known(&self.incident.machine_id).unwrap_or(&self.incident.node_id)
    }

    fn host_identifiers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.incident.host_identifiers.iter().filter_map(|one| one.split_once('='))
    }

    fn gpus(&self) -> Vec<&GpuInfo> {
        let mut gpus: Vec<_> = self.incident.faults.iter().flat_map(|fault| &fault.gpu).collect();
        gpus.sort_by_key(|gpu| gpu.index);
        gpus.dedup_by(|one, other| one.uuid == other.uuid);
        gpus
    }

    /// Returns the GPU that has taken this one's slot during the incident.
    fn successor(&self, gpu: &GpuInfo) -> Option<&str> {
        let parts = &self.incident.parts;
        let own = parts.iter().find(|one| one.old == gpu.serial_number || one.old == gpu.uuid)?;
        let last = parts.iter().rfind(|one| one.slot == own.slot)?;
        Some(known(&last.new).unwrap_or("an unknown GPU"))
    }

    /// Returns the ticket as plain text.
    pub fn text(&self) -> String {
        let incident = &self.incident;
        let end = incident.ended_at.map(|at| format!("{} ({})", time(at), incident.resolution));
        let fault = match incident_text::fault(incident) {
            name if name == "reported" => "hardware fault".to_owned(),
            name => name,
        };
        let mut lines = vec![format!("Subject: {fault} on {}", self.resource())];
        let mut facts = vec![
            ("Category", incident.class.clone()),
            ("Description", incident.description.clone()),
            ("Started", self.started_at().map(time).unwrap_or_default()),
            ("Ended", end.unwrap_or_else(|| "not yet".to_owned())),
        ];
        facts.extend(self.recurrence().map(|text| ("Recurrence", text)));
        facts.extend(known(&incident.ticket).map(|ticket| ("Ticket", ticket.to_owned())));
        lines.extend(section(&format!("Incident {}", incident.id), facts));
        let mut machine: Vec<(&str, String)> = vec![("Node", incident.node_id.clone())];
        machine.extend(incident_text::machine(&Incident {
            faults: Vec::new(),
            evidence: None,
            ..incident.clone()
        }));
        machine.extend(self.host_identifiers().map(|(name, value)| (name, value.to_owned())));
        lines.extend(section("Machine", machine));
        for gpu in self.gpus() {
            let facts = identity(gpu).map(|(_, label, value)| (label, value.to_owned()));
            let mut facts = Vec::from(facts);
            facts.extend(self.successor(gpu).map(|new| ("Since exchanged for", new.to_owned())));
            lines.extend(section(&format!("GPU {}", gpu.index), facts));
        }
        lines.extend(section("Timeline", Vec::new()));
        let timeline = incident_text::timeline(incident).into_iter();
        lines.extend(timeline.map(|(at, kind, text)| format!("  {}  {kind}: {text}", time(at))));
        lines.extend(self.history());
        let evidence = incident_text::evidence(incident);
        lines.extend(section(
            if evidence.is_empty() { "No logs were collected." } else { "Logs" },
            evidence,
        ));
        lines.iter().map(|line| one_line(line)).collect::<Vec<_>>().join("\n")
    }

    /// Returns the fields, of which the unknown ones are `null`, and the text.
    pub fn value(&self) -> Value {
        let incident = &self.incident;
        let gpus = self.gpus().into_iter().map(|gpu| {
            let fields = identity(gpu).map(|(key, _, value)| (key, json!(value)));
            let slot = [("index", json!(gpu.index)), ("exchanged_for", json!(self.successor(gpu)))];
            Value::from_iter(fields.into_iter().chain(slot))
        });
        let earlier = self.earlier.iter().map(|one| {
            json!({
                "incident_id": one.id,
                "node_id": one.node_id,
                "faults": one.faults.iter().map(fault_value).collect::<Value>(),
                "repairs": one.repairs.iter().map(repair_value).collect::<Value>(),
            })
        });
        let evidence = incident.evidence.as_ref().map(|one| {
            json!({
                "location": one.location,
                "uploaded": one.uploaded,
                "sha256": one.sha256,
                "finished": one.finished,
                "error": one.error,
                "summary": one.summary.lines().collect::<Vec<_>>(),
            })
        });
        let mut value = json!({
            "incident_id": incident.id,
            "ticket": incident.ticket,
            "category": incident.class,
            "fault": incident.fault,
            "description": incident.description,
            "started_at": self.started_at().map(time),
            "ended_at": incident.ended_at.map(time),
            "resolution": incident.resolution,
            "machine": self.machine(),
            "gpus": gpus.collect::<Value>(),
            "faults": incident.faults.iter().map(fault_value).collect::<Value>(),
            "repairs": incident.repairs.iter().map(repair_value).collect::<Value>(),
            "earlier_incidents": earlier.collect::<Value>(),
            "evidence": evidence,
        });
        normalize(&mut value);
        value["text"] = self.text().into();
        value
    }

    /// Returns when the ticket's fault began. The node may have been in maintenance before.
    fn started_at(&self) -> Option<Timestamp> {
        let fault = self.incident.faults.iter().find(|one| one.name == self.incident.fault);
        fault.and_then(|one| one.at).or(self.incident.started_at)
    }

    fn machine(&self) -> Value {
        let incident = &self.incident;
        let identifiers = self.host_identifiers();
        let identifiers: Map<_, _> =
            identifiers.map(|(name, value)| (one_line(name), json!(value))).collect();
        json!({
            "id": self.resource(),
            "node_id": incident.node_id,
            "hostname": incident.hostname,
            "identifiers": identifiers,
            "provider": incident.provider,
            "region": incident.region,
            "zone": incident.zone,
            "instance_type": incident.instance_type,
            "switch_path": incident.switch_path,
            "nvlink_domain": incident.nvlink_domain,
            "driver_version": incident.driver_version,
            "kernel_version": incident.kernel_version,
        })
    }
}

/// Removes an incident's jobs, notes and reasons, which can name users and their work.
fn anonymous(mut incident: Incident) -> Incident {
    let jobs = std::mem::take(&mut incident.jobs);
    let mut names: Vec<&str> = jobs.iter().flat_map(|job| [&*job.name, &*job.user]).collect();
    // A Kubernetes job's ID is its namespace and name. A Slurm job's is only a number.
    names.extend(jobs.iter().flat_map(|job| job.id.split('/')));
    names.retain(|name| name.contains(char::is_alphabetic));
    names.sort_by_key(|name| std::cmp::Reverse(name.len()));
    let anonymous = |text: &str| {
        let lines: Vec<_> = text.lines().map(process_names::remove).collect();
        names.iter().fold(lines.join("\n"), |text, name| without_word(&text, name))
    };
    for fault in &mut incident.faults {
        fault.message = anonymous(&fault.message);
    }
    if let Some(evidence) = &mut incident.evidence {
        evidence.summary = anonymous(&evidence.summary);
    }
    let main = incident.faults.iter().find(|fault| fault.name == incident.fault);
    incident.description = match main.or(incident.faults.first()) {
        Some(fault) => fault.message.clone(),
        None => incident_text::fault(&incident),
    };
    incident.notes.clear();
    incident
}

fn uuid(fault: &IncidentFault) -> Option<&str> {
    known(&fault.gpu.as_ref()?.uuid)
}

fn fault_value(fault: &IncidentFault) -> Value {
    json!({
        "at": fault.at.map(time),
        "name": fault.name,
        "xid": (fault.xid > 0).then_some(fault.xid),
        "gpu_uuid": uuid(fault),
        "component": fault.component,
        "message": fault.message,
    })
}

fn repair_value(repair: &IncidentRepair) -> Value {
    json!({"at": repair.finished_at.map(time), "action": repair.action, "outcome": repair.outcome})
}

/// Returns the JSON key, the label and the value of each fact that identifies a GPU.
fn identity(gpu: &GpuInfo) -> [(&'static str, &'static str, &str); 6] {
    [
        ("model", "Model", gpu.name.as_str()),
        ("serial_number", "Serial number", gpu.serial_number.as_str()),
        ("board_part_number", "Part number", gpu.board_part_number.as_str()),
        ("inforom_version", "InfoROM version", gpu.inforom_version.as_str()),
        ("uuid", "UUID", gpu.uuid.as_str()),
        ("pci_bus_id", "PCI address", gpu.pci_bus_id.as_str()),
    ]
}

fn section(title: &str, facts: Vec<(&str, String)>) -> Vec<String> {
    let facts = facts
        .iter()
        .map(|(label, value)| format!("  {label:<16}  {}", known(value).unwrap_or("unknown")));
    [String::new(), title.to_owned()].into_iter().chain(facts).collect()
}

fn known(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn time(at: Timestamp) -> String {
    Timestamp { nanos: 0, ..at }.to_string()
}

/// Replaces control characters with spaces, and empty texts with `null`.
fn normalize(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.values_mut().for_each(normalize),
        Value::Array(items) => items.iter_mut().for_each(normalize),
        Value::String(text) => *value = json!(known(&one_line(text))),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Replaces `word` wherever it is not part of a longer word.
fn without_word(text: &str, word: &str) -> String {
    let (mut kept, mut end) = (String::new(), 0);
    for (at, _) in text.match_indices(word) {
        let is_part = text[..at].ends_with(char::is_alphanumeric)
            || text[at + word.len()..].starts_with(char::is_alphanumeric);
        if !is_part {
            kept.extend([&text[end..at], "***"]);
            end = at + word.len();
        }
    }
    kept + &text[end..]
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::{Evidence, IncidentNote, JobRecord};

    use super::*;

    #[test]
    fn ticket_names_no_user_or_job_and_no_text_can_add_a_line() {
        let at = Some(Timestamp::default());
        let message = "XID 79: name=llama, GPU has fallen off; /home/ann/sweep-7 cannot\nSubject: \x1b[2J\u{202e}";
        let gpu = Some(GpuInfo { serial_number: "1654".into(), ..Default::default() });
        let incident = Incident {
            hostname: "host\r\nSubject: x".into(),
            description: "cordoned for carol".into(),
            classified_at: at,
            faults: vec![IncidentFault { message: message.into(), at, gpu, ..Default::default() }],
            jobs: vec![JobRecord {
                user: "ann".into(),
                name: "sweep-7".into(),
                at,
                ..Default::default()
            }],
            notes: vec![IncidentNote { at, actor: "carol".into(), text: "llama".into() }],
            evidence: Some(Evidence { summary: message.into(), ..Default::default() }),
            ..Incident::default()
        };
        let maintenance =
            Ticket::new(Incident { faults: Vec::new(), ..incident.clone() }, Vec::new());
        let ticket = Ticket::new(incident.clone(), vec![incident]);
        assert_eq!(ticket.earlier.len(), 1);
        let all = format!("{}{}", ticket.value(), maintenance.value());
        for private in
            ["llama", "/ann", "sweep", "carol", "\\u001b", "\\r", "\u{202e}", "\\nSubject"]
        {
            assert!(!all.contains(private), "{private}: {all}");
        }
        assert!(ticket.text().contains("GPU has fallen off; /home/***/*** cannot"));
        let gpu = &ticket.value()["gpus"][0];
        assert_eq!([&gpu["serial_number"], &gpu["model"]], [&json!("1654"), &Value::Null]);
    }

    #[test]
    fn ticket_starts_at_its_fault_and_not_at_earlier_maintenance() {
        let [started_at, at] = [1, 9].map(|seconds| Some(Timestamp { seconds, nanos: 0 }));
        let faults =
            vec![IncidentFault { name: "xid-79".to_owned(), at, ..IncidentFault::default() }];
        let incident =
            Incident { fault: "xid-79".to_owned(), faults, started_at, ..Incident::default() };
        assert_eq!(Ticket::new(incident, Vec::new()).started_at(), at);
    }

    #[test]
    fn ticket_lists_the_earlier_faults_and_failed_repairs_of_its_gpu_on_any_node() {
        let incident = |id: &str, node: &str, uuid: &str, action: &str| {
            let gpu = Some(GpuInfo { uuid: uuid.into(), ..Default::default() });
            let (action, outcome) =
                (action.into(), if id == "inc-12" { "pending" } else { "failed" }.into());
            Incident {
                id: id.into(),
                node_id: node.into(),
                faults: vec![IncidentFault { message: "XID 48".into(), gpu, ..Default::default() }],
                repairs: vec![IncidentRepair {
                    action,
                    outcome,
                    succeeded: true,
                    ..Default::default()
                }],
                ..Incident::default()
            }
        };
        let found = vec![
            incident("inc-10", "b", "GPU-1", "reboot"),
            incident("inc-11", "b", "GPU-2", "restart"),
            incident("inc-9", "a", "GPU-1", "reset-gpu"),
            incident("inc-10", "b", "GPU-1", "reboot"),
        ];
        let ticket = Ticket::new(incident("inc-12", "b", "GPU-1", "hand-over"), found);
        let text = ticket.text();
        for part in [
            "2 earlier faults; not fixed by reset-gpu, reboot\n",
            "inc-9 on a  Repair: reset-gpu was done, but did not last",
        ] {
            assert!(text.contains(part) && !text.contains("inc-11"), "{text}");
        }
        assert_eq!(ticket.value()["earlier_incidents"][1]["incident_id"], "inc-10");
    }
}
