use std::{collections::BTreeSet, env, fs, path::Path, time::Duration};

use navarch_client::{CallOptions, Client, ClientOptions, rpc::ListNodes};
use navarch_host::{Clock, Instant, TaskHandle};
use navarch_proto::api;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::{
    child::{ProcessEvent, Supervisor, log_tail},
    plan::{Plan, ReplicaPlan},
    view::{View, event_line},
};
use crate::{failure::Failure, invocation::Invocation, status};

/// Process name of the fake cloud.
const CLOUD: &str = "fake-cloud";

/// Capacity of the process event channel. When it is full, a crash-looping process waits for the
/// reader.
const EVENT_CAPACITY: usize = 64;

/// Polling interval while the replicas start. `POLL_INTERVAL` applies once the group is running.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout of one status request to the local replicas.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// The supervised processes of a local group.
pub(super) struct Group {
    plan: Plan,
    supervisors: Vec<TaskHandle>,
    cloud: Option<TaskHandle>,
    events: mpsc::Receiver<ProcessEvent>,
    stop: CancellationToken,
    cloud_stop: CancellationToken,
    /// One client per replica, by replica name. `all` connects to every replica.
    each: Vec<(String, Client)>,
    all: Client,
}

impl Group {
    /// Starts the processes. The fake cloud is stopped last, because replicas may still call it
    /// while they shut down.
    pub(super) fn start(
        plan: &Plan,
        restart_after: Duration,
        stop: &CancellationToken,
        invocation: &Invocation,
    ) -> Result<Self, Failure> {
        let program = env::current_exe().map_err(|error| {
            Failure::refused(format!("cannot locate the navarch binary: {error}"))
        })?;
        let (sender, events) = mpsc::channel(EVENT_CAPACITY);
        let cloud_stop = CancellationToken::new();
        // A dev group serves plain HTTP, so any configured CA file is ignored.
        let options = ClientOptions { ca_file: None, ..invocation.client_options() };
        let client = |endpoints: &[String]| {
            Client::new(endpoints, options.clone())
                .map_err(|error| Failure::refused(error.to_string()))
        };
        let mut supervisors = Vec::new();
        let mut each = Vec::new();
        let supervisor = |name: &str, arguments, pid_file| Supervisor {
            name: name.to_owned(),
            program: program.clone(),
            arguments,
            log: plan.log(name),
            pid_file,
            restart_after,
            clock: invocation.clock.clone(),
        };
        let cloud = plan.has_cloud.then(|| {
            let cloud = supervisor(CLOUD, cloud_arguments(plan), None);
            truncate_log(&cloud.log);
            let task = cloud.supervise(cloud_stop.clone(), sender.clone());
            invocation.spawner.spawn("fake cloud", task)
        });
        for replica in &plan.replicas {
            let pid_file = Some(replica.data_dir.join("pid"));
            let supervisor = supervisor(&replica.name, replica_arguments(plan, replica), pid_file);
            truncate_log(&supervisor.log);
            let task = supervisor.supervise(stop.clone(), sender.clone());
            supervisors.push(invocation.spawner.spawn("replica", task));
            each.push((replica.name.clone(), client(&[replica.address()])?));
        }
        let addresses: Vec<_> = plan.replicas.iter().map(ReplicaPlan::address).collect();
        Ok(Self {
            plan: plan.clone(),
            supervisors,
            cloud,
            events,
            stop: stop.clone(),
            cloud_stop,
            each,
            all: client(&addresses)?,
        })
    }

    /// Displays the group's status until it is stopped. All processes are shut down on return, even
    /// after an error.
    pub(super) async fn run(
        mut self,
        mut view: View,
        started: Instant,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        let (clock, printer) = (invocation.clock.clone(), &mut invocation.printer);
        let mut report = |line| printer.text(&view.add_message(line));
        let mut result = self.until_serving(&clock, &mut report).await;
        if result.is_ok() && !self.stop.is_cancelled() {
            let took = invocation.clock.now().since(started).as_secs_f64();
            let line =
                format!("all replicas are ready after {took:.1} s; press Ctrl-C to stop them");
            result = show(&view.add_message(line), invocation);
        }
        if result.is_ok() {
            result = self.show_until_stopped(&mut view, invocation).await;
        }
        if result.is_ok() {
            result = invocation.printer.line("stopping");
        }
        self.stop_all(invocation).await;
        result?;
        invocation.printer.line("stopped; nothing is left running")
    }

