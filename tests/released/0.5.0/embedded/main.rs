//! Embeds a replica in another application, with a custom autoscaler, metrics source, provider,
//! workload system and observers, on a fake clock. `cargo run --example embedded` simulates more
//! than an hour of a pool's life in seconds, prints each step, and fails on any unexpected result.
//!
//! | file | contents |
//! |---|---|
//! | `main` | the setup and the scenario |
//! | `backlog` | a `MetricsSource`, and an `Autoscaler` that uses it |
//! | `racks` | a `Provider` |
//! | `scheduler` | a `Notifier` |
//! | `recorder` | a `NodeHealthObserver` and `InstanceObserver` |
//! | `simulation` | simulated agents, which call the replica's API like real ones |
//! | `fleet.yaml` | the configuration |

mod backlog;
mod racks;
mod recorder;
mod scheduler;
mod simulation;

use std::{error::Error, sync::Arc, time::Duration};

use navarch::{
    config,
    host::{Clock, FakeClock},
    proto::api::PoolInfo,
    server::{Options, Plugins, Server},
};
use tokio_util::sync::CancellationToken;

use crate::{
    backlog::{Backlog, Jobs},
    racks::Racks,
    recorder::EventRecorder,
    scheduler::Scheduler,
    simulation::Simulation,
};

/// Monday, 2 March 2026, 06:00 UTC.
const START_MS: u64 = 1_772_431_200_000;
const MINUTE: Duration = Duration::from_secs(60);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let data_dir = tempfile::tempdir()?;
    let time = FakeClock::new(START_MS);
    let (jobs, racks, recorder) =
        (Jobs::default(), Arc::<Racks>::default(), EventRecorder::default());
    let scheduler = Scheduler::default();

    let mut options = Options::new(config::parse(include_str!("fleet.yaml"), "fleet.yaml")?);
    options.data_dir = Some(data_dir.path().to_owned());
    options.bootstrap = true;
    options.plugins = Plugins::default()
        .clock(Clock::fake(Arc::clone(&time)))
        .provider("racks", Arc::clone(&racks) as _)
        .metrics_source(Arc::new(jobs.clone()))
        .autoscaler("training", Arc::new(Backlog))
        .notifier(Arc::new(scheduler.clone()))
        .health_observer(Arc::new(recorder.clone()))
        .instance_observer(Arc::new(recorder.clone()));

    let server = Server::start(options).await?;
    let mut simulation = Simulation::new(time, racks, server.address())?;
    let stop = CancellationToken::new();
    let scenario = async {
        let result = run_scenario(&mut simulation, &jobs, &recorder).await;
        stop.cancel();
        result
    };
    let (result, served) = tokio::join!(scenario, server.serve(stop.clone()));
    result?;
    served?;
    assert!(scheduler.drained("rack-1"), "a node must be drained before it is terminated");
    Ok(())
}

/// Runs the scenario. Each step prints the simulated time that it took.
async fn run_scenario(
    simulation: &mut Simulation,
    jobs: &Jobs,
    recorder: &EventRecorder,
) -> Result<(), Box<dyn Error>> {
    simulation.opened().await?;
    simulation.mute("rack-3");
    let one = |_: &Simulation, pool: &PoolInfo| pool.running == 1;
    simulation.until("the pool is running its minimum of one machine", 10 * MINUTE, one).await?;

    jobs.set(35);
    simulation
        .until("with 35 jobs queued, the pool's target rises to 5", 5 * MINUTE, |_, pool| {
            pool.target == 5
        })
        .await?;
    simulation
        .until("four more machines are launched", 5 * MINUTE, |simulation, _| {
            simulation.machines() == 5
        })
        .await?;
    let explained = simulation.explain().await?;
    println!("      explain: {}", explained.summary);
    let decided = "x-backlog: 35 jobs: 1 to 5";
    let logged = explained.events.iter().any(|event| event.reason == decided);
    assert!(
        logged,
        "the scaling decision is not in the event log: {decided}; {:?}",
        explained.events
    );
    assert_eq!(explained.reproduced, Some(true), "the same metrics must give the same decision");

    simulation.report_xid("rack-1", 79).await?;
    let unhealthy = "rack-1 went from healthy to unhealthy";
    simulation.until("a GPU reports XID 79", 5 * MINUTE, |_, _| recorder.has(unhealthy)).await?;
    let stale = "rack-3 is stale";
    simulation
        .until("a machine's agent never starts", 20 * MINUTE, |_, _| recorder.has(stale))
        .await?;
    simulation.until("a replacement is launched", 5 * MINUTE, |_, pool| pool.running == 5).await?;

    jobs.set(0);
    let in_cooldown =
        |_: &Simulation, pool: &PoolInfo| pool.reason.starts_with("x-backlog: cooling down");
    simulation
        .until("the cooldown delays scaling the idle pool down", 5 * MINUTE, in_cooldown)
        .await?;
    let pool = simulation.pool().await?;
    println!("      reason: {}", pool.reason);
    assert_eq!(pool.target, 5, "the cooldown must also apply to a custom autoscaler");

    let at_minimum = |_: &Simulation, pool: &PoolInfo| pool.target == 1;
    simulation.until("the target drops to 1 after the cooldown", 61 * MINUTE, at_minimum).await?;
    simulation
        .until("four machines are terminated", 10 * MINUTE, |simulation, _| {
            simulation.machines() == 1
        })
        .await?;
    assert!(!simulation.runs("rack-1"), "the unhealthy machine must be terminated first");
    Ok(())
}
