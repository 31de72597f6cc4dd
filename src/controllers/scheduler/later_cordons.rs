//! Finds the cordons that Navarch set in a scheduler after the snapshot that it was restored from.
//! Their faults and reasons are lost, so the end of adopt mode would return the nodes to service.

use std::collections::BTreeSet;

use navarch_fleet::{FleetState, SchedulingState};
use navarch_proto::fleet::NotifierSpec;
use navarch_scheduler::SchedulerError;

use super::matching;
use crate::notify::notifiers::{Notifiers, schedulers};

/// The number of nodes that an objection names.
const NAMED: usize = 20;

/// Returns why the schedulers' cordons speak against ending adopt mode. It changes nothing there.
pub(crate) async fn objections(fleet: &FleetState, notifiers: &Notifiers) -> Vec<String> {
    let mut all = Vec::new();
    for spec in schedulers(fleet) {
        all.extend(objection(fleet, notifiers, spec).await.unwrap_or_else(|error| {
            Some(format!(
                "cannot check {} for cordons that the snapshot lacks: {error}",
                spec.r#type
            ))
        }));
    }
    all
}

async fn objection(
    fleet: &FleetState,
    notifiers: &Notifiers,
    spec: &NotifierSpec,
) -> Result<Option<String>, SchedulerError> {
    let scheduler = notifiers.scheduler(fleet, spec)?;
    let (name, snapshot) = (scheduler.name(), scheduler.snapshot().await?);
    let view = matching::view(fleet, spec, name, snapshot, &BTreeSet::new());
    let mut nodes: Vec<String> = fleet
        .nodes()
        .filter(|node| node.administrative == SchedulingState::Active)
        .filter(|node| !node.health.latched && !node.is_lost())
        .filter_map(|node| match view.node(node.id.as_str())?.cordoned_by_us.as_deref()? {
            "" => Some(node.id.to_string()),
            reason => Some(format!("{} ({reason})", node.id)),
        })
        .collect();
    let more = nodes.len().saturating_sub(NAMED);
    nodes.truncate(NAMED);
    nodes.extend((more > 0).then(|| format!("and {more} more")));
    Ok((!nodes.is_empty()).then(|| {
        format!(
            "Navarch would lift its cordons in {name} that the restored state lacks, although the \
             nodes may be faulty: {}; keep a node out of service with `navarch cordon NODE`",
            nodes.join(", ")
        )
    }))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use navarch_proto::fleet::{BeginAdoption, proposal::Kind};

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
}
