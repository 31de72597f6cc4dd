//! Tests of configuration changes that must not make machines count as drifted.

use navarch_proto::fleet::{
    AdoptMachine, ApplyFleetSpec, BeginAdoption, FleetSpec, RecordPurchase, RequestInstance,
    proposal::Kind,
};
use navarch_provider::drift::Drift;

use crate::testing::TestFleet;

fn spec(pool: &str) -> FleetSpec {
    let yaml = format!(
        "providers:\n  aws: {{type: aws, region: us-east-1}}\n\
         pools:\n  a: {{instance_type: h100-8x, max_nodes: 4, {pool}}}\n"
    );
    navarch_config::parse_fleet(&yaml, "").unwrap()
}

fn fleet(pool: &str) -> TestFleet {
    let world = TestFleet::new(Vec::new());
    let apply = ApplyFleetSpec { spec: Some(spec(pool)), ..Default::default() };
    world.accept(Kind::ApplyFleetSpec(apply));
    world
}

/// Launches a machine without naming a zone. The provider chooses `us-east-1a`.
fn launch(world: &TestFleet, instance_type: &str) {
    world.accept(Kind::RequestInstance(RequestInstance {
        instance_id: "i1".to_owned(),
        pool: "a".to_owned(),
        provider: "aws".to_owned(),
        region: "us-east-1".to_owned(),
        instance_type: instance_type.to_owned(),
        request_body: "{}".into(),
        ..Default::default()
    }));
    world.accept(Kind::RecordPurchase(RecordPurchase {
        instance_id: "i1".to_owned(),
        provider_ref: "m1".to_owned(),
        zone: "us-east-1a".to_owned(),
        ..Default::default()
    }));
}

fn drifts(world: &TestFleet, pool: &str) -> bool {
    !Drift::new(&world.fleet(), &spec(pool), "a").unwrap().instances().is_empty()
}

#[tokio::test(flavor = "current_thread")]
async fn restricting_a_pool_to_the_zone_that_its_machine_runs_in_is_not_configuration_drift() {
    let world = fleet("min_nodes: 1, provider: aws");
    launch(&world, "p5.48xlarge");
    assert!(!drifts(&world, "provider: aws, zones: [us-east-1a]"));
    assert!(drifts(&world, "provider: aws, zones: [us-east-1b]"));
}

#[tokio::test(flavor = "current_thread")]
async fn new_image_for_one_instance_type_does_not_mark_machines_of_other_types_as_drifted() {
    let pool = |first: &str, second: &str| {
        format!(
            "min_nodes: 1, providers: [{{name: aws, image: {first}}}, \
             {{name: aws, instance_type: h200-8x, image: {second}}}]"
        )
    };
    let world = fleet(&pool("ami-1", "ami-2"));
    launch(&world, "p5en.48xlarge");
    assert!(!drifts(&world, &pool("ami-3", "ami-2")));
    assert!(drifts(&world, &pool("ami-1", "ami-3")));
}

#[tokio::test(flavor = "current_thread")]
async fn machine_imported_into_a_spot_pool_does_not_count_as_drifted() {
    let pool = "providers: [{name: aws, market: spot}]";
    let world = fleet(pool);
    let restore = BeginAdoption { machine_tag: "old".to_owned(), ..Default::default() };
    world.accept(Kind::BeginAdoption(restore));
    world.accept(Kind::AdoptMachine(AdoptMachine {
        instance_id: "i1".to_owned(),
        pool: "a".to_owned(),
        provider: "aws".to_owned(),
        provider_ref: "m1".to_owned(),
        region: "us-east-1".to_owned(),
        instance_type: "p5.48xlarge".to_owned(),
        ..Default::default()
    }));
    assert!(!drifts(&world, pool));
    assert!(drifts(&world, "providers: [{name: aws, market: spot, instance_type: h200-8x}]"));
}
