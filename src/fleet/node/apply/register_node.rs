use std::sync::Arc;

use navarch_proto::{
    api::{GpuInfo, NodeMetadata, RegisterNodeRequest},
    fleet::{Accepted, NodeInventory, RegisterNode},
};
use navarch_util::truncated;

use crate::{
    access::apply::join_token,
    event::{Context, Event, EventKind, Subject},
    health::{
        apply::{gpu_records, missing_gpus, parts},
        model::Health,
    },
    ids::{NodeId, NodeNumber, PoolName, Revision, check_text},
    instance::{
        apply::matching::{self, label},
        model::Instance,
        state::InstanceStep,
    },
    limits::{MAX_GPUS, MAX_ID_BYTES, MAX_LABEL_BYTES, MAX_LABELS},
    machine::apply::{confirmation, listings},
    node::{
        inventory,
        liveness::Liveness,
        model::{Node, POOL_LABEL},
        recent_request_ids::RecentRequestIds,
        scheduling_state::SchedulingState,
    },
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
    topology::{
        self,
        location::{NVLINK_LABEL, TOPOLOGY_LABEL},
    },
};

/// Creates or updates a node's record, keeping its scheduling state, health and liveness. A retry
/// with the same request id changes nothing while the id is retained.
pub(crate) fn apply(
    proposal: RegisterNode,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let mut request = proposal
        .request
        .ok_or_else(|| Refusal::invalid("the registration carries no node; send one"))?;
    let id = NodeId::new(&request.node_id)?;
    check_text("request id", &proposal.request_id)?;
    let known = state.nodes.get(id.as_str()).cloned();
    if let Some(node) = &known
        && !proposal.request_id.is_empty()
        && (*node.last_request_id == *proposal.request_id
            || node.earlier_requests.has(&proposal.request_id, context.now))
    {
        return Ok(shared::accepted_node(state, id.as_str()));
    }
    check(&request)?;
    join_token::check(state, context, &request, known.as_deref())?;
    let keeps_pool = join_token::take_pool(state, context, &mut request);
    let known = known.map(|node| revived(state, &request, node));
    let pool = label(&request, POOL_LABEL)
        .map(|name| PoolName::shared(state.texts.share(name)))
        .transpose()?;
    let instance = matching::find(state, &request, known.as_deref());
    check_instance(&id, instance.as_deref(), known.as_deref(), state.level())?;
    let earlier = state.nodes.get(id.as_str()).filter(|node| !node.is_gone()).cloned();
    let registration = Registration {
        gpu_count: u32::try_from(request.gpus.len()).unwrap_or(u32::MAX),
        has_location: label(&request, TOPOLOGY_LABEL).or(label(&request, NVLINK_LABEL)).is_some(),
        inventory: take_inventory(&mut request, earlier.as_deref(), state.level()),
        request,
        request_id: proposal.request_id,
        drops_secret: proposal.drops_secret,
        keeps_pool,
        pool,
        instance,
    };
    match known {
        Some(node) => {
            let was_gone = state.nodes.get(id.as_str()).is_some_and(|before| before.is_gone());
            if was_gone {
                state.histories.remove(id.as_str());
            }
            refresh(registration, &node, state, context);
            topology::apply::follow_agent(state, context, id.as_str());
            if let Some(earlier) = earlier {
                parts::follow(state, context, &earlier);
            }
            missing_gpus::check(state, context, &id);
            gpu_records::record_moves(state, context, &id);
            Ok(shared::accepted_node(state, id.as_str()))
        }
        None => create(registration, id, state, context),
    }
}

