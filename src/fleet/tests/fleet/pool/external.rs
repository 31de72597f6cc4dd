//! Tests of external pools.

use navarch_analysis::dispute;
use navarch_fleet::{FleetState, LogTime, Mode, required_level};
use navarch_proto::{
    api::{NodeCommandType, RegisterNodeRequest, TokenRole},
    fleet::{
        CordonNode, CreateOperation, CreateToken, DrainNode, Envelope, ExternalPool, ForgetNode,
        NodeSelection, PoolSpec, QueueCommand, RecordMembers, RemovePool, RetryPool, ScalePool,
        SelectionGaps, proposal::Kind,
    },
};

use crate::harness::{
    Fleet, apply_spec, launch_request, launch_result, node_request, pool_spec, register,
    register_plain, spec,
};

const HOUR_MS: u64 = 3_600_000;

fn racks(mode: &str, price_per_hour: f64) -> PoolSpec {
    let partition = "gpu".to_owned();
    let external = Some(ExternalPool { partition, price_per_hour, ..ExternalPool::default() });
    PoolSpec { name: "racks".to_owned(), mode: mode.to_owned(), external, ..PoolSpec::default() }
}

fn configure(pool: PoolSpec) -> Kind {
    let mut spec = spec();
    spec.pools.retain(|known| known.name != pool.name);
    spec.pools.push(pool);
    apply_spec(spec)
}

fn select(fleet: &Fleet, node: &str) -> Kind {
    Kind::RecordMembers(RecordMembers {
        spec_revision: fleet.state.spec_revision(),
        nodes: vec![NodeSelection { node_id: node.to_owned(), pools: vec!["racks".to_owned()] }],
        pools: [("racks".to_owned(), SelectionGaps::default())].into(),
    })
}

/// Returns a fleet in which the pool `racks` has selected the node `n1`.
fn fleet_with(pool: PoolSpec) -> Fleet {
    let mut fleet = Fleet::configured();
    fleet.accept(configure(pool));
    fleet.accept(register_plain("n1"));
    fleet.accept(select(&fleet, "n1"));
    fleet
}

fn place(fleet: &Fleet, id: &str) -> (String, Mode) {
    let node = fleet.state.node(id).unwrap();
    (node.pool.as_ref().map(ToString::to_string).unwrap_or_default(), fleet.state.mode_of(node))
}

fn refusal(fleet: &mut Fleet, kind: Kind) -> String {
    fleet.rejection(kind).message
}

#[test]
fn selector_moves_no_node_that_has_an_instance_or_names_a_configured_pool() {
    let mut fleet = fleet_with(racks("repair", 1.0));
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_result("i1", "launched"));
    for (id, named, pool, mode) in [
        ("launched", "a", "a", Mode::Repair),
        ("named", "b", "b", Mode::Cordon),
        ("loose", "unconfigured", "racks", Mode::Repair),
    ] {
        fleet.accept(register(node_request(id, &[("pool", named)]), ""));
        fleet.accept(select(&fleet, id));
        fleet.accept(register(node_request(id, &[("pool", named)]), ""));
        assert_eq!(place(&fleet, id), (pool.to_owned(), mode));
    }
    fleet.check_indexes();
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = FleetState::read_snapshot(&mut &bytes[..]).unwrap();
    assert!(restored.nodes().eq(fleet.state.nodes()) && restored.pools().eq(fleet.state.pools()));
}

#[test]
fn selection_needs_level_3_and_the_current_configuration() {
    let mut fleet = fleet_with(racks("", 0.0));
    let (outdated, change) = (select(&fleet, "n1"), configure(racks("cordon", 0.0)));
    assert_eq!((required_level(&outdated), required_level(&change)), (3, 3));
    fleet.accept(change);
    assert!(refusal(&mut fleet, outdated).contains("the configuration has changed"));
}

