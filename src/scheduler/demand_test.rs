use crate::{
    Demand, Gang, PoolWork, Quota, Rank, Snapshot, WaitingWork, demands,
    fit_test::{GPU, pool, shape, work},
};

fn demand(waiting: Vec<WaitingWork>, pools: &[PoolWork<'_>]) -> Vec<Demand> {
    demands(&Snapshot { waiting, ..Snapshot::default() }, pools)
}

fn nodes(waiting: Vec<WaitingWork>, pools: &[PoolWork<'_>]) -> Vec<u32> {
    demand(waiting, pools).iter().map(|demand| demand.nodes).collect()
}

fn jobs(count: u32, nodes: u32, gpus: u64) -> WaitingWork {
    WaitingWork { nodes, is_exclusive: gpus == 0, ..work(count, &[(GPU, gpus)]) }
}

#[test]
fn pending_jobs_are_bin_packed_to_compute_the_required_node_count() {
    let shape = shape();
    for (work, expected) in [
        (vec![], 0),
        (vec![jobs(40, 1, 8)], 40),
        (vec![jobs(1, 4, 8), jobs(1, 1, 0)], 5),
        (vec![jobs(9, 1, 1)], 2),
        (vec![jobs(3, 1, 5)], 3),
        (vec![jobs(3, 1, 3), jobs(3, 1, 5)], 3),
        (vec![jobs(2, 1, 4), jobs(1, 1, 8), jobs(4, 1, 2)], 3),
        (vec![jobs(8, 3, 1)], 3),
        (vec![jobs(1, 11, 8)], 0),
        (vec![jobs(1, 1, 16)], 0),
    ] {
        for shape in [None, Some(&shape)] {
            assert_eq!(nodes(work.clone(), &[pool(shape)]), [expected], "{work:?}");
        }
    }
    let by_cpu = work(4, &[(GPU, 1), ("cpu", 60_000)]);
    assert_eq!(nodes(vec![by_cpu], &[pool(Some(&shape))]), [4]);
}

#[test]
fn replicas_that_must_be_apart_get_their_machines_at_once_and_share_them_with_others() {
    let apart = |group: &str, most| WaitingWork {
        spread: [(group.to_owned(), most)].into(),
        ..jobs(4, 1, 1)
    };
    let shape = shape();
    for (work, expected) in [
        (vec![apart("a", 1)], 4),
        (vec![apart("a", 2)], 2),
        (vec![apart("a", 1), apart("b", 1), jobs(4, 1, 6)], 4),
        (vec![apart("a", 1), apart("a", 1)], 8),
    ] {
        for shape in [None, Some(&shape)] {
            assert_eq!(nodes(work.clone(), &[pool(shape)]), [expected], "{work:?}");
        }
    }
}

#[test]
fn demand_lists_the_pending_jobs_that_more_machines_would_not_help() {
    let pools = [PoolWork { partition: "train", ..pool(None) }];
    let of = |partitions: &[&str], work| WaitingWork {
        partitions: partitions.iter().map(|name| (*name).to_owned()).collect(),
        ..work
    };
    let held = WaitingWork { not_for_machines: Some("JobHeldUser".to_owned()), ..jobs(3, 1, 8) };
    let large = WaitingWork { reason: "Resources".to_owned(), ..jobs(1, 99, 8) };
    let waiting = vec![
        of(&["infer"], jobs(1, 1, 8)),
        of(&["onprem", "train"], jobs(1, 1, 8)),
        of(&["train"], held),
        of(&["train"], large),
        of(&["train"], work(5, &[("amd.com/gpu", 8)])),
    ];
    let found = demand(waiting, &pools).remove(0);
    assert_eq!((found.nodes, found.jobs, found.unknown_fit), (1, 1, 5));
    let too_large = "job is waiting for more nodes than the pool's maximum of 10; the scheduler's reason: Resources";
    assert_eq!(found.not_counted, [too_large, "job is waiting for JobHeldUser"]);
    assert!(found.unserved.unwrap().contains("partition infer"));
}

#[test]
fn pending_jobs_too_large_for_any_pool_do_not_consume_a_shared_license_quota() {
    let quotas = vec![Quota { name: "license x".to_owned(), free: 7, per_job: 2 }];
    let licensed = |work| WaitingWork { quotas: quotas.clone(), ..work };
    let waiting = [jobs(3, 99, 8), jobs(2, 1, 8), jobs(3, 1, 8), jobs(1, 1, 8)].map(licensed);
    let found = demand(waiting.to_vec(), &[pool(None)]).remove(0);
    assert_eq!((found.nodes, found.jobs, found.others["license x"]), (3, 3, 3));
}

#[test]
fn pending_job_that_fits_two_pools_adds_demand_to_only_one_of_them() {
    let pools = [pool(None), pool(None)];
    assert_eq!(nodes(vec![jobs(4, 1, 8)], &pools), [4, 0]);
    assert_eq!(nodes(vec![jobs(14, 1, 8)], &pools), [10, 4], "the second pool gets the overflow");
    assert_eq!(nodes(vec![jobs(30, 1, 8)], &pools), [20, 10], "the first gets what fits nowhere");
    assert_eq!(nodes(vec![jobs(88, 1, 1)], &pools), [10, 1]);
}

#[test]
fn pending_jobs_also_add_demand_to_a_second_pool_while_launches_in_the_first_are_stalled() {
    let of = |first: (bool, u32), second: u32| {
        let first = PoolWork { is_stalled: first.0, present_nodes: first.1, ..pool(None) };
        nodes(vec![jobs(2, 1, 8)], &[first, PoolWork { present_nodes: second, ..pool(None) }])
    };
    assert_eq!(of((true, 0), 0), [2, 2]);
    assert_eq!(of((true, 1), 0), [2, 1]);
    assert_eq!(of((false, 0), 2), [0, 2]);
    assert_eq!(of((false, 2), 2), [2, 0], "the second pool's machines are surplus");
}

#[test]
fn gang_scheduled_job_adds_demand_only_if_the_pools_can_fit_its_minimum_member_count() {
    let gang = |size| WaitingWork { gang: Some(Gang { size }), ..jobs(12, 1, 8) };
    assert_eq!(nodes(vec![gang(Some(12))], &[pool(None)]), [0]);
    assert_eq!(nodes(vec![gang(Some(10))], &[pool(None)]), [12]);
    assert_eq!(nodes(vec![gang(Some(12))], &[pool(None), pool(None)]), [10, 2]);
}

fn gang(id: &str, size: u32, pods: u32, gpus: u64) -> WaitingWork {
    WaitingWork { id: id.to_owned(), gang: Some(Gang { size: Some(size) }), ..jobs(pods, 1, gpus) }
}

fn gangs(demand: &Demand) -> Vec<(&str, u32)> {
    demand.gangs.iter().map(|gang| (gang.job.as_str(), gang.nodes)).collect()
}

#[test]
fn gang_stays_in_one_pool_unless_none_can_hold_it() {
    let pools = [PoolWork { present_nodes: 1, free_nodes: 3, ..pool(None) }, pool(None)];
    assert_eq!(nodes(vec![gang("a", 4, 4, 8)], &pools), [0, 4]);
    let found = demand(vec![gang("a", 12, 12, 8)], &pools);
    assert_eq!([gangs(&found[0]), gangs(&found[1])], [[("a", 3)], [("a", 9)]]);
}

#[test]
fn members_of_a_gang_share_machines_and_so_do_small_gangs() {
    for (waiting, expected) in [
        (vec![gang("a", 4, 1, 2), gang("a", 4, 3, 6)], 3),
        (vec![gang("a", 3, 4, 4)], 2),
        (vec![gang("a", 2, 2, 2), gang("b", 2, 2, 2)], 1),
        (vec![gang("a", 4, 1, 16), gang("a", 4, 3, 8)], 0),
        (vec![gang("a", 12, 6, 7), gang("a", 12, 6, 8)], 0),
    ] {
        assert_eq!(nodes(waiting.clone(), &[pool(None)]), [expected], "{waiting:?}");
    }
}

#[test]
fn multi_node_jobs_are_listed_in_queue_order_and_count_only_up_to_the_gang_limit() {
    let ranked = |priority, at, work| WaitingWork { rank: Rank::new(priority, at), ..work };
    let waiting = vec![
        ranked(0, 2, gang("a", 2, 2, 8)),
        ranked(0, 1, gang("b", 4, 4, 8)),
        ranked(5, 3, jobs(1, 3, 8)),
        jobs(1, 1, 8),
    ];
    for (gang_limit, expected) in [(None, 10), (Some(3), 6), (Some(0), 1)] {
        let found = demand(waiting.clone(), &[PoolWork { gang_limit, ..pool(None) }]).remove(0);
        assert_eq!((found.nodes, gangs(&found)), (expected, vec![("job", 3), ("b", 4), ("a", 2)]));
    }
}
