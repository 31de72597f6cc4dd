use std::{hint::black_box, time::Duration};

use navarch_proto::fleet::NodeShape;
use navarch_scheduler::{
    Gang, IdleCheck, PoolWork, Rank, Resources, Snapshot, WaitingWork, demands,
};

use super::{controllers::passes::processor_time, error::Error};

/// Returns the median CPU time in which the leader turns `gangs` waiting gangs into the demand of
/// two pools.
pub fn gang_planning_time(gangs: usize, passes: usize) -> Result<Duration, Error> {
    let shape = NodeShape { resources: resources(8), is_complete: true, ..NodeShape::default() };
    let pool =
        PoolWork { shapes: vec![&shape], max_nodes: 256, free_nodes: 256, ..PoolWork::default() };
    let pools = [pool.clone(), pool];
    let snapshot =
        Snapshot { waiting: (0..).take(gangs).flat_map(gang).collect(), ..Snapshot::default() };
    let (mut checks, mut times) = ([IdleCheck::default(), IdleCheck::default()], Vec::new());
    for _ in 0..passes {
        let begun = processor_time();
        for (check, pool) in checks.iter_mut().zip(&pools) {
            black_box(check.observe(pool, &[], &snapshot.waiting, Duration::ZERO, 0));
        }
        let planned: usize = demands(&snapshot, &pools).iter().map(|one| one.gangs.len()).sum();
        times.push(processor_time().saturating_sub(begun));
        if planned != gangs {
            return Err(Error::failed(format!("{planned} of {gangs} gangs were planned")));
        }
    }
    times.sort_unstable();
    Ok(times.get(passes / 2).copied().unwrap_or_default())
}

fn resources(gpus: u64) -> Resources {
    let amounts = [("nvidia.com/gpu", gpus), ("cpu", gpus * 12_000), ("memory", gpus << 37)];
    amounts.map(|(name, amount)| (name.to_owned(), amount)).into()
}

/// Returns a gang of a small leader and 2 to 21 workers.
fn gang(number: u32) -> [WaitingWork; 2] {
    let workers = 2 + number % 20;
    [(1, 1), (workers, 8)].map(|(count, gpus)| WaitingWork {
        id: format!("Pod group default/train-{number:06}"),
        count,
        nodes: 1,
        per_node: resources(gpus),
        gang: Some(Gang { size: Some(workers + 1) }),
        rank: Rank::new((number % 3).into(), number.into()),
        ..WaitingWork::default()
    })
}
