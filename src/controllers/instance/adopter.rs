use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::future::join_all;
use navarch_fleet::{EventKind, FleetState, InstanceState};
use navarch_proto::fleet::{AdoptMachine, proposal::Kind};
use navarch_provider::{Machine, labels};
use navarch_store::leader::{Controller, LeaderSession, Report};

use super::ownership::launched_by_another;
use crate::{
    notify::notifiers::Notifiers, provider::providers::Providers, scheduler::later_cordons,
};

/// `EndAdoption` looks up this controller's report by name.
const NAME: &str = "adopter";
/// Interval between listings of the providers' machines after a snapshot restore (adopt mode).
const PERIOD: Duration = Duration::from_secs(10);
/// How often the controller runs outside adopt mode. The interval can be long because adopt mode
/// never starts in the middle of a leader session.
const IDLE_PERIOD: Duration = Duration::from_secs(60);

/// The controller that runs after a restore. It lists each provider's machines with this cluster's
/// label and creates instance records for the unknown ones. Its errors keep adopt mode from ending.
pub(crate) struct Adopter {
    providers: Arc<Providers>,
    notifiers: Arc<Notifiers>,
}

struct Listing {
    provider: String,
    machines: Result<Vec<Machine>, String>,
}

impl Adopter {
    pub(crate) fn new(providers: Arc<Providers>, notifiers: Arc<Notifiers>) -> Self {
        Self { providers, notifiers }
    }

    /// Lists the machines of all configured providers concurrently.
    async fn list(&self, fleet: &FleetState) -> Vec<Listing> {
        let configured = fleet.spec().map_or(&[][..], |spec| &spec.providers);
        join_all(configured.iter().map(|spec| self.list_one(fleet, &spec.name))).await
    }

    async fn list_one(&self, fleet: &FleetState, name: &str) -> Listing {
        let machines = match self.providers.list(fleet, name) {
            Ok(listing) => listing.await.map_err(|error| error.to_string()),
            Err(reason) => Err(reason),
        };
        Listing { provider: name.to_owned(), machines }
    }
}

/// Assigns a machine that several providers list to the provider that launched it, unless that
/// provider's complete listing lacks the machine.
fn without_duplicates(fleet: &FleetState, mut listings: Vec<Listing>) -> Vec<Listing> {
    let (mut failed, mut listed) = (BTreeSet::new(), BTreeSet::new());
    for Listing { provider, machines } in &listings {
        match machines {
            Ok(all) => listed.extend(all.iter().map(|one| (provider.clone(), one.id.clone()))),
            Err(_) => drop(failed.insert(provider.clone())),
        }
    }
    for Listing { provider, machines } in &mut listings {
        let Ok(machines) = machines else { continue };
        machines.retain(|machine| {
            launched_by_another(fleet, provider, machine).is_none_or(|owner| {
                !failed.contains(owner) && !listed.contains(&(owner.to_owned(), machine.id.clone()))
            })
        });
    }
    listings
}

/// The action for one machine that has this cluster's label.
#[derive(Debug, PartialEq)]
enum Step {
    /// The machine already has a record or is terminating.
    Nothing,
    Adopt(Box<AdoptMachine>),
    /// The machine needs an operator's attention, for the given reason.
    NeedsAttention(String),
}

fn step(fleet: &FleetState, provider: &str, machine: &Machine) -> Step {
    if !machine.state.is_live() {
        return Step::Nothing;
    }
    let label = |key: &str| machine.labels.get(key).cloned().unwrap_or_default();
    let needs_attention =
        |why: String| Step::NeedsAttention(format!("machine {} of {provider}: {why}", machine.id));
    let (instance_id, pool) = (label(labels::INSTANCE), label(labels::POOL));
    if instance_id.is_empty() || pool.is_empty() {
        let keys = (labels::INSTANCE, labels::POOL);
        return needs_attention(format!(
            "the machine has this cluster's label but is missing label {} or {}",
            keys.0, keys.1
        ));
    }
    // A machine whose instance record is already closed is skipped, because importing it would
    // terminate it without a drain. The orphans controller drains and terminates it later.
    if fleet.instance(&instance_id).is_some_and(|one| one.is_finished()) {
        return Step::Nothing;
    }
    if let Some(known) = fleet.instance(&instance_id)
        && let Some(its) = &known.provider_ref
        && known.may_have_machine()
        && known.state != InstanceState::Provisioning
    {
        return match its.as_str() == machine.id {
            true => Step::Nothing,
            false => needs_attention(format!(
                "the machine is labeled as instance {instance_id}, but that instance already has \
                 machine {its}"
            )),
        };
    }
    Step::Adopt(Box::new(AdoptMachine {
        reason: String::new(),
        instance_id,
        pool,
        provider: provider.to_owned(),
        provider_ref: machine.id.clone(),
        region: machine.region.clone(),
        zone: machine.zone.clone(),
        instance_type: machine.instance_type.clone(),
        price_per_hour: machine.price_per_hour,
        created_ms: machine.created_at_ms.unwrap_or_default(),
        by_operator: false,
    }))
}

#[async_trait]
impl Controller for Adopter {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, fleet: &FleetState, _: u64) -> Duration {
        if fleet.adoption().is_some() { PERIOD } else { IDLE_PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::NodeCordoned, EventKind::NodeDraining]
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        let before = leader.view().fleet;
        if before.adoption().is_none() {
            return report;
        }
        // The instance records are read after the provider listing, so that they include everything
        // that earlier runs of this controller wrote.
        let listings = self.list(&before).await;
        let fleet = leader.view().fleet;
        let mut seen = 0_usize;
        for Listing { provider, machines } in without_duplicates(&fleet, listings) {
            let machines = match machines {
                Ok(machines) => machines,
                Err(reason) => {
                    report
                        .fail(format!("cannot list the machines of provider {provider}: {reason}"));
                    continue;
                }
            };
            seen += machines.iter().filter(|machine| machine.state.is_live()).count();
            for machine in &machines {
                match step(&fleet, &provider, machine) {
                    Step::Nothing => {}
                    Step::NeedsAttention(why) => report.fail(why),
                    Step::Adopt(adopt) => {
                        let kind = Kind::AdoptMachine(*adopt);
                        if leader.apply_steps([kind], &mut report).await.is_break() {
                            return report;
                        }
                    }
                }
            }
        }
        for objection in later_cordons::objections(&fleet, &self.notifiers).await {
            // `--force` overrides all objections, so this one must not hide a provider's.
            let separator = if report.failed > 0 { "; " } else { "" };
            report.fail(format!("{}{separator}{objection}", report.last_error));
        }
        report.summary = format!("{seen} live machines have this cluster's label");
        report
    }
}

#[cfg(test)]
#[path = "adopter_test.rs"]
mod tests;