/// Resets a terminated node if a new machine with its id was launched, because providers reuse ids.
/// Its events remain, but its health is cleared. Does nothing at level 0.
fn revived(state: &FleetState, request: &RegisterNodeRequest, node: Arc<Node>) -> Arc<Node> {
    if !state.supports(Feature::ReusedIds) || !node.is_gone() {
        return node;
    }
    let launched = matching::find(state, request, None)
        .is_some_and(|one| one.next(InstanceStep::Join).is_ok());
    if !launched {
        return node;
    }
    Arc::new(Node {
        scheduling_state: SchedulingState::Active,
        scheduling_reason: Arc::default(),
        awaits_preflight: false,
        machine_facts: Arc::default(),
        coverage: Arc::default(),
        scheduler_labels: Arc::default(),
        spare_since: None,
        spare_before_drain: false,
        scheduler: None,
        joined_scheduler: false,
        health: Health::default(),
        liveness: Liveness::Beating,
        lifecycle: None,
        location: None,
        track_record: None,
        unconfirmed: None,
        instance_id: None,
        pool: None,
        ..(*node).clone()
    })
}

struct Registration {
    /// The registration request, without its GPUs and metadata.
    request: RegisterNodeRequest,
    /// The node's GPUs and metadata, in a compact encoding.
    inventory: Vec<u8>,
    gpu_count: u32,
    /// Whether the agent states a switch path or an NVLink domain.
    has_location: bool,
    request_id: String,
    /// Whether to clear the node's secrets, because its agent has none.
    drops_secret: bool,
    /// Whether the node joins with a pool-scoped token.
    keeps_pool: bool,
    /// The pool that the agent asks to join.
    pool: Option<PoolName>,
    /// The instance that the node runs on.
    instance: Option<Arc<Instance>>,
}

/// Removes the GPUs and metadata from the request and packs them.
fn take_inventory(
    request: &mut RegisterNodeRequest,
    earlier: Option<&Node>,
    level: u32,
) -> Vec<u8> {
    let gpus = std::mem::take(&mut request.gpus);
    let metadata = request.metadata.take();
    let mut current = NodeInventory { gpus, metadata, ..NodeInventory::default() };
    inventory::keep_identities(&mut current, earlier.map_or_default(Node::inventory), level);
    // A machine that was resized has as many GPUs as its new type.
    let is_resized = |node: &Node| *node.instance_type != *request.instance_type;
    if Feature::Parts.is_in(level) && earlier.is_some_and(is_resized) {
        current.missing.clear();
    }
    inventory::pack(current)
}

fn create(
    registration: Registration,
    id: NodeId,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let limit = state.settings.max_registered_nodes;
    if state.nodes.len() >= usize::try_from(limit).unwrap_or(usize::MAX) {
        return Err(Refusal::exhausted(format!(
            "{} nodes are registered, and the limit is {limit}; forget nodes that are gone or raise \
             max_registered_nodes",
            state.nodes.len()
        )));
    }
    let number = state
        .nodes
        .mint_number()
        .ok_or_else(|| Refusal::exhausted("all 4,294,967,295 node numbers are used up"))?;
    let mut node = Node { unconfirmed: confirmation::of_new_node(state), ..blank(id, number) };
    fill(&mut node, &registration, state, context);
    let event = Event::new(EventKind::NodeRegistered, Subject::Node(node.id.as_str()))
        .change("pool", "", node.pool.as_ref().map_or("", PoolName::as_str))
        .change("status", "", "active");
    context.emit(event);
    node.awaits_preflight = registration.instance.is_none() && state.checks_new_member(&node);
    let id = node.id.clone();
    state.nodes.insert(node);
    join_token::use_once(state, context);
    gpu_records::record_moves(state, context, &id);
    if registration.has_location || registration.instance.is_some() {
        topology::apply::follow_agent(state, context, id.as_str());
    }
    match registration.instance {
        Some(instance) => matching::join(state, context, &id, &instance),
        // In adopt mode, the machine may only lack the record of its instance.
        None if state.adoption.is_none() => parts::recognize(state, context, id.as_str(), &[]),
        None => {}
    }
    Ok(shared::accepted_node(state, id.as_str()))
}

