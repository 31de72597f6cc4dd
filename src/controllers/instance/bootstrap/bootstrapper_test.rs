use std::sync::Mutex;

use navarch_proto::fleet::{Bootstrap, PoolSpec, ProviderSpec};

use super::*;
use crate::{
    instance::launch::{provisioner::Provisioner, stale_instances::StaleInstances},
    ssh::client::{Remote, Target},
    testing::{Call, TestFleet, pool, spec},
};

/// Fake machines that return scripted session results. Without a scripted result, a command
/// succeeds.
#[derive(Default)]
struct Machines {
    fault: Mutex<Option<String>>,
    answers: Mutex<Vec<Session>>,
    /// IDs of the machines whose sessions hang forever.
    hanging: Mutex<Vec<String>>,
    /// The target and command line of each command that was run.
    ran: Mutex<Vec<(Target, String)>>,
}

impl Machines {
    fn answer(&self, answers: impl IntoIterator<Item = Session>) {
        *self.answers.lock().unwrap() = answers.into_iter().collect();
    }

    /// Returns the commands run since the last call, each as `instance: command`.
    fn take(&self) -> Vec<String> {
        let ran = std::mem::take(&mut *self.ran.lock().unwrap());
        ran.into_iter().map(|(target, command)| format!("{}: {command}", target.id)).collect()
    }
}

#[async_trait]
impl Remote for Machines {
    fn fault(&self, _: &str) -> Option<String> {
        self.fault.lock().unwrap().clone()
    }

    async fn run(&self, target: &Target, script: &str, _: Duration) -> Session {
        let line = script.lines().find(|line| line.starts_with("exec timeout ")).unwrap();
        let command = line.split(" -c ").nth(1).unwrap();
        self.ran.lock().unwrap().push((target.clone(), command.to_owned()));
        if self.hanging.lock().unwrap().contains(&target.id) {
            std::future::pending::<()>().await;
        }
        let mut answers = self.answers.lock().unwrap();
        if answers.is_empty() { ended(0, "") } else { answers.remove(0) }
    }

    async fn forget(&self, _: &str) {}
}

fn ended(status: i32, output: &str) -> Session {
    Session::Ended(format!("hi\nnavarch-set-up: ended {status} 1\n{output}"))
}

fn lost() -> Session {
    Session::Lost { why: "Connection refused".to_owned(), has_begun: false }
}

/// Returns a session whose connection was lost after the script started.
fn cut_off() -> Session {
    Session::Lost { why: "Broken pipe".to_owned(), has_begun: true }
}

fn with_commands(name: &str, commands: &[&str]) -> PoolSpec {
    let bootstrap = Bootstrap {
        setup_commands: commands.iter().map(|one| (*one).to_owned()).collect(),
        ssh_user: "ubuntu".to_owned(),
        ssh_private_key_path: "key".to_owned(),
        ip_wait_timeout_ms: 900_000,
        ssh_timeout_ms: 600_000,
        ssh_connect_timeout_ms: 30_000,
        command_timeout_ms: 300_000,
    };
    PoolSpec { bootstrap: Some(bootstrap), ..pool(name, 0, 9) }
}

struct Fixture {
    world: TestFleet,
    machines: Arc<Machines>,
    set_ups: SetUps,
    bootstrapper: Bootstrapper,
}

