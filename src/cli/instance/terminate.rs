use std::time::Duration;

use clap::Args;
use navarch_client::rpc::{TerminateInstance, TerminateOrphans};
use navarch_proto::api;
use navarch_util::{counted, typed};

use super::fetch;
use crate::{
    confirm::Confirmation,
    duration,
    failure::{Failure, FailureKind},
    invocation::Invocation,
    operation::{drain, suspension::Suspension},
    output::{Cell, Column, Record, ResultLine, message, message_value},
};

/// `navarch instance terminate ID...`
#[derive(Clone, Debug, Args)]
pub(crate) struct TerminateArguments {
    /// Instance IDs, either Navarch's or the provider's
    #[arg(value_name = "INSTANCE_ID", required_unless_present = "orphans")]
    instance_id: Vec<String>,
    /// Drain and terminate the orphaned machines whose automatic termination is suspended because
    /// too many were found
    #[arg(long, conflicts_with_all = ["instance_id", "force", "deadline"])]
    orphans: bool,
    /// Terminate immediately without draining; running workloads are lost
    #[arg(long, conflicts_with = "deadline")]
    force: bool,
    /// Time after which the remaining jobs are ended [default: no deadline]
    #[arg(long, value_parser = duration::parse, value_name = "DURATION")]
    deadline: Option<Duration>,
    /// Reason to record in the event log
    #[arg(long)]
    reason: Option<String>,
    #[command(flatten)]
    confirmation: Confirmation,
}

fn has_node(instance: &api::InstanceInfo) -> bool {
    instance.state() == api::InstanceState::Running && !instance.node_id.is_empty()
}