fn refresh(
    registration: Registration,
    before: &Node,
    state: &mut FleetState,
    context: &mut Context<'_>,
) {
    let mut after = before.clone();
    fill(&mut after, &registration, state, context);
    let event = Event::new(EventKind::NodeRegistered, Subject::Node(before.id.as_str()))
        .change("incarnation", before.incarnation, after.incarnation)
        .change("provider", &before.provider, &after.provider)
        .change("region", &before.region, &after.region)
        .change("zone", &before.zone, &after.zone)
        .change("instance_type", &before.instance_type, &after.instance_type)
        .change("gpus", before.gpu_count, after.gpu_count)
        .change("secret", hash_prefix(before), hash_prefix(&after));
    context.emit(event);
    if before.instance_id.is_some() {
        after.pool.clone_from(&before.pool);
        after.pool_since = before.pool_since;
    }
    if after.pool != before.pool && state.external_pool_of(before).is_some() {
        state.end_spare(before);
        (after.spare_since, after.awaits_preflight) = (None, false);
    }
    state.nodes.update(before.id.as_str(), |node| *node = after);
    if let Some(id) = &before.instance_id {
        listings::set(state, id.as_str(), None);
    }
    if let Some(instance) = registration.instance
        && before.instance_id.as_ref() != Some(&instance.id)
    {
        matching::undo_join(state, context, &before.id, "the agent names another instance");
        matching::join(state, context, &before.id, &instance);
    }
}

/// Returns a short prefix of the secret's hash, so that events can distinguish secrets.
fn hash_prefix(node: &Node) -> String {
    let start = node.secret.as_deref().map(|hash| format!("{:02x}{:02x}", hash[0], hash[1]));
    start.unwrap_or_default()
}

fn blank(id: NodeId, number: NodeNumber) -> Node {
    Node {
        id,
        number,
        provider: Arc::default(),
        region: Arc::default(),
        zone: Arc::default(),
        instance_type: Arc::default(),
        inventory: Arc::default(),
        gpu_count: 0,
        pool: None,
        pool_since: LogTime::default(),
        keeps_pool: false,
        selected_by: Arc::default(),
        is_disputed: false,
        instance_id: None,
        incarnation: 0,
        revision: Revision(1),
        registered_at: LogTime::default(),
        last_request_id: Arc::default(),
        earlier_requests: RecentRequestIds::default(),
        last_report_id: Arc::default(),
        earlier_reports: RecentRequestIds::default(),
        secret: None,
        next_secret: None,
        scheduling_state: SchedulingState::Active,
        scheduling_reason: Arc::default(),
        awaits_preflight: false,
        machine_facts: Arc::default(),
        coverage: Arc::default(),
        scheduler_labels: Arc::default(),
        spare_since: None,
        spare_before_drain: false,
        scheduler: None,
        joined_scheduler: false,
        health: Health::default(),
        liveness: Liveness::Beating,
        lifecycle: None,
        location: None,
        track_record: None,
        unconfirmed: None,
    }
}

/// Copies the registration into the node, keeping its scheduling state, health and liveness.
fn fill(
    node: &mut Node,
    registration: &Registration,
    state: &mut FleetState,
    context: &Context<'_>,
) {
    let request = &registration.request;
    node.provider = state.texts.share(&request.provider);
    node.region = state.texts.share(&request.region);
    node.zone = state.texts.share(&request.zone);
    node.instance_type = state.texts.share(&request.instance_type);
    node.keeps_pool |= registration.keeps_pool;
    if registration.drops_secret {
        node.secret = None;
        node.next_secret = None;
    }
    if let Ok(hash) = <[u8; 32]>::try_from(&*request.secret_hash)
        && !node.secrets().any(|known| *known == hash)
    {
        node.secret = Some(Arc::new(hash));
        node.next_secret = None;
    }
    node.gpu_count = registration.gpu_count;
    if *node.inventory != *registration.inventory {
        node.inventory = Arc::from(registration.inventory.as_slice());
    }
    // The leader moves a selected node, because its agent may now name a second pool.
    if (node.selected_by.is_empty() && !node.is_disputed) || registration.keeps_pool {
        node.enter_pool(registration.pool.clone(), state.level(), context.now);
    }
    node.incarnation = node.incarnation.saturating_add(1);
    node.earlier_requests = node.earlier_requests.and(&node.last_request_id, context.now);
    node.registered_at = context.now;
    node.last_request_id = Arc::from(registration.request_id.as_str());
}

