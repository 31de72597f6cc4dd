use std::sync::Arc;

use navarch_analysis::suspects;
use navarch_proto::fleet::{NotifierSpec, SlurmSpec};
use navarch_scheduler::{FinishedWork, WorkResult};

use super::{job_results::JobResults, scheduler_nodes::SchedulerNodes, schedulers::Schedulers};
use crate::testing::{TestFleet, pool, scheduler::ScriptedScheduler, spec};

#[tokio::test]
async fn finished_job_is_counted_once_despite_leader_changes() {
    let mut whole = spec(vec![pool("a", 0, 9)]);
    let slurm = Some(SlurmSpec { url: "http://slurm.example".to_owned(), ..SlurmSpec::default() });
    let notifier = NotifierSpec { r#type: "slurm".to_owned(), slurm, ..NotifierSpec::default() };
    whole.settings.get_or_insert_default().notifier = Some(notifier);
    let (mut world, slurm) = (TestFleet::with_spec(whole), Arc::new(ScriptedScheduler::default()));
    for (id, name) in [("i1", "n1"), ("i2", "n2")] {
        world.running(id, "a");
        slurm.join(name, id);
    }
    let start_ms = world.now_ms();
    for (user, second) in [("before the join", 0), ("ann", 1), ("bob", 2), ("cy", 80)] {
        let (nodes, result) = (vec!["n2".to_owned()], WorkResult::NodeFailed("n1".to_owned()));
        slurm.finish(FinishedWork {
            user: user.into(),
            nodes,
            ended_ms: start_ms + second * 1_000,
            result,
        });
    }
    for steps in [0, 1, 1, 0] {
        world.advance(50).await;
        world.new_session();
        let (notifiers, schedulers) = (Arc::new(slurm.notifiers()), Schedulers::default());
        world.reconcile(&mut SchedulerNodes::new(Arc::clone(&notifiers), schedulers.clone()));
        let report = world.reconcile(&mut JobResults(notifiers, schedulers));
        assert_eq!((report.steps, report.failed), (steps, 0));
    }
    let fleet = world.fleet();
    let suspects = suspects(&fleet, fleet.nodes(), fleet.log_time());
    assert_eq!(
        suspects.iter().map(|one| (&*one.node_id, one.jobs)).collect::<Vec<_>>(),
        [("m-i1", 3)]
    );
}