/// Returns a fleet with `pool`, whose providers all have type `kind`.
fn fleet_at(kind: &str, pool: PoolSpec) -> TestFleet {
    let mut fleet = spec(vec![pool]);
    let typed = |one: ProviderSpec| ProviderSpec { r#type: kind.to_owned(), ..one };
    fleet.providers = fleet.providers.into_iter().map(typed).collect();
    TestFleet::with_spec(fleet)
}

impl Fixture {
    fn new(commands: &[&str]) -> Self {
        Self::of(fleet_at("http", with_commands("a", commands)))
    }

    fn of(world: TestFleet) -> Self {
        let (machines, set_ups) = (Arc::<Machines>::default(), SetUps::default());
        let access = SshAccess::by(Arc::clone(&machines) as _, || "http://n:1".to_owned());
        let bootstrapper = Bootstrapper::new(
            Arc::clone(&world.providers),
            Arc::new(access),
            set_ups.clone(),
            Default::default(),
        );
        world.cloud().set_address("10.0.0.1");
        Self { world, machines, set_ups, bootstrapper }
    }

    fn stale_instances(&self) -> StaleInstances {
        let TestFleet { liveness, providers, .. } = &self.world;
        StaleInstances::new(
            Arc::clone(liveness),
            Arc::clone(providers),
            self.set_ups.clone(),
            Default::default(),
        )
    }

    fn pass(&mut self) -> Report {
        self.world.reconcile(&mut self.bootstrapper)
    }

    /// Runs the bootstrapper once per second for `seconds`.
    async fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.pass();
            self.world.advance(1).await;
        }
    }

    fn state(&self, id: &str) -> String {
        let instance = self.world.instance(id);
        format!("{}: {}", instance.state, instance.status_message)
    }
}

#[tokio::test(flavor = "current_thread")]
async fn setup_commands_run_in_order_on_each_new_machine() {
    let mut fixture =
        Fixture::new(&["one {{.NodeID}} {{.Pool}} {{.Provider}}", "two {{.ControlPlane}}"]);
    fixture.world.launched("i1", "a");
    fixture.world.launched("i2", "a");
    fixture.world.running("i3", "a");
    assert_eq!(fixture.pass().steps, 2);
    let mut ran = fixture.machines.take();
    ran.sort();
    let one = |id: &str| [format!("{id}: 'one m-{id} a cloud'"), format!("{id}: 'two http://n:1'")];
    assert_eq!(ran, [one("i1"), one("i2")].concat());
    fixture.run(20).await;
    assert_eq!(fixture.machines.take(), [""; 0], "commands must run only once");
}

#[tokio::test(flavor = "current_thread")]
async fn machine_setup_waits_for_an_ip_address_and_retries_failed_ssh_connections() {
    let mut fixture = Fixture::new(&["one", "two"]);
    fixture.world.cloud().script_lookups([None, Some(navarch_provider::MachineState::Terminating)]);
    fixture.machines.answer([lost(), lost(), ended(0, ""), lost(), ended(0, "")]);
    fixture.world.launched("i1", "a");
    fixture.run(9).await;
    assert_eq!(fixture.machines.take(), [""; 0], "the machine has no address yet");
    fixture.run(30).await;
    let (one, two) = ("i1: one", "i1: two");
    assert_eq!(fixture.machines.take(), [one, one, one, two, two]);
    assert!(fixture.set_ups.is_done(&fixture.world.instance("i1").id));
}

#[tokio::test(flavor = "current_thread")]
async fn setup_command_that_keeps_failing_fails_the_instance_and_its_output_is_redacted() {
    let mut fixture = Fixture::new(&["one", "apt-get install x --token abc"]);
    fixture.world.launched("i1", "a");
    let bad = || ended(100, "E: \u{1b}[1mno package x\npassword=abc\n");
    fixture.machines.answer([ended(0, ""), bad(), bad(), bad()]);
    fixture.run(29).await;
    assert!(fixture.state("i1").starts_with("pending_registration"), "{}", fixture.state("i1"));
    fixture.run(5).await;
    let reason = "set-up command 2 of 2 (apt-get) ended with exit status 100, 3 times: E: no package x; password=***";
    assert_eq!(fixture.state("i1"), format!("failed: {reason}"));
    assert_eq!(fixture.machines.take().len(), 4);
}

