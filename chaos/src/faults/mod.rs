//! Injectable faults, one per file, and a catalog of them by name.
//!
//! | item | purpose |
//! |---|---|
//! | [`Fault`], [`InjectOutcome`], [`EffectCheck`] (`fault`) | a fault that can be injected and healed |
//! | [`TestCluster`] (`test_cluster`) | the cluster that faults act on |
//! | [`catalog`] | all faults by name |
//! | `kill`, `pause`, `restart`, `upgrade`, `membership`, `crash_point` | process faults |
//! | `partition`, `firewall` | network faults |
//! | `disk`, `directory`, `power`, `flipped_bit` | disk faults |
//! | `clock` | clock faults |
//! | `cloud`, `changed_launch_request` | fake cloud faults |
//! | `snapshots`, `slow_snapshot` | frequent snapshots; one over a slow link |
//! | `surroundings` | signals, a task that panics, and a flood of the peer port |
//! | `work_in_progress` | a repair, a cordon and a cloud notice that last through an upgrade |
//!
//! A fault counts as injected only after its effect was observed: for example, a process exited, a
//! new leader was elected, traffic matched a proxy rule, or the preloaded fault injection library
//! counted affected calls.

pub mod catalog;
mod changed_launch_request;
mod clock;
mod cloud;
mod crash_point;
mod directory;
mod disk;
mod fault;
mod firewall;
mod flipped_bit;
mod kill;
mod membership;
mod partition;
mod pause;
mod power;
mod restart;
mod slow_snapshot;
mod snapshots;
mod surroundings;
mod test_cluster;
mod upgrade;
mod work_in_progress;

use std::time::Duration;

pub use fault::{EffectCheck, Fault, InjectOutcome};
pub use kill::KillTarget;
pub use power::{PowerLoss, PowerLossTarget};
pub use test_cluster::TestCluster;
pub(crate) use work_in_progress::WorkInProgress;

/// Timeout for an election that should already have completed.
const ELECTION_LIMIT: Duration = Duration::from_secs(5);

/// Returns whether a replica outside `victims` becomes leader in a term later than `term`.
async fn elected_since(cluster: &TestCluster, victims: &[usize], term: u64) -> bool {
    let others: Vec<_> = cluster.indices().filter(|index| !victims.contains(index)).collect();
    let elected =
        crate::until(&cluster.host, "election of another leader", ELECTION_LIMIT, || async {
            for &index in &others {
                let view = cluster.group.view(index).await;
                if view.is_ok_and(|view| view.leads() && view.term > term) {
                    return Ok(());
                }
            }
            Err("no new leader".to_owned())
        });
    elected.await.is_ok()
}
