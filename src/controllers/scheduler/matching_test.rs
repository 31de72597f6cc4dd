//! Tests of scheduler nodes that are ambiguous, missing or unexpected.

use navarch_proto::api::{NodeMetadata, RegisterNodeRequest};
use navarch_proto::fleet::{
    ApplyFleetSpec, DeclareLost, DrainNode, FailInstance, FailureKind, FleetSpec,
    RecordTermination, RegisterNode, TerminateInstance, proposal::Kind,
};

use super::scheduling_test::{Fixture, world};

async fn joined(count: u32) -> Fixture {
    let mut world = world(count, 0);
    world.poll().await;
    world
}

fn configure(world: &Fixture, change: impl FnOnce(&mut FleetSpec)) {
    let mut spec = FleetSpec::clone(world.fleet.fleet().spec().unwrap());
    change(&mut spec);
    let apply = ApplyFleetSpec { spec: Some(spec), force: true, ..Default::default() };
    world.fleet.accept(Kind::ApplyFleetSpec(apply));
}

#[tokio::test(flavor = "current_thread")]
async fn drain_of_a_renamed_machine_waits_for_its_jobs_despite_a_stale_scheduler_entry() {
    for (stale, current) in [("n1", "renamed"), ("renamed", "n1")] {
        let mut world = joined(1).await;
        world.slurm.join("renamed", "i1");
        world.slurm.change(stale, |node| node.is_responding = false);
        world.slurm.run(current, &["job 17"]);
        world.drain(0);
        for _ in 0..4 {
            world.poll().await;
        }
        assert_eq!(world.slurm.take_calls(), [format!("hold {current}: fan")]);
        assert_eq!(world.state("m-i1"), "draining");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn drained_machine_that_rejoins_the_scheduler_under_a_new_name_is_cordoned_again() {
    let mut world = joined(1).await;
    world.drain(0);
    world.poll().await;
    world.poll().await;
    world.slurm.take_calls();
    world.slurm.change("n1", |node| node.is_responding = false);
    world.slurm.join("renamed", "i1");
    world.poll().await;
    assert_eq!(world.state("m-i1"), "drained");
    assert!(world.slurm.take_calls()[0].starts_with("hold renamed"));

    // An operator resumes the node under its new name.
    world.poll().await;
    world.slurm.change("renamed", |node| node.cordoned_by_us = None);
    world.poll().await;
    assert_eq!(world.state("m-i1"), "drained");
    assert!(world.slurm.take_calls()[0].starts_with("hold renamed"));
}

#[tokio::test(flavor = "current_thread")]
async fn jobs_count_as_unknown_if_the_scheduler_lists_no_node_of_a_pool_unless_all_are_lost() {
    let mut world = joined(2).await;
    for name in ["n1", "n2"] {
        world.slurm.change(name, |node| node.machine_ids = vec!["foreign".to_owned()]);
    }
    for (node, is_distrusted) in [("m-i1", true), ("m-i2", false)] {
        world.fleet.accept(Kind::DeclareLost(DeclareLost {
            node_id: node.to_owned(),
            node_revision: world.fleet.node(node).revision.0,
            reason: "no heartbeat".to_owned(),
            ..DeclareLost::default()
        }));
        assert_eq!(world.poll().await.last_error.contains("of pool a"), is_distrusted, "{node}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn drain_does_not_finish_while_the_scheduler_lists_none_of_the_fleet_nodes() {
    let mut world = joined(2).await;
    world.fleet.register("standalone", "z1", None);
    world.slurm.join("n3", "standalone");
    for name in ["n1", "n2"] {
        world.slurm.change(name, |node| node.machine_ids = vec!["foreign".to_owned()]);
    }
    world.drain(0);
    for _ in 0..10 {
        world.poll().await;
    }
    assert!(world.poll().await.last_error.starts_with("Slurm knows no node of pool a"));
    assert!(world.scheduler_status("m-i1").1.contains("Slurm knows no node of pool a"));
    assert_eq!(world.state("m-i1"), "draining");
    world.slurm.join("back", "i2");
    for _ in 0..10 {
        world.poll().await;
    }
    assert_eq!(world.state("m-i1"), "drained");
}

#[tokio::test(flavor = "current_thread")]
async fn machine_whose_launch_timed_out_is_not_removed_from_the_scheduler_while_it_responds() {
    let mut world = joined(1).await;
    world.scale(2);
    world.fleet.order("late", "a");
    world.fleet.accept(Kind::FailInstance(FailInstance {
        instance_id: "late".to_owned(),
        kind: FailureKind::LaunchTimeout.into(),
        ..FailInstance::default()
    }));
    world.slurm.join("n2", "late");
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), [""; 0]);
    world.slurm.change("n2", |node| node.is_responding = false);
    world.poll().await;
    assert_eq!(world.slurm.take_calls(), ["remove n2"]);
}

#[tokio::test(flavor = "current_thread")]
async fn drain_still_waits_for_jobs_after_the_pool_and_its_scheduler_are_removed_from_config() {
    let mut world = joined(1).await;
    world.slurm.run("n1", &["job 17"]);
    configure(&world, |spec| {
        spec.pools.clear();
        spec.settings.get_or_insert_default().notifier = None;
    });
    world.drain(0);
    world.poll().await;
    world.poll().await;
    assert_eq!(world.scheduler_status("m-i1").1, "job 17");
}

#[tokio::test(flavor = "current_thread")]
async fn scheduler_cordon_is_cleared_when_the_scheduler_is_removed_from_the_configuration() {
    let mut world = joined(1).await;
    world.slurm.change("n1", |node| node.cordoned_by_others = Some("fan".to_owned()));
    world.poll().await;
    assert!(world.fleet.node("m-i1").maintenance_since().is_some());
    configure(&world, |spec| {
        (spec.pools[0].autoscaling, spec.pools[0].workload) = (None, None);
        spec.settings.get_or_insert_default().notifier = None;
    });
    let node = world.fleet.node("m-i1");
    assert_eq!((node.maintenance_since(), node.scheduler.is_some()), (None, false));
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_keeps_a_busy_machine_whose_agent_has_not_registered() {
    let mut world = joined(1).await;
    world.scale(2);
    world.fleet.launched("i2", "a");
    world.slurm.join("n2", "i2");
    world.slurm.run("n2", &["job 17"]);
    world.scale(0);
    world.poll().await;
    world.scale_down();
    assert!(world.fleet.instance("i2").is_live());
    let pool = world.fleet.fleet().pool("a").unwrap().clone();
    assert!(pool.scale_down_held.contains("job 17"), "{}", pool.scale_down_held);
    assert_eq!(pool.demand.as_ref().unwrap().nodes, Some(1));
}

#[tokio::test(flavor = "current_thread")]
async fn pool_demand_includes_a_node_with_scale_down_protection_even_when_it_is_down() {
    let mut world = joined(2).await;
    world.slurm.run("n1", &["job 17"]);
    world.slurm.change("n2", |node| {
        node.protection = Some("it is reserved".to_owned());
        node.not_ready = Some("it is down".to_owned());
    });
    world.poll().await;
    assert_eq!(world.fleet.fleet().pool("a").unwrap().demand.as_ref().unwrap().nodes, Some(2));
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_keeps_an_unregistered_machine_that_may_be_an_unidentified_busy_node() {
    let mut world = joined(1).await;
    world.scale(2);
    world.fleet.launched("i2", "a");
    world.slurm.join("unnamed", "");
    world.scale(0);
    for jobs in [&["job 17"][..], &[]] {
        world.slurm.run("unnamed", jobs);
        world.poll().await;
        world.scale_down();
        assert_eq!(world.fleet.instance("i2").is_live(), !jobs.is_empty());
    }
}

#[tokio::test(flavor = "current_thread")]
async fn drain_of_an_unmatched_node_waits_for_every_busy_node_that_may_be_its_machine() {
    for (node_id, partition, gpus, expected) in [
        ("standalone", "", 8, "draining"),
        ("standalone", "", 0, "drained"),
        ("m-i1", "", 8, "draining"),
        ("m-i1", "other", 8, "drained"),
    ] {
        let mut world = world(1, 0);
        configure(&world, |spec| {
            spec.pools[0].workload.get_or_insert_default().partition = partition.to_owned();
        });
        world.fleet.register("standalone", "z1", None);
        world.slurm.change("n1", |node| {
            node.machine_ids.clear();
            (node.partitions, node.gpus) = (vec!["batch".to_owned()], Some(gpus));
        });
        let drain = DrainNode { node_id: node_id.to_owned(), ..DrainNode::default() };
        world.fleet.accept(Kind::DrainNode(drain));
        for (jobs, state) in [(&["job 17"][..], expected), (&[], "drained")] {
            world.slurm.run("n1", jobs);
            for _ in 0..10 {
                world.poll().await;
            }
            assert_eq!(world.state(node_id), state, "{node_id} {partition} {gpus} {jobs:?}");
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_outlives_its_machine_is_cordoned_once_and_released_for_the_next_machine() {
    for is_resumed in [false, true] {
        let mut world = joined(1).await;
        world.slurm.change("n1", |node| node.is_dynamic = false);
        let instance_id = "i1".to_owned();
        let end = TerminateInstance { instance_id: instance_id.clone(), ..Default::default() };
        world.fleet.accept(Kind::TerminateInstance(end));
        world.fleet.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
        for is_refused in [true, false] {
            world.slurm.refuse_writes(is_refused);
            world.poll().await;
            assert_eq!(world.slurm.take_calls(), ["hold n1: its machine is gone"]);
        }
        if is_resumed {
            world.slurm.change("n1", |node| node.cordoned_by_us = None);
        } else {
            world.fleet.running("i2", "a");
            world.slurm.change("n1", |node| node.machine_ids = vec!["i2".to_owned()]);
        }
        world.poll().await;
        assert_eq!(world.slurm.take_calls().concat(), if is_resumed { "" } else { "release n1" });
    }
}

#[tokio::test(flavor = "current_thread")]
async fn address_that_two_agents_report_matches_no_scheduler_node() {
    for (second_address, is_matched) in [("10.0.0.8", true), ("10.0.0.7", false)] {
        let mut world = world(0, 0);
        for (id, address) in [("first", "10.0.0.7"), ("second", second_address)] {
            let (node_id, internal_ip) = (id.to_owned(), address.to_owned());
            let metadata = Some(NodeMetadata { internal_ip, ..NodeMetadata::default() });
            let request = Some(RegisterNodeRequest { node_id, metadata, ..Default::default() });
            world.fleet.accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
        }
        world.slurm.join("second", "second");
        world.slurm.join("other", "");
        world.slurm.change("other", |node| node.hosts = vec!["10.0.0.7".to_owned()]);
        let drain = DrainNode { node_id: "first".to_owned(), ..DrainNode::default() };
        world.fleet.accept(Kind::DrainNode(drain));
        world.poll().await;
        assert_eq!(world.slurm.take_calls().concat().contains("hold other"), is_matched);
    }
}
