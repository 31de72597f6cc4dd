//! Builds a replica's part of a support bundle. The replica removes the secrets itself, because only
//! it knows all of them.

use navarch_analysis::instance_info;
use navarch_util::truncated;

mod redactor;
#[cfg(test)]
mod redactor_test;
mod words;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_fleet::{FleetState, InstanceState};
use navarch_proto::api::{GetSupportDataRequest, GetSupportDataResponse, ListOperationsRequest};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};
use serde_json::{Value, json};
use tonic::Status;

use self::redactor::Redactor;
use crate::{
    call::{Answer, Call, Consistency},
    endpoints::probes::readiness,
    metrics::registry,
    operator,
};

const MAX_EVENTS: usize = 1_000;
/// The maximum number of operations, nodes and instances, and of the series of one metric.
const MAX_RECORDS: u32 = 100;
const MAX_SECTION_BYTES: usize = 2 << 20;

pub(crate) async fn get_support_data(
    mut call: Call,
    _: GetSupportDataRequest,
) -> Result<Answer<GetSupportDataResponse>, Status> {
    call.context.consistency = Consistency::Stale;
    let encoder = Encoder(DescriptorPool::decode(navarch_proto::DESCRIPTORS).unwrap_or_default());
    let mut sections = Vec::from(Box::pin(responses(&call, &encoder)).await);
    sections.extend(records(&call, &encoder));
    let (view, api) = (call.local_view(), Arc::clone(&call.api));
    let index = view.index;
    let build = move || {
        let mut redactor = redactor(&view.fleet, &encoder);
        sections.iter_mut().for_each(|(_, section)| redactor.redact("", section));
        // Metrics have no free text.
        sections.push(("metrics", first_series(&registry::expose(&api))));
        let mut data =
            json!({"version": env!("CARGO_PKG_VERSION"), "arch": std::env::consts::ARCH});
        let mut missing = Vec::new();
        for (name, section) in sections {
            match section.to_string().len() {
                0..=MAX_SECTION_BYTES => data[name] = section,
                _ => missing.push(format!("{name}: larger than {} MiB", MAX_SECTION_BYTES >> 20)),
            }
        }
        GetSupportDataResponse { json: data.to_string(), group: Some(api.replica_list()), missing }
    };
    let built = call.api.spawner.on_thread("support data", build)?.await;
    let message =
        built.map_err(|_| Status::internal("cannot build the support data; see the log"))?;
    Ok(Answer { message, index })
}