#[tokio::test(flavor = "current_thread")]
async fn instance_fails_if_a_setup_command_ssh_connection_or_wait_for_an_ip_address_times_out() {
    let late = Session::Ended("\nnavarch-set-up: ended 137 300\nbegun\n".to_owned());
    for (answers, address, after_s, reason) in [
        (
            vec![late],
            "10.0.0.1",
            1,
            "set-up command 1 of 1 (one) ran longer than 300 s (command_timeout) and was killed: begun",
        ),
        (
            (0..999).map(|_| lost()).collect(),
            "10.0.0.1",
            600,
            "could not connect to the machine over SSH within 600 s (ssh_timeout): Connection refused",
        ),
        (
            vec![],
            "-oProxyCommand=x",
            900,
            "cloud reported no address for the machine within 900 s (ip_wait_timeout): the \
             machine at \"-oProxyCommand=x\" is running",
        ),
    ] {
        let mut fixture = Fixture::new(&["one"]);
        fixture.world.cloud().set_address(address);
        fixture.machines.answer(answers);
        fixture.world.launched("i1", "a");
        fixture.run(after_s - 1).await;
        assert!(
            after_s < 9 || fixture.state("i1").starts_with("pending"),
            "{}",
            fixture.state("i1")
        );
        fixture.run(10).await;
        assert_eq!(fixture.state("i1"), format!("failed: {reason}"));
    }
}

/// The retry limit stops a command that reboots its machine from being retried forever.
#[tokio::test(flavor = "current_thread")]
async fn setup_command_is_retried_up_to_ten_times_after_lost_ssh_connection() {
    let mut fixture = Fixture::new(&["one"]);
    fixture.world.launched("i1", "a");
    let reboot = || std::iter::once(cut_off()).chain((0..100).map(|_| lost()));
    fixture.machines.answer((0..9).flat_map(|_| reboot()));
    fixture.run(5_000).await;
    assert!(fixture.set_ups.is_done(&fixture.world.instance("i1").id), "{}", fixture.state("i1"));

    fixture.world.launched("i2", "a");
    fixture.machines.answer((0..10).map(|_| cut_off()));
    fixture.run(60).await;
    let reason = "set-up command 1 of 1 (one) lost the SSH connection 10 times: Broken pipe";
    assert_eq!(fixture.state("i2"), format!("failed: {reason}"));
}

#[tokio::test(flavor = "current_thread")]
async fn hung_machine_does_not_block_setup_of_others() {
    let mut fixture = Fixture::new(&["one"]);
    for id in ["i1", "i2", "i3"] {
        fixture.world.launched(id, "a");
    }
    fixture.machines.hanging.lock().unwrap().push("i1".to_owned());
    let leader = fixture.world.leader(NAME);
    let (report, ()) = tokio::join!(
        fixture.bootstrapper.reconcile(&leader),
        fixture.world.advance(PASS_TIMEOUT.as_secs())
    );
    assert_eq!(report.steps, 2);
    fixture.world.launched("i4", "a");
    let (report, ()) = tokio::join!(
        fixture.bootstrapper.reconcile(&leader),
        fixture.world.advance(PASS_TIMEOUT.as_secs())
    );
    assert_eq!(report.steps, 1);
    assert_eq!(fixture.machines.take().len(), 4, "each machine must have one session");
}

