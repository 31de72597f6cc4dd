//! Finds the cordons that Navarch set in a scheduler after the snapshot that it was restored from.
//! Their faults and reasons are lost, so the end of adopt mode would return the nodes to service.
//! It also finds the reverse: nodes that are back in service, but whose repair the snapshot lacks.

use navarch_fleet::{FleetState, LogTime, Mode, Node, SchedulingState, some_of};
use navarch_proto::fleet::NotifierSpec;
use navarch_scheduler::{SchedulerError, SchedulerNode};

use super::matching;
use crate::notify::notifiers::{Notifiers, schedulers};

/// The number of nodes that an objection names.
const NAMED: usize = 20;

/// Returns why the schedulers' cordons speak against ending adopt mode. It changes nothing there.
pub(crate) async fn objections(fleet: &FleetState, notifiers: &Notifiers) -> Vec<String> {
    let mut all = Vec::new();
    for spec in schedulers(fleet) {
        all.extend(objections_in(fleet, notifiers, spec).await.unwrap_or_else(|error| {
            vec![format!(
                "cannot check {} for cordons that the snapshot lacks: {error}",
                spec.r#type
            )]
        }));
    }
    all
}

async fn objections_in(
    fleet: &FleetState,
    notifiers: &Notifiers,
    spec: &NotifierSpec,
) -> Result<Vec<String>, SchedulerError> {
    let scheduler = notifiers.scheduler(fleet, spec)?;
    let (name, snapshot) = (scheduler.name(), scheduler.snapshot().await?);
    let view = matching::view(fleet, spec, name, snapshot);
    let cordoned: Vec<String> = fleet
        .nodes()
        .filter(|node| node.scheduling_state == SchedulingState::Active)
        .filter(|node| !node.health.latched && !node.is_lost())
        .filter_map(|node| match view.node(node.id.as_str())?.cordoned_by_us.as_deref()? {
            "" => Some(node.id.to_string()),
            reason => Some(format!("{} ({reason})", node.id)),
        })
        .collect();
    let cordoned = (!cordoned.is_empty()).then(|| {
        let nodes = some_of(cordoned, NAMED);
        format!(
            "Navarch would lift its cordons in {name} that the restored state lacks, although the \
             nodes may be faulty: {nodes}; keep a node out of service with `navarch cordon NODE`"
        )
    });
    let resumed: Vec<_> = fleet
        .nodes()
        .filter(|node| {
            view.node(node.id.as_str())
                .is_some_and(|seen| is_in_service(seen) && keeps_restored_fault(fleet, node))
        })
        .map(|node| &node.id)
        .collect();
    let resumed = (!resumed.is_empty()).then(|| {
        let nodes = some_of(resumed, NAMED);
        format!(
            "Navarch could end jobs for faults from the snapshot, although the nodes are in \
             service in {name} and may have been repaired: {nodes}; run `navarch uncordon NODE \
             --clear-faults` for a repaired node, and take any other out of service in {name}"
        )
    });
    Ok(cordoned.into_iter().chain(resumed).collect())
}

fn is_in_service(seen: &SchedulerNode) -> bool {
    seen.cordoned_by_us.is_none() && seen.cordoned_by_others.is_none()
}

/// Returns whether the node has a fault from an event that only the snapshot shows.
fn keeps_restored_fault(fleet: &FleetState, node: &Node) -> bool {
    let is_old = |time: LogTime| time.as_ms() < fleet.restored_ms();
    (node.is_unconfirmed() || !fleet.records_machines())
        && fleet.mode_of(node) == Mode::Repair
        && node.faults().any(|fault| fault.event.is_some())
        && node.faults().all(|fault| is_old(fault.last_seen))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use navarch_proto::fleet::{BeginAdoption, UncordonNode, proposal::Kind};

    use crate::{instance::adopter::Adopter, scheduler::scheduling_test::world};

    #[tokio::test(flavor = "current_thread")]
    async fn cordon_from_after_the_snapshot_is_an_objection_until_it_is_repeated() {
        let world = world(2, 0);
        let begin = BeginAdoption { machine_tag: "old".to_owned(), ..BeginAdoption::default() };
        world.fleet.accept(Kind::BeginAdoption(begin));
        let notifiers = Arc::new(world.slurm.notifiers());
        let mut adopter = Adopter::new(Arc::clone(&world.fleet.providers), notifiers);
        let of_providers = world.fleet.reconcile(&mut adopter).last_error;
        assert!(of_providers.ends_with("no listing is scripted"), "{of_providers}");
        world.slurm.change("n1", |node| node.cordoned_by_us = Some("XID 119".to_owned()));
        let error = world.fleet.reconcile(&mut adopter).last_error;
        assert!(error.starts_with(&of_providers) && error.contains(": m-i1 (XID 119);"), "{error}");
        world.cordon();
        assert_eq!(world.fleet.reconcile(&mut adopter).last_error, of_providers);
        assert_eq!(world.slurm.take_calls(), [""; 0]);
    }

    #[rstest::rstest]
    #[tokio::test(flavor = "current_thread")]
    async fn restored_fault_of_a_node_in_service_is_an_objection_until_it_is_cleared(
        #[values(false, true)] is_ours: bool,
    ) {
        let mut world = world(4, 0);
        world.slurm.change("n1", |node| {
            node.cordoned_by_others = (!is_ours).then(|| "NHC: gpu".to_owned());
            node.is_cordoned_automatically = !is_ours;
        });
        world.report_xid(95);
        world.poll().await;
        world.poll().await;
        world.fleet.advance(5).await;
        world.fleet.accept(Kind::BeginAdoption(BeginAdoption {
            machine_tag: "old".to_owned(),
            restored_ms: world.fleet.now_ms(),
            ..BeginAdoption::default()
        }));
        let notifiers = Arc::new(world.slurm.notifiers());
        let mut adopter = Adopter::new(Arc::clone(&world.fleet.providers), notifiers);
        let mut objects =
            || world.fleet.reconcile(&mut adopter).last_error.contains("repaired: m-i1;");
        assert!(!objects(), "the node is still drained");
        world
            .slurm
            .change("n1", |node| (node.cordoned_by_others, node.cordoned_by_us) = (None, None));
        assert!(objects());
        let node_id = "m-i1".to_owned();
        world.fleet.accept(Kind::UncordonNode(UncordonNode { node_id, ..UncordonNode::default() }));
        assert!(!objects(), "the fault is cleared");
    }
}