/// Rejects the registration of a node whose machine is terminating, terminated or failed. While
/// new work can still delay the termination, a restarted agent is accepted, because it is a witness.
fn check_instance(
    id: &NodeId,
    instance: Option<&Instance>,
    known: Option<&Node>,
    level: u32,
) -> Result<(), Refusal> {
    if let Some(instance) = instance
        && let Err(why) = instance.next(InstanceStep::Join)
        && !(instance.may_have_machine() && known.is_some_and(Node::terminates_if_free))
    {
        let why = why.text(level);
        return Err(Refusal::precondition(format!(
            "node {id} runs on instance {}, which is {} ({}): {why}",
            instance.id, instance.state, instance.status_message
        )));
    }
    if let Some(node) = known
        && node.is_gone()
    {
        return Err(Refusal::precondition(format!(
            "node {id} is terminated ({}); forget it before its id is used again",
            node.scheduling_reason
        )));
    }
    Ok(())
}

fn check(request: &RegisterNodeRequest) -> Result<(), Refusal> {
    check_text("provider", &request.provider)?;
    check_text("region", &request.region)?;
    check_text("zone", &request.zone)?;
    check_text("instance type", &request.instance_type)?;
    if request.gpus.len() > MAX_GPUS {
        return Err(Refusal::invalid(format!(
            "the node has {} GPUs; the limit is {MAX_GPUS}",
            request.gpus.len()
        )));
    }
    if ![0, 32].contains(&request.secret_hash.len()) {
        return Err(Refusal::invalid(format!(
            "the secret's hash has {} bytes; BLAKE3 gives 32",
            request.secret_hash.len()
        )));
    }
    request.gpus.iter().try_for_each(check_gpu)?;
    request.metadata.as_ref().map_or(Ok(()), check_metadata)
}

fn check_gpu(gpu: &GpuInfo) -> Result<(), Refusal> {
    let texts = [
        &gpu.uuid,
        &gpu.name,
        &gpu.pci_bus_id,
        &gpu.driver_version,
        &gpu.cuda_version,
        &gpu.serial_number,
        &gpu.board_part_number,
        &gpu.inforom_version,
    ];
    match texts.iter().find(|text| text.len() > MAX_ID_BYTES) {
        None => Ok(()),
        Some(text) => Err(Refusal::invalid(format!(
            "GPU {} has a field of {} bytes; the limit is {MAX_ID_BYTES}",
            gpu.index,
            text.len()
        ))),
    }
}

fn check_metadata(metadata: &NodeMetadata) -> Result<(), Refusal> {
    let texts = [
        &metadata.hostname,
        &metadata.internal_ip,
        &metadata.external_ip,
        &metadata.kernel_version,
    ];
    if let Some(text) = texts.iter().find(|text| text.len() > MAX_LABEL_BYTES) {
        return Err(Refusal::invalid(format!(
            "the node's metadata has a field of {} bytes; the limit is {MAX_LABEL_BYTES}",
            text.len()
        )));
    }
    if metadata.labels.len() > MAX_LABELS {
        return Err(Refusal::invalid(format!(
            "the node has {} labels; the limit is {MAX_LABELS}",
            metadata.labels.len()
        )));
    }
    let too_long = |(key, value): &(&String, &String)| key.len() + value.len() > MAX_LABEL_BYTES;
    if let Some((key, value)) = metadata.labels.iter().find(too_long) {
        return Err(Refusal::invalid(format!(
            "label {:?} takes {} bytes with its value; the limit is {MAX_LABEL_BYTES}",
            truncated(key, 64),
            key.len() + value.len()
        )));
    }
    Ok(())
}