#[tokio::test(flavor = "current_thread")]
async fn leader_without_confirmed_lease_runs_no_setup_commands() {
    let mut fixture = Fixture::new(&["one"]);
    fixture.world.launched("i1", "a");
    let leader = fixture.world.leader(NAME);
    leader.end();
    fixture
        .bootstrapper
        .reconcile(&leader)
        .now_or_never()
        .expect("the pass did not complete immediately");
    assert_eq!(fixture.machines.take(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn missing_ssh_key_blocks_setup_and_is_reported() {
    let mut fixture = Fixture::new(&["one"]);
    *fixture.machines.fault.lock().unwrap() =
        Some("ssh_private_key_path: key is not there".to_owned());
    let access = SshAccess::by(Arc::clone(&fixture.machines) as _, String::new);
    let fleet = fixture.world.fleet();
    let fault = access.fault(&fleet, fleet.pool_spec("a").unwrap()).unwrap();
    assert_eq!(fault, "new machines could not be set up: ssh_private_key_path: key is not there");

    // An instance launched by a previous leader fails at the registration timeout, with the SSH key
    // error as its reason.
    fixture.world.launched("i1", "a");
    assert_eq!(fixture.pass().failed, 1);
    assert_eq!(fixture.machines.take(), [""; 0]);
    let mut stale = fixture.stale_instances();
    fixture.world.advance(60).await;
    assert_eq!(fixture.world.reconcile(&mut stale).steps, 1);
    assert_eq!(fixture.world.events("instance-booted").len(), 1, "the only step");
    fixture.world.advance(600).await;
    assert_eq!(fixture.world.reconcile(&mut stale).steps, 1);
    assert_eq!(
        fixture.state("i1"),
        format!(
            "failed: no agent registered within 600 s of cloud reporting the machine as running; {fault}"
        )
    );
}

#[tokio::test(flavor = "current_thread")]
async fn registration_timeout_starts_after_last_setup_command() {
    let mut fixture = Fixture::new(&["one"]);
    fixture.machines.answer((0..112).map(|_| lost()));
    fixture.world.launched("i1", "a");
    fixture.run(560).await;
    let mut stale = fixture.stale_instances();
    fixture.world.advance(50).await;
    assert_eq!(fixture.world.reconcile(&mut stale).steps, 1, "setup is still in progress");
    assert_eq!(fixture.world.events("instance-booted").len(), 1, "the only step");
    fixture.pass();
    assert!(fixture.set_ups.is_done(&fixture.world.instance("i1").id));
    fixture.world.advance(599).await;
    assert_eq!(fixture.world.reconcile(&mut stale).steps, 0);
    fixture.world.advance(1).await;
    assert_eq!(fixture.world.reconcile(&mut stale).steps, 1);
    assert!(
        fixture.state("i1").contains("within 600 s of the machine's last set-up command"),
        "{}",
        fixture.state("i1")
    );
}

/// Simulated machines have made-up addresses that may belong to real hosts.
#[tokio::test(flavor = "current_thread")]
async fn setup_is_skipped_for_simulated_machines() {
    let pool = PoolSpec { min_nodes: 1, ..with_commands("a", &["one"]) };
    let mut fixture = Fixture::of(fleet_at("fake", pool));
    let mut provisioner =
        Provisioner::new(Arc::clone(&fixture.world.providers), Default::default());
    assert_eq!(fixture.world.reconcile(&mut provisioner).steps, 2);
    fixture.world.cloud().take_calls();
    fixture.run(3).await;
    assert_eq!(fixture.world.cloud().take_calls(), Vec::<Call>::new());
    assert_eq!(fixture.machines.take(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn setup_timeouts_do_not_run_while_machine_boots() {
    let booting = Some(navarch_provider::MachineState::Provisioning);
    // The test runs with and without an address, because some clouds assign an address before the
    // boot finishes.
    for address in ["10.0.0.1", ""] {
        let mut fixture = Fixture::new(&["one"]);
        fixture.world.cloud().set_address(address);
        fixture.world.cloud().script_lookups([booting; 999]);
        fixture.machines.answer((0..999).map(|_| lost()));
        fixture.world.launched("i1", "a");
        fixture.run(2_690).await;
        assert!(fixture.state("i1").starts_with("pending"), "{}", fixture.state("i1"));
        fixture.run(20).await;
        let state = fixture.state("i1");
        assert!(
            state.starts_with("failed: cloud still reports the machine as booting 2700 s"),
            "{state}"
        );
    }
}

#[tokio::test(flavor = "current_thread")]
async fn machine_whose_setup_failed_is_not_terminated_while_it_may_be_running_jobs() {
    use navarch_proto::fleet::{NotifierSpec, SlurmSpec};

    let slurm = Some(SlurmSpec { url: "http://slurm.example".to_owned(), ..Default::default() });
    let notifier = NotifierSpec { r#type: "slurm".to_owned(), slurm, ..Default::default() };
    for notifier in [Some(notifier), None] {
        let is_kept = notifier.is_some();
        let pool = PoolSpec { notifier, ..with_commands("a", &["one"]) };
        let mut fixture = Fixture::of(fleet_at("http", pool));
        fixture.world.launched("i1", "a");
        fixture.machines.answer((0..3).map(|_| ended(1, "")));
        fixture.run(60).await;
        assert_eq!(fixture.world.instance("i1").is_live(), is_kept);
    }
}
