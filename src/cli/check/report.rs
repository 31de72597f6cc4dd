//! Writes a hardware check's results as one HTML file that loads no resources and runs no script,
//! so that it can be mailed.

use std::{collections::BTreeMap, fs, path::Path};

use navarch_fleet::sweep_name;
use navarch_proto::{
    api::{CheckRun, CheckVerdict, NodeInfo, Sweep, SweepNode},
    timestamp::from_unix_ms,
};
use navarch_util::one_line;
use prost_types::Timestamp;

use super::{
    machines::Machines,
    rows::{
        bandwidth, check_name, measurement, members, message_size, run_state, sweep_state, verdict,
        verdict_counts,
    },
};
use crate::{
    failure::Failure,
    output::{age, message},
};

const UNKNOWN: &str = "not known";
const HEAD: &str = r#"<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<style>
body { font: 15px/1.45 system-ui, sans-serif; color: #1c2127; max-width: 72rem; margin: 2rem auto; padding: 0 1rem }
table { border-collapse: collapse; margin: .75rem 0 }
th, td { border-bottom: 1px solid #d5d9de; padding: .25rem 1.25rem .25rem 0; text-align: left; vertical-align: top }
h2 { margin-top: 2.5rem }
section { border-left: 4px solid #9aa3ad; padding-left: 1rem; margin: 1.5rem 0; overflow-x: auto }
section.faulty { border-color: #b3261e }
</style>
"#;
/// The labels of the machine facts that the report shows.
const FACTS: [(&str, &str); 8] = [
    ("ports", "Working fabric ports (highest count since boot)"),
    ("gbps", "Port rate in Gb/s (highest since boot)"),
    ("nvlinks", "Working NVLinks (highest count since boot)"),
    ("driver", "GPU driver"),
    ("vbios", "GPU firmware"),
    ("card_firmware", "Network card firmware"),
    ("bios", "BIOS"),
    ("kernel", "Kernel"),
];

/// Fails if the report cannot be written, so that this is known before hours of checks.
pub(super) fn check_writable(path: &Path) -> Result<(), Failure> {
    let opened = if path.exists() {
        fs::OpenOptions::new().append(true).open(path).map(drop)
    } else {
        fs::File::create_new(path).and_then(|_| fs::remove_file(path))
    };
    opened.map_err(|error| {
        Failure::usage(format!("cannot write the report to {}: {error}", path.display()))
            .help("give --report the name of a file in a directory that you can write to")
    })
}

pub(super) fn write(path: &Path, sweep: &Sweep, machines: &Machines) -> Result<(), Failure> {
    fs::write(path, render(sweep, machines)).map_err(|error| {
        Failure::refused(format!("cannot write the report to {}: {error}", path.display()))
    })?;
    message(&format!("wrote the report to {}", path.display()));
    Ok(())
}

pub(super) fn render(sweep: &Sweep, machines: &Machines) -> String {
    let title = format!("Active check {} of pool {}", check_name(sweep), sweep.pool);
    let mut html = [HEAD, &element("title", &title), &element("h1", &title)].concat();
    html += &summary(sweep, machines);
    let mut runs: BTreeMap<&str, Vec<&CheckRun>> = BTreeMap::new();
    for run in &sweep.runs {
        run.node_ids.iter().for_each(|id| runs.entry(id).or_default().push(run));
    }
    let mut last_heading = "";
    for node in members(sweep) {
        let (heading, class) = match node.verdict() {
            CheckVerdict::Faulty => ("Faulty nodes", "faulty"),
            CheckVerdict::Passed => ("Nodes that passed", "passed"),
            CheckVerdict::Unknown | CheckVerdict::Unspecified => {
                ("Nodes without a verdict", "unknown")
            }
        };
        if std::mem::replace(&mut last_heading, heading) != heading {
            html += &element("h2", heading);
        }
        html += &format!("<section class=\"{class}\">\n{}", element("h3", &node.node_id));
        html += &details(&node, machines);
        html += &runs_table(&node.node_id, runs.get(node.node_id.as_str()).map_or(&[], |all| all));
        html += "</section>\n";
    }
    html + "</html>\n"
}

fn summary(sweep: &Sweep, machines: &Machines) -> String {
    let check = sweep.check.clone().unwrap_or_default();
    let mut pairs = vec![
        ("ID", sweep_name(sweep.id)),
        ("State", joined(&[sweep_state(sweep).text(), &sweep.message], ": ")),
        ("Nodes", verdict_counts(sweep)),
        ("Runs", sweep.runs.len().to_string()),
        ("Started", time(sweep.created_at)),
    ];
    pairs.extend(sweep.finished_at.map(|at| ("Ended", time(Some(at)))));
    let passed = sweep.nodes.iter().filter(|node| node.verdict() == CheckVerdict::Passed);
    let mut rates: Vec<_> = passed.filter_map(|node| node.measurement).collect();
    rates.sort_by_key(|one| one.bytes_per_second);
    if let (Some(lowest), Some(highest)) = (rates.first(), rates.last()) {
        let [lowest, highest] = [lowest, highest].map(|one| bandwidth(one.bytes_per_second));
        pairs.push(("Bus bandwidth of nodes that passed", format!("{lowest} to {highest}")));
    }
    if check.min_bytes_per_second > 0 {
        pairs.push(("Required bus bandwidth", bandwidth(check.min_bytes_per_second)));
    }
    pairs.push(("Machine details as of", time(Some(from_unix_ms(machines.read_ms)))));
    let method = match check.nodes {
        1 => "Each test run measures one idle machine.",
        _ => {
            "Each run measures a pair of idle machines. A machine is reported as faulty only after \
             it has failed with three different partners."
        }
    };
    pairs_table(&pairs) + &element("p", method)
}

fn details(member: &SweepNode, machines: &Machines) -> String {
    let id = &member.node_id;
    let instance = machines.instances.get(id).cloned().unwrap_or_default();
    let (record, absent) = (machines.nodes.get(id), NodeInfo::default());
    let node = record.unwrap_or(&absent);
    let either =
        |first: &str, second: &str| if first.is_empty() { second } else { first }.to_owned();
    let (region, zone) =
        (either(&instance.region, &node.region), either(&instance.zone, &node.zone));
    let location = node.location.clone().unwrap_or_default();
    let mut pairs = vec![
        ("Verdict", joined(&[verdict(member).text(), &member.reason], ": ")),
        ("Provider", either(&instance.provider, &node.provider)),
        ("Machine ID", instance.provider_ref.clone()),
        ("Instance type", either(&instance.instance_type, &node.instance_type)),
        ("Region and zone", joined(&[&region, &zone], ", ")),
    ];
    if record.is_none() {
        let gone = "Navarch has no record of this node anymore, so its host name, GPUs, ports and \
                    location are no longer known.";
        return pairs_table(&pairs) + &element("p", gone);
    }
    pairs.extend([
        ("Host name", node.metadata.as_ref().map(|one| one.hostname.clone()).unwrap_or_default()),
        ("Switch path", location.path),
        ("NVLink domain", location.nvlink_domain),
    ]);
    let facts = FACTS.iter().filter_map(|(key, label)| match node.machine_facts.get(*key) {
        None if *key != "ports" => None,
        value => Some((*label, value.cloned().unwrap_or_default())),
    });
    pairs.extend(facts);
    if node.gpus.is_empty() {
        pairs.push(("GPUs", "none reported".to_owned()));
        return pairs_table(&pairs);
    }
    let gpus = node.gpus.iter().map(|gpu| {
        [&gpu.index.to_string(), &gpu.name, &gpu.uuid, &gpu.pci_bus_id]
            .map(|text| known(text).to_owned())
    });
    pairs_table(&pairs) + &table(["GPU", "Model", "UUID", "PCI address"], gpus)
}

fn runs_table(id: &str, runs: &[&CheckRun]) -> String {
    if runs.is_empty() {
        return element("p", "The check has not run on this node.");
    }
    let rows = runs.iter().map(|run| {
        let partner = run.node_ids.iter().find(|other| *other != id);
        [
            run.number.to_string(),
            time(run.created_at),
            partner.map_or("none", String::as_str).to_owned(),
            run_state(run).text().to_owned(),
            measurement(run.measurement),
            message_size(run.measurement),
            run.message.clone(),
        ]
    });
    table(["Run", "Started", "Partner", "Result", "Bus bandwidth", "Message size", "Details"], rows)
}

fn time(at: Option<Timestamp>) -> String {
    age::rfc3339(at.map(|at| Timestamp { nanos: 0, ..at }).as_ref())
}

fn joined(parts: &[&str], separator: &str) -> String {
    parts.iter().copied().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(separator)
}

fn known(text: &str) -> &str {
    if text.is_empty() { UNKNOWN } else { text }
}

fn pairs_table(pairs: &[(&str, String)]) -> String {
    let row = |(label, value): &(&str, String)| {
        format!("<tr>{}{}</tr>\n", element("th", label), element("td", known(value)))
    };
    format!("<table>\n{}</table>\n", pairs.iter().map(row).collect::<String>())
}

fn table<const N: usize>(headers: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut html =
        format!("<table>\n<tr>{}</tr>\n", headers.map(|one| element("th", one)).concat());
    for row in rows {
        html += &format!("<tr>{}</tr>\n", row.map(|cell| element("td", &cell)).concat());
    }
    html + "</table>\n"
}

/// Renders an HTML element with its text escaped. All text of the report passes through this
/// function, and none is put into an attribute.
fn element(tag: &str, text: &str) -> String {
    let text = one_line(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    format!("<{tag}>{text}</{tag}>")
}