#[test]
fn requests_that_the_pool_or_its_mode_forbids_name_the_remedy() {
    let mut fleet = fleet_with(racks("", 0.0));
    let (pool, node) = (|| "racks".to_owned(), || "n1".to_owned());
    let (cause, action) = ("operator".to_owned(), "reboot".to_owned());
    let repair = CreateOperation { node_id: node(), cause, action, ..Default::default() };
    let command = QueueCommand {
        node_id: node(),
        command_id: "c1".to_owned(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        ..Default::default()
    };
    for (kind, expected) in [
        (Kind::ScalePool(ScalePool { pool: pool(), ..Default::default() }), "is external"),
        (Kind::RetryPool(RetryPool { pool: pool(), ..Default::default() }), "is external"),
        (launch_request("i1", "racks"), "is external"),
        (Kind::CordonNode(CordonNode { node_id: node(), ..Default::default() }), "mode: cordon"),
        (Kind::DrainNode(DrainNode { node_id: node(), ..Default::default() }), "mode: cordon"),
        (Kind::QueueCommand(command), "mode: cordon"),
        (Kind::CreateOperation(repair), "set `pools.racks.mode: repair`"),
    ] {
        let message = refusal(&mut fleet, kind);
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn removed_pool_keeps_its_nodes_without_repairs_until_they_are_deleted() {
    for (mode, expected) in [("observe", Mode::Observe), ("repair", Mode::Cordon)] {
        let mut fleet = fleet_with(racks(mode, 0.0));
        fleet.accept(apply_spec(spec()));
        fleet.accept(select(&fleet, "n1"));
        assert_eq!(place(&fleet, "n1"), ("racks".to_owned(), expected));
        let remove = Kind::RemovePool(RemovePool { pool: "racks".to_owned() });
        refusal(&mut fleet, remove.clone());
        fleet.accept(Kind::ForgetNode(ForgetNode { node_id: "n1".to_owned() }));
        fleet.accept(remove);
    }
}

#[test]
fn conversion_neither_abandons_instances_nor_raises_the_mode_by_default() {
    let mut fleet = fleet_with(racks("", 0.0));
    fleet.accept(launch_request("i1", "a"));
    let abandons = configure(PoolSpec { name: "a".to_owned(), ..racks("", 0.0) });
    assert!(refusal(&mut fleet, abandons).contains("scale it to 0 first"));
    let provided = pool_spec("racks", 0, 2);
    assert!(refusal(&mut fleet, configure(provided.clone())).contains("set `mode: observe`"));
    fleet.accept(configure(PoolSpec { mode: "observe".to_owned(), ..provided }));
    assert_eq!(place(&fleet, "n1"), ("racks".to_owned(), Mode::Observe));
}

#[test]
fn cost_follows_the_members_and_the_price_of_each_period() {
    let mut fleet = fleet_with(racks("", 9.0));
    fleet.advance(HOUR_MS);
    fleet.accept(register_plain("n2"));
    fleet.accept(select(&fleet, "n2"));
    fleet.advance(HOUR_MS);
    fleet.accept(configure(racks("", 1.0)));
    fleet.advance(HOUR_MS);
    let now = LogTime::from_ms(fleet.now_ms);
    let total: u64 = fleet.state.spending((0, u32::MAX), now).values().sum();
    assert_eq!(total, (9 + 18 + 2) * 1_000_000_000);
    assert!((fleet.state.spent_this_month("racks", now) - 29.0).abs() < 1e-6);
    fleet.accept(configure(racks("", 0.0)));
    assert_eq!(fleet.state.price_of_node(fleet.state.node("n1").unwrap()), None);
}

#[test]
fn selector_does_not_move_the_node_of_a_pool_scoped_token() {
    let mut fleet = fleet_with(racks("repair", 0.0));
    fleet.accept(Kind::CreateToken(CreateToken {
        id: "team".to_owned(),
        name: "team".to_owned(),
        role: TokenRole::Join.into(),
        secret_hash: vec![1; 32].into(),
        pools: vec!["unconfigured".to_owned()],
        ..CreateToken::default()
    }));
    let request = RegisterNodeRequest { secret_hash: vec![2; 32], ..node_request("n2", &[]) };
    let envelope =
        Envelope { token_id: "team".to_owned(), ..fleet.envelope(register(request, "")) };
    fleet.apply_envelope(&envelope);
    fleet.accept(select(&fleet, "n2"));
    assert_eq!(place(&fleet, "n2"), ("unconfigured".to_owned(), Mode::Cordon));
    let (_, remedy) = dispute(&fleet.state, fleet.state.node("n2").unwrap()).unwrap();
    assert!(remedy.contains("navarch node forget n2"), "{remedy}");
}

#[test]
fn node_without_a_configured_pool_gets_the_mode_of_an_external_pool_without_a_selector() {
    let mut fleet = Fleet::configured();
    fleet.accept(register_plain("n1"));
    assert_eq!(place(&fleet, "n1").1, Mode::Repair);
    let external = Some(ExternalPool::default());
    fleet.accept(configure(PoolSpec { external, ..racks("observe", 0.0) }));
    assert_eq!(place(&fleet, "n1").1, Mode::Observe);
}
