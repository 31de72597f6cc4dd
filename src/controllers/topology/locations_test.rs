use navarch_proto::fleet::{PoolSpec, PoolTopology};
use navarch_provider::{MachineLocation, ProviderError};

use super::locations::Locations;
use crate::testing::{Call, TestFleet, pool};

/// Advances `seconds` and runs the controller once, with `answer` as the cloud's response. Returns
/// the numbers of queries and proposals.
async fn pass(
    (world, controller): &mut (TestFleet, Locations),
    seconds: u64,
    answer: Result<&str, ProviderError>,
) -> (usize, u32) {
    let located = |leaf| vec![MachineLocation::new("m-i1", [leaf], "")];
    world.cloud().answer_locations(answer.map(located));
    world.advance(seconds).await;
    let (report, calls) = (world.reconcile(controller), world.cloud().take_calls());
    assert!(report.failed == 0 && calls.iter().all(|call| *call == Call::Locations("m-i1".into())));
    (calls.len(), report.steps)
}

#[tokio::test]
async fn machine_location_is_queried_once_per_boot_and_kept_when_a_query_fails() {
    let topology = Some(PoolTopology { ignores_provider: true, ..PoolTopology::default() });
    let world = TestFleet::new(vec![pool("a", 0, 5), PoolSpec { topology, ..pool("b", 0, 5) }]);
    world.running("i1", "a");
    world.running("i2", "b");
    let mut controller = Locations::new(world.providers.clone());
    world.reconcile(&mut controller);
    assert!(world.cloud().take_calls().is_empty(), "the provider has no topology");
    let both = &mut (world, controller);
    assert_eq!(pass(both, 0, Ok("leaf-1")).await, (1, 1));
    assert_eq!(pass(both, 900, Ok("leaf-2")).await, (0, 0));
    both.0.register("m-i1", "z1", None);
    assert_eq!(pass(both, 0, Err(ProviderError::Unauthorized("no".into()))).await, (1, 0));
    assert_eq!(pass(both, 3_000, Ok("")).await, (0, 0));
    for queries in [1, 1, 0] {
        assert_eq!(pass(both, 900, Ok("")).await, (queries, 0), "an empty answer is queried twice");
    }
    both.1 = Locations::new(both.0.providers.clone());
    assert_eq!(pass(both, 0, Ok("leaf-1")).await, (1, 0), "a new leader proposes only changes");
    both.0.register("m-i1", "z1", None);
    assert_eq!(pass(both, 10, Ok("leaf-2")).await, (1, 1));
    assert_eq!(both.0.node("m-i1").path(), "leaf-2");
}