/// Returns the sections that are the responses of other methods.
async fn responses(call: &Call, encoder: &Encoder) -> [(&'static str, Value); 5] {
    let copy = || Call { api: Arc::clone(&call.api), context: call.context.clone() };
    let (ready, level) =
        tokio::join!(readiness(&call.api), super::get_level(copy(), Default::default()));
    let status = operator::get_fleet_status(copy(), Default::default()).await;
    let newest = ListOperationsRequest { all: true, page_size: MAX_RECORDS, ..Default::default() };
    let operations = operator::list_operations(copy(), newest).await;
    [
        ("readiness", ready.err().as_deref().unwrap_or("ready").into()),
        ("group", encoder.message("ListReplicasResponse", &call.api.replica_list())),
        ("level", encoder.response("GetLevelResponse", level)),
        ("status", encoder.response("GetFleetStatusResponse", status)),
        ("operations", encoder.response("ListOperationsResponse", operations)),
    ]
}

/// Returns the sections that are read from the state. Unusual nodes and instances come first.
fn records(call: &Call, encoder: &Encoder) -> [(&'static str, Value); 4] {
    let view = call.local_view();
    let (fleet, mut gate) = (&view.fleet, call.api.gate(&view));
    let inactive = fleet.inactive_nodes().filter(|node| !node.is_gone());
    let nodes = inactive.chain(fleet.nodes().filter(|node| !node.wants_attention()));
    let nodes =
        nodes.map(|node| encoder.message("NodeInfo", &call.api.node_info(&view, node, &mut gate)));
    let changing =
        fleet.instances().filter(|one| one.state != InstanceState::Running && !one.is_finished());
    let instances =
        changing.chain(fleet.instances().filter(|one| one.state == InstanceState::Running));
    let instances =
        instances.map(|one| encoder.message("InstanceInfo", &instance_info(fleet, one)));
    let events = fleet.events_since(before_events(fleet), MAX_EVENTS);
    [
        (
            "configuration",
            fleet.spec().map(|spec| encoder.message("fleet.v1.FleetSpec", &**spec)).into(),
        ),
        ("nodes", nodes.take(MAX_RECORDS as usize).collect()),
        ("instances", instances.take(MAX_RECORDS as usize).collect()),
        ("events", events.map(|event| encoder.message("FleetEvent", &**event)).collect()),
    ]
}

/// Returns the index of the last event that is too old for the bundle.
fn before_events(fleet: &FleetState) -> u64 {
    fleet.event_index_before_newest(MAX_EVENTS)
}

/// Returns a redactor that knows the secrets of every kept configuration, of the environment, and
/// of the commands of the nodes that the bundle mentions.
fn redactor<'a>(
    fleet: &'a FleetState,
    encoder: &Encoder,
) -> Redactor<impl Fn(&str) -> bool + use<'a>> {
    let mut redactor = Redactor::new(move |word: &str| {
        fleet.node(word).is_some()
            || fleet.instance(word).is_some()
            || fleet.pool(word).is_some()
            || fleet.provider_spec(word).is_some()
            || fleet.command(word).is_some()
    });
    let earlier = fleet.spec_history().filter_map(|(_, revision)| revision.spec.as_ref());
    let specs = earlier.chain(fleet.spec().map(|spec| &**spec));
    let specs: Value = specs.map(|spec| encoder.message("fleet.v1.FleetSpec", spec)).collect();
    redactor.learn("", &specs);
    let text = specs.to_string();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy();
        let is_used =
            text.contains(&format!("_env\":\"{name}\"")) || text.contains(&format!("${{{name}}}"));
        if is_used || navarch_config::names_secret(&name) {
            redactor.learn_secret(&value.to_string_lossy());
        }
    }
    let events = fleet.events_since(before_events(fleet), MAX_EVENTS);
    let mut nodes: BTreeSet<_> =
        events.filter_map(|one| one.subject.strip_prefix("node/")).collect();
    nodes.extend(fleet.inactive_nodes().take(MAX_EVENTS).map(|node| node.id.as_str()));
    for command in nodes.into_iter().flat_map(|node| fleet.commands_of(node)) {
        let parameters = command.parameters.iter().filter(|(name, _)| *name != "name");
        let texts =
            parameters.map(|(_, value)| value.as_str()).chain([&*command.output, &*command.error]);
        // Only the start of a command's output is quoted in messages.
        texts.for_each(|text| redactor.learn_text(truncated(text, 2_048)));
    }
    redactor
}

/// Returns the first series of each metric.
fn first_series(exposition: &str) -> Value {
    let mut counts = BTreeMap::new();
    let lines = exposition.lines().filter(|&line| {
        let count = counts.entry(line.split(['{', ' ']).next()).or_insert(0);
        *count += 1;
        *count <= MAX_RECORDS && !line.starts_with('#')
    });
    lines.collect()
}

/// Converts protobuf messages to JSON. A failure becomes the section's content.
struct Encoder(DescriptorPool);

impl Encoder {
    fn message(&self, name: &str, message: &impl Message) -> Value {
        let options =
            SerializeOptions::new().use_proto_field_name(true).stringify_64_bit_integers(false);
        let value = self.0.get_message_by_name(&format!("navarch.{name}")).and_then(|descriptor| {
            let message = DynamicMessage::decode(descriptor, message.encode_to_vec().as_slice());
            message.ok()?.serialize_with_options(serde_json::value::Serializer, &options).ok()
        });
        value.unwrap_or_else(|| json!({"error": "the message cannot be converted to JSON"}))
    }

    fn response(&self, name: &str, answer: Result<Answer<impl Message>, Status>) -> Value {
        match answer {
            Ok(answer) => self.message(name, &answer.message),
            Err(status) => json!({"error": status.message()}),
        }
    }
}