impl TerminateArguments {
    /// Drains the instances' nodes, unless `--force` is set, and terminates each when it is drained.
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        if self.orphans {
            return self.terminate_orphans(invocation).await;
        }
        let instances = self.read(invocation).await?;
        if let Some(Suspension { cause, end, .. }) = Suspension::read(invocation).await {
            let why = format!("cannot terminate instances: {cause}");
            return Err(Failure::refused(why).help(format!("no node was drained; {end}")));
        }
        let what = self.describe(&instances);
        let has_no_agent =
            |one: &&api::InstanceInfo| one.state() == api::InstanceState::PendingRegistration;
        for instance in instances.iter().filter(has_no_agent).filter(|_| !self.force) {
            let id = &instance.instance_id;
            message(&format!(
                "warning: instance {id} has no registered agent, so it is not drained"
            ));
        }
        if self.confirmation.dry_run {
            return self.preview(&instances, &what, invocation).await;
        }
        let ids: Vec<_> = instances.iter().map(|one| one.instance_id.clone()).collect();
        self.confirmation.ask(&what, &ids).await?;
        let began = invocation.clock.now();
        let (mut draining, mut done, mut failures) = (Vec::new(), Vec::new(), Vec::new());
        for instance in &instances {
            let reason = self.reason.as_deref().unwrap_or("an operator ran `instance terminate`");
            // The deadline is always sent, so that an earlier drain's does not apply.
            let deadline = Some(self.deadline.unwrap_or_default());
            let request =
                drain::drain_request(&instance.node_id, deadline, Some(reason.to_owned()));
            match self.drains(instance) {
                true if let Err(failure) = request.send(invocation).await => failures.push(failure),
                _ => draining.push(instance),
            }
        }
        let ends = draining.into_iter().map(|instance| self.terminate(instance, began, invocation));
        for end in futures::future::join_all(ends).await {
            match end {
                Ok(line) => done.push(line),
                Err(failure) => failures.push(failure),
            }
        }
        invocation.printer.results(&done, self.instance_id.len() > 1)?;
        Failure::of_many(failures, instances.len())
    }

    /// Prints the dry run.
    async fn preview(
        &self,
        instances: &[api::InstanceInfo],
        what: &str,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        invocation.printer.list(instances, "no instances")?;
        let is_pending = |one: &&api::InstanceInfo| one.state() == api::InstanceState::Terminating;
        for instance in instances.iter().filter(is_pending).filter(|_| !self.force) {
            let id = &instance.instance_id;
            message(&format!(
                "instance {id} is already terminating; only --force ends a job that delays that"
            ));
        }
        let nodes: Vec<_> =
            instances.iter().filter(|one| has_node(one)).map(|one| one.node_id.clone()).collect();
        crate::scheduler::print_at_stake(&nodes, invocation).await;
        message(&format!("without --dry-run, this {what}; nothing was changed"));
        Ok(())
    }

    /// Says what the command does to `instances` and their jobs.
    fn describe(&self, instances: &[api::InstanceInfo]) -> String {
        match (self.force, counted(instances.len(), "instance")) {
            (true, count) => format!("terminates {count} at once, and kills their jobs"),
            (false, count) if !instances.iter().any(has_node) => {
                format!("terminates {count} at once, without a drain")
            }
            (false, count) => format!(
                "drains and terminates {count} at once, {}",
                drain::jobs_text(self.deadline)
            ),
        }
    }

    /// Fetches all selected instances before any is terminated, so that a mistyped ID changes
    /// nothing.
    async fn read(&self, invocation: &Invocation) -> Result<Vec<api::InstanceInfo>, Failure> {
        let mut instances = Vec::<api::InstanceInfo>::new();
        let modes = drain::pool_modes(invocation).await;
        let ids = typed::visible(&self.instance_id.join(" "));
        for id in ids.split(' ') {
            let instance = fetch(id, invocation).await?;
            if has_node(&instance) && instance.observed {
                let provider = &instance.provider;
                let why = format!(
                    "cannot terminate instance {id}: provider {provider} is in observe mode"
                );
                return Err(Failure::refused(why).help("the node was not drained"));
            }
            let pool = &instance.pool_name;
            if has_node(&instance)
                && let Some(mode @ ("observe" | "cordon")) = modes.get(pool).map(String::as_str)
            {
                let why = format!(
                    "cannot terminate instance {id}: pool {pool} is in {mode} mode; set \
                     `pools.{pool}.mode: repair`"
                );
                return Err(Failure::refused(why).help("the node was not drained"));
            }
            if instances.iter().all(|known| known.instance_id != instance.instance_id) {
                instances.push(instance);
            }
        }
        Ok(instances)
    }

    fn drains(&self, instance: &api::InstanceInfo) -> bool {
        has_node(instance) && !self.force
    }

    async fn terminate(
        &self,
        instance: &api::InstanceInfo,
        began: navarch_host::Instant,
        invocation: &Invocation,
    ) -> Result<ResultLine, Failure> {
        let mut after_deadline = false;
        if self.drains(instance) {
            message("keep this command running: it terminates the instance after the drain");
            let drained = drain::await_drained(&instance.node_id, invocation).await;
            let end = drained.map_err(|failure| match failure.kind() {
                FailureKind::TimedOut => failure.help(
                    "the drain continues, but the instance is not terminated when it completes; \
                     run this command again, with --force to end the jobs now, or stop the drain \
                     with `navarch uncordon`",
                ),
                _ => failure,
            })?;
            if let drain::DrainEnd::Overdue(work) = end {
                // Another operator may have drained the node with an earlier deadline since.
                let own_ms = self.deadline.map_or(0, duration::millis);
                let waited_ms = duration::millis(invocation.clock.now().since(began));
                if own_ms == 0 || waited_ms < own_ms {
                    let why = format!(
                        "instance {} was not terminated: another drain has changed the deadline, and {work}",
                        instance.instance_id
                    );
                    return Err(Failure::refused(why).help("run this command again"));
                }
                message(&format!(
                    "the deadline of node {} has passed, and {work}",
                    instance.node_id
                ));
                after_deadline = true;
            }
        }
        let (id, reason) = (instance.instance_id.clone(), self.reason.clone().unwrap_or_default());
        let request = api::TerminateInstanceRequest {
            instance_id: id.clone(),
            reason,
            force: self.force,
            after_deadline,
            deadline_ms: self.deadline.filter(|one| !one.is_zero()).map_or(0, |deadline| {
                duration::millis(deadline.saturating_sub(invocation.clock.now().since(began)))
                    .max(1)
            }),
        };
        let answer = invocation
            .call::<TerminateInstance>(&format!("terminate instance {id}"), request)
            .await?;
        let mut text = format!("instance {id} is terminating");
        if instance.state() == api::InstanceState::Terminated {
            text = format!("instance {id} is already terminated");
        } else if !instance.pool_name.is_empty() {
            let pool = &instance.pool_name;
            text += &format!(
                "; pool {pool} keeps its target, so it may launch a replacement unless you lower \
                 the target with `navarch pool scale {pool}`"
            );
        }
        let value =
            message_value(api::InstanceInfo::MESSAGE, &answer.instance.unwrap_or_default())?;
        Ok(ResultLine { text, name: id, value })
    }

    async fn terminate_orphans(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let (dry_run, reason) = (self.confirmation.dry_run, self.reason.unwrap_or_default());
        let list = "list the orphaned machines whose termination is on hold";
        if !dry_run && self.confirmation.asks(usize::MAX) {
            let request = api::TerminateOrphansRequest { dry_run: true, reason: String::new() };
            let held = invocation.call::<TerminateOrphans>(list, request).await?.orphans;
            let names: Vec<_> = held.iter().map(Record::name).collect();
            self.confirmation
                .ask(&format!("drains and terminates {} orphaned machines", names.len()), &names)
                .await?;
        }
        let request = api::TerminateOrphansRequest { dry_run, reason };
        let what = if dry_run { list } else { "approve the termination of the orphaned machines" };
        let orphans = invocation.call::<TerminateOrphans>(what, request).await?.orphans;
        invocation
            .printer
            .list(&orphans, "no orphaned machines are waiting for approval to be terminated")?;
        if !(dry_run || orphans.is_empty()) {
            message(
                "these machines will be terminated after their nodes are drained; if a machine is \
                 not terminated, `navarch status` shows why",
            );
        }
        Ok(())
    }
}

impl Record for api::OrphanInfo {
    const MESSAGE: &'static str = "navarch.OrphanInfo";
    const COLUMNS: &'static [Column] = &[
        Column::always("Machine"),
        Column::always("Provider"),
        Column::always("Pool"),
        Column::always("Node"),
    ];

    fn name(&self) -> String {
        self.provider_ref.clone()
    }

    fn cells(&self, _now_ms: u64) -> Vec<Cell> {
        let texts = [&self.provider_ref, &self.provider, &self.pool, &self.node_id];
        texts.into_iter().map(|text| text.as_str().into()).collect()
    }
}