    /// Waits until every replica can serve a linearizable read. Fails if a process exits before
    /// then.
    pub(super) async fn until_serving(
        &mut self,
        clock: &Clock,
        report: &mut (dyn FnMut(String) -> Result<(), Failure> + Send),
    ) -> Result<(), Failure> {
        let mut waited_for: BTreeSet<_> = self.each.iter().map(|(name, _)| name.clone()).collect();
        while !waited_for.is_empty() {
            tokio::select! {
                () = self.stop.cancelled() => return Ok(()),
                Some(event) = self.events.recv() => {
                    report(event_line(&event))?;
                    self.fail_early(&event, &waited_for)?;
                }
                serving = serving(&self.each, &waited_for) => {
                    for name in serving {
                        report(format!("{name} is ready"))?;
                        waited_for.remove(&name);
                    }
                    if !waited_for.is_empty() {
                        clock.sleep(STARTUP_POLL_INTERVAL).await;
                    }
                }
            }
        }
        Ok(())
    }

    fn fail_early(
        &self,
        event: &ProcessEvent,
        waited_for: &BTreeSet<String>,
    ) -> Result<(), Failure> {
        let (name, why) = match event {
            ProcessEvent::Started { .. } => return Ok(()),
            ProcessEvent::StartFailed { name, reason } => {
                (name, format!("cannot be started: {reason}"))
            }
            ProcessEvent::Exited { name, how, .. } => (name, how.clone()),
        };
        if name != CLOUD && !waited_for.contains(name) {
            return Ok(());
        }
        let log = self.plan.log(name);
        let message =
            format!("{name} {why} before the replica group became ready\n{}", log_tail(&log));
        Err(Failure::refused(message).help(format!("see {} for the full log", log.display())))
    }

    async fn show_until_stopped(
        &mut self,
        view: &mut View,
        invocation: &mut Invocation,
    ) -> Result<(), Failure> {
        let options = CallOptions { prefer_leader: true, ..CallOptions::within(POLL_TIMEOUT) };
        let mut next = invocation.clock.now();
        loop {
            let poll = async {
                invocation.clock.sleep_until(next).await;
                status::fetch_overview(&self.all, &options).await
            };
            tokio::select! {
                () = self.stop.cancelled() => return Ok(()),
                Some(event) = self.events.recv() => {
                    show(&view.add_message(event_line(&event)), invocation)?;
                }
                update = poll => {
                    let text = match update {
                        Ok(overview) => view.update(&overview, invocation.clock.wall_ms()),
                        Err(_) => view.unanswered(),
                    };
                    show(&text, invocation)?;
                    next = invocation.clock.now() + POLL_INTERVAL;
                }
            }
        }
    }

    /// Waits for the next process event.
    pub(super) async fn event(&mut self) -> Option<ProcessEvent> {
        self.events.recv().await
    }

    /// Stops the replicas and then the fake cloud, and waits for all of them to exit.
    pub(super) async fn stop_all(self, invocation: &Invocation) {
        self.stop.cancel();
        let mut events = self.events;
        let drain = invocation
            .spawner
            .spawn("notices", async move { while events.recv().await.is_some() {} });
        for supervisor in self.supervisors {
            supervisor.join().await;
        }
        self.cloud_stop.cancel();
        if let Some(cloud) = self.cloud {
            cloud.join().await;
        }
        drain.abort();
    }
}

/// Returns the replicas in `waited_for` that respond to a direct read.
async fn serving(each: &[(String, Client)], waited_for: &BTreeSet<String>) -> Vec<String> {
    let options = CallOptions::within(POLL_TIMEOUT);
    let pending = each.iter().filter(|(name, _)| waited_for.contains(name));
    let answers = pending.map(|(name, client)| {
        let options = options.clone();
        async move {
            let request = api::ListNodesRequest { page_size: 1, ..Default::default() };
            let answer = client.call::<ListNodes>(request, &options).await;
            answer.is_ok().then(|| name.clone())
        }
    });
    let answers = futures::future::join_all(answers).await;
    answers.into_iter().flatten().collect()
}

fn replica_arguments(plan: &Plan, replica: &ReplicaPlan) -> Vec<String> {
    let config = plan.config_file(replica);
    ["server", "--exit-with-parent", "--config", &config.to_string_lossy()]
        .map(str::to_owned)
        .into()
}

fn cloud_arguments(plan: &Plan) -> Vec<String> {
    let ledger = plan.ledger();
    let mut arguments: Vec<_> = [
        CLOUD,
        "--exit-with-parent",
        "--listen",
        &plan.cloud_address(),
        "--ledger",
        &ledger.to_string_lossy(),
        "--agents-to",
        &plan.servers(),
    ]
    .map(str::to_owned)
    .into();
    arguments.extend(plan.cloud_arguments.iter().cloned());
    arguments
}

/// Clears the log of an earlier run. Restarts within a run append to the same file.
fn truncate_log(path: &Path) {
    // A failure to truncate the log file is ignored, because an unwritable log is reported when the
    // child process is started.
    let _ = fs::write(path, "");
}

fn show(text: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    invocation.printer.text(text)
}
