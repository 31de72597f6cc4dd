use std::sync::Mutex;

use navarch_proto::fleet::{Bootstrap, PoolSpec, ProviderSpec};

use super::*;
use crate::{
    bootstrap::ssh::{Remote, Target},
    provisioning::{provisioner::Provisioner, stale_instances::StaleInstances},
    testing::{Call, TestFleet, pool, spec},
};

/// Machines that answer as they are told; else each command ends well.
#[derive(Default)]
struct Machines {
    fault: Mutex<Option<String>>,
    answers: Mutex<Vec<Session>>,
    /// Machines whose sessions never end.
    hanging: Mutex<Vec<String>>,
    /// Whom commands were for, and the line that runs them.
    ran: Mutex<Vec<(Target, String)>>,
}

impl Machines {
    fn answer(&self, answers: impl IntoIterator<Item = Session>) {
        *self.answers.lock().unwrap() = answers.into_iter().collect();
    }

    /// Machines and the commands that were run there, since the last time.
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

/// After the script had begun.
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

struct Scene {
    world: TestFleet,
    machines: Arc<Machines>,
    set_ups: SetUps,
    bootstrapper: Bootstrapper,
}

/// A fleet with that pool, at providers of that type.
fn fleet_at(kind: &str, pool: PoolSpec) -> TestFleet {
    let mut fleet = spec(vec![pool]);
    let typed = |one: ProviderSpec| ProviderSpec { r#type: kind.to_owned(), ..one };
    fleet.providers = fleet.providers.into_iter().map(typed).collect();
    TestFleet::with_spec(fleet)
}

impl Scene {
    fn new(commands: &[&str]) -> Self {
        Self::of(fleet_at("http", with_commands("a", commands)))
    }

    fn of(world: TestFleet) -> Self {
        let (machines, set_ups) = (Arc::<Machines>::default(), SetUps::default());
        let access = SshAccess::by(Arc::clone(&machines) as _, || "http://n:1".to_owned());
        let bootstrapper =
            Bootstrapper::new(Arc::clone(&world.providers), Arc::new(access), set_ups.clone());
        world.cloud().tell_address("10.0.0.1");
        Self { world, machines, set_ups, bootstrapper }
    }

    fn stale_instances(&self) -> StaleInstances {
        let TestFleet { liveness, providers, .. } = &self.world;
        StaleInstances::new(Arc::clone(liveness), Arc::clone(providers))
            .aware_of(self.set_ups.clone())
    }

    fn pass(&mut self) -> Report {
        self.world.reconcile(&mut self.bootstrapper)
    }

    /// A pass a second.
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

/// Without it machines would be paid for that nobody sets up, or be set up with another machine's name.
#[tokio::test(flavor = "current_thread")]
async fn commands_run_in_order_on_each_new_machine() {
    let mut scene =
        Scene::new(&["one {{.NodeID}} {{.Pool}} {{.Provider}}", "two {{.ControlPlane}}"]);
    scene.world.bought("i1", "a");
    scene.world.bought("i2", "a");
    scene.world.running("i3", "a");
    assert_eq!(scene.pass().steps, 2);
    let mut ran = scene.machines.take();
    ran.sort();
    let one = |id: &str| [format!("{id}: 'one m-{id} a cloud'"), format!("{id}: 'two http://n:1'")];
    assert_eq!(ran, [one("i1"), one("i2")].concat());
    scene.run(20).await;
    assert_eq!(scene.machines.take(), [""; 0], "once is enough");
}

/// Without it machines would be failed while they boot, or a lost connection would fail a machine.
#[tokio::test(flavor = "current_thread")]
async fn a_machine_is_waited_for() {
    let mut scene = Scene::new(&["one", "two"]);
    scene.world.cloud().answer_sights([None, Some(navarch_provider::MachineState::Terminating)]);
    scene.machines.answer([lost(), lost(), ended(0, ""), lost(), ended(0, "")]);
    scene.world.bought("i1", "a");
    scene.run(9).await;
    assert_eq!(scene.machines.take(), [""; 0], "it has no address");
    scene.run(30).await;
    let (one, two) = ("i1: one", "i1: two");
    assert_eq!(scene.machines.take(), [one, one, one, two, two]);
    assert!(scene.set_ups.is_done(&scene.world.instance("i1").id));
}

/// Without it whoever pays for a machine that does not come up would have to find out why on the machine.
#[tokio::test(flavor = "current_thread")]
async fn a_command_that_fails_again_and_again_fails_the_machine_and_says_why() {
    let mut scene = Scene::new(&["one", "apt-get install x --token abc"]);
    scene.world.bought("i1", "a");
    let bad = || ended(100, "E: \u{1b}[1mno package x\npassword=abc\n");
    scene.machines.answer([ended(0, ""), bad(), bad(), bad()]);
    scene.run(29).await;
    assert!(scene.state("i1").starts_with("pending_registration"), "{}", scene.state("i1"));
    scene.run(5).await;
    let reason = "set-up command 2 of 2 (apt-get) ended with exit status 100, 3 times: E: no package x; password=***";
    assert_eq!(scene.state("i1"), format!("failed: {reason}"));
    assert_eq!(scene.machines.take().len(), 4);
}

/// Without it a machine that hangs would be paid for for ever.
#[tokio::test(flavor = "current_thread")]
async fn each_wait_has_its_limit() {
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
            "no SSH session within 600 s (ssh_timeout): Connection refused",
        ),
        (
            vec![],
            "-oProxyCommand=x",
            900,
            "cloud told no address of the machine within 900 s (ip_wait_timeout): the machine at \"-oProxyCommand=x\" is running",
        ),
    ] {
        let mut scene = Scene::new(&["one"]);
        scene.world.cloud().tell_address(address);
        scene.machines.answer(answers);
        scene.world.bought("i1", "a");
        scene.run(after_s - 1).await;
        assert!(after_s < 9 || scene.state("i1").starts_with("pending"), "{}", scene.state("i1"));
        scene.run(10).await;
        assert_eq!(scene.state("i1"), format!("failed: {reason}"));
    }
}

/// Without it a long command would fail because its connection was lost twice, or one that restarts its machine would be run for ever.
#[tokio::test(flavor = "current_thread")]
async fn a_command_outlives_lost_connections() {
    let mut scene = Scene::new(&["one"]);
    scene.world.bought("i1", "a");
    let reboot = || std::iter::once(cut_off()).chain((0..100).map(|_| lost()));
    scene.machines.answer((0..9).flat_map(|_| reboot()));
    scene.run(5_000).await;
    assert!(scene.set_ups.is_done(&scene.world.instance("i1").id), "{}", scene.state("i1"));

    scene.world.bought("i2", "a");
    scene.machines.answer((0..10).map(|_| cut_off()));
    scene.run(60).await;
    let reason = "set-up command 1 of 1 (one) lost its connection 10 times: Broken pipe";
    assert_eq!(scene.state("i2"), format!("failed: {reason}"));
}

/// Without it one machine that hangs would keep a whole pool from coming up.
#[tokio::test(flavor = "current_thread")]
async fn a_machine_that_hangs_holds_up_nobody() {
    let mut scene = Scene::new(&["one"]);
    for id in ["i1", "i2", "i3"] {
        scene.world.bought(id, "a");
    }
    scene.machines.hanging.lock().unwrap().push("i1".to_owned());
    let leader = scene.world.leader(NAME);
    let (report, ()) = tokio::join!(
        scene.bootstrapper.reconcile(&leader),
        scene.world.advance(PATIENCE.as_secs())
    );
    assert_eq!(report.steps, 2);
    scene.world.bought("i4", "a");
    let (report, ()) = tokio::join!(
        scene.bootstrapper.reconcile(&leader),
        scene.world.advance(PATIENCE.as_secs())
    );
    assert_eq!(report.steps, 1);
    assert_eq!(scene.machines.take().len(), 4, "one session a machine");
}

/// Without it a replica that was cut off would run commands beside the new leader.
#[tokio::test(flavor = "current_thread")]
async fn a_leader_without_a_quorum_runs_nothing() {
    let mut scene = Scene::new(&["one"]);
    scene.world.bought("i1", "a");
    let leader = scene.world.leader(NAME);
    leader.end();
    scene.bootstrapper.reconcile(&leader).now_or_never().expect("the pass waits");
    assert_eq!(scene.machines.take(), [""; 0]);
}

/// Without it machines would be bought that nobody can set up.
#[tokio::test(flavor = "current_thread")]
async fn a_pool_without_a_key_is_held_and_says_why() {
    let mut scene = Scene::new(&["one"]);
    *scene.machines.fault.lock().unwrap() =
        Some("ssh_private_key_path: key is not there".to_owned());
    let access = SshAccess::by(Arc::clone(&scene.machines) as _, String::new);
    let fleet = scene.world.fleet();
    let fault = access.fault(&fleet, fleet.pool_spec("a").unwrap()).unwrap();
    assert_eq!(fault, "new machines could not be set up: ssh_private_key_path: key is not there");

    // One that another leader bought is failed when its time is over, and says why.
    scene.world.bought("i1", "a");
    assert_eq!(scene.pass().failed, 1);
    assert_eq!(scene.machines.take(), [""; 0]);
    let mut stale = scene.stale_instances();
    scene.world.advance(60).await;
    assert_eq!(scene.world.reconcile(&mut stale).steps, 0);
    scene.world.advance(600).await;
    assert_eq!(scene.world.reconcile(&mut stale).steps, 1);
    assert_eq!(
        scene.state("i1"),
        format!(
            "failed: no agent registered within 600 s of cloud reporting it as running; {fault}"
        )
    );
}

/// Without it a machine would be given back in the middle of its set-up, or kept for ever after it.
#[tokio::test(flavor = "current_thread")]
async fn the_wait_for_an_agent_begins_after_the_last_command() {
    let mut scene = Scene::new(&["one"]);
    scene.machines.answer((0..112).map(|_| lost()));
    scene.world.bought("i1", "a");
    scene.run(560).await;
    let mut stale = scene.stale_instances();
    scene.world.advance(50).await;
    assert_eq!(scene.world.reconcile(&mut stale).steps, 0, "it is being set up");
    scene.pass();
    assert!(scene.set_ups.is_done(&scene.world.instance("i1").id));
    scene.world.advance(599).await;
    assert_eq!(scene.world.reconcile(&mut stale).steps, 0);
    scene.world.advance(1).await;
    assert_eq!(scene.world.reconcile(&mut stale).steps, 1);
    assert!(
        scene.state("i1").contains("within 600 s of its last set-up command"),
        "{}",
        scene.state("i1")
    );
}

/// Without it the addresses that simulated machines make up would be called, which may be somebody's.
#[tokio::test(flavor = "current_thread")]
async fn simulated_machines_are_left_alone() {
    let pool = PoolSpec { min_nodes: 1, ..with_commands("a", &["one"]) };
    let mut scene = Scene::of(fleet_at("fake", pool));
    let mut provisioner = Provisioner::new(Arc::clone(&scene.world.providers));
    assert_eq!(scene.world.reconcile(&mut provisioner).steps, 2);
    scene.world.cloud().take_calls();
    scene.run(3).await;
    assert_eq!(scene.world.cloud().take_calls(), Vec::<Call>::new());
    assert_eq!(scene.machines.take(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn set_up_timeouts_do_not_run_while_the_machine_boots() {
    let booting = Some(navarch_provider::MachineState::Provisioning);
    // With and without an address: some clouds assign it before the boot ends.
    for address in ["10.0.0.1", ""] {
        let mut scene = Scene::new(&["one"]);
        scene.world.cloud().tell_address(address);
        scene.world.cloud().answer_sights([booting; 999]);
        scene.machines.answer((0..999).map(|_| lost()));
        scene.world.bought("i1", "a");
        scene.run(2_690).await;
        assert!(scene.state("i1").starts_with("pending"), "{}", scene.state("i1"));
        scene.run(20).await;
        let state = scene.state("i1");
        assert!(state.starts_with("failed: cloud still reports it as booting 2700 s"), "{state}");
    }
}
