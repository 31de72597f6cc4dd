use crate::node_calls::{XID_REBOOT, XID_RESET};

/// The event that starts the node operation under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trigger {
    Xid(u32),
    /// The node's agent stops.
    Silence,
    /// The node's agent stops, and starts again after the test's last leader crash.
    SilenceUntilLastCrash,
    /// The cloud announces that it will reclaim the machine soon.
    Notice,
    /// An operator requests this repair.
    Repair(&'static str),
    /// A machine is launched in a pool with a preflight check.
    Preflight,
    ScaleToZero,
    /// Likewise, and the cloud refuses every request until the leader has crashed at a refusal.
    ScaleToZeroWithRefusals,
    /// A machine that is labeled with the group's cluster ID is launched outside Navarch.
    Orphan,
}

/// The effects that the fake cloud and its agents must have recorded by the end of a test case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Effects {
    /// The number of machines launched, including the initial machine that the test operates on.
    pub(super) launches: usize,
    /// Whether the machine under test was terminated. If not, its node must be active.
    pub(super) is_terminated: bool,
    /// The number of commands that the fake cloud's agents executed.
    pub(super) commands: u32,
    /// The number of restarts and host repairs that the provider was asked for. Requests with the
    /// same idempotency key count as one.
    pub(super) provider_repairs: usize,
}

/// One kind of operation, with the points at which the leader must crash during it.
#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) name: &'static str,
    pub(super) trigger: Trigger,
    /// The test pool's `health.repair` setting.
    pub(super) repair: &'static str,
    /// Whether the harness acts as the node's agent and handles the command for `repair` itself.
    pub(super) has_stand_in: bool,
    /// The controller steps at which the leader is crashed. A name without a `.before` or `.after`
    /// suffix means a crash both before and after the step.
    points: Vec<String>,
    /// The expected one-line summary of the operation and its steps in the event log.
    pub(super) expected: String,
    pub(super) effects: Effects,
}

/// The controller steps at which the leader is crashed while it launches a replacement instance.
const LAUNCH: [&str; 2] = ["operations.RequestInstance", "provisioner.order"];
/// The controller steps at which the leader is crashed while it terminates an instance, after the
/// decision to terminate is in the Raft log.
const TERMINATION: [&str; 3] =
    ["terminator.RecordAct.sent", "terminator.terminate", "terminator.RecordTermination"];

/// The point at which the log has the refusal of a termination.
pub(super) const REFUSED: &str = "terminator.RecordAct.refused.after";

impl Case {
    fn builder(name: &'static str, cause: &'static str, trigger: Trigger) -> Builder {
        let (points, expected) = (Vec::new(), String::new());
        let effects = Effects { launches: 1, ..Effects::default() };
        let case = Self {
            name,
            trigger,
            repair: "replace",
            has_stand_in: false,
            points,
            expected,
            effects,
        };
        Builder { case, cause, log: Vec::new() }
    }

    /// Returns the names of the crash injection points, each with its `.before` or `.after` suffix.
    pub(super) fn points(&self) -> Vec<String> {
        let expand = |point: &String| match point.rsplit('.').next() {
            Some("before" | "after") => vec![point.clone()],
            _ => vec![format!("{point}.before"), format!("{point}.after")],
        };
        self.points.iter().flat_map(expand).collect()
    }

    /// Returns the points at which a leader must crash for the test to pass. The point after a step
    /// (`.after`) is required only if the test case lists it explicitly. Once the step's write is
    /// applied, another controller may reach its own crash point first, which has the same effect.
    pub(super) fn required_points(&self) -> Vec<String> {
        let mut points = self.points();
        points.retain(|point| !point.ends_with(".after") || self.points.contains(point));
        points
    }
}

/// Builds a test case by adding the operation's expected steps in order.
struct Builder {
    case: Case,
    cause: &'static str,
    log: Vec<String>,
}

impl Builder {
    fn crashing_at(mut self, points: &[&str]) -> Self {
        self.case.points.extend(points.iter().map(|point| (*point).to_owned()));
        self
    }

    /// Adds a step that the `operations` controller starts and that is expected to succeed.
    fn step(mut self, step: &str) -> Self {
        self.log.extend([format!("{step} started"), format!("{step} succeeded")]);
        let point = format!("operations.AdvanceOperation.{}.{step}.start", self.cause);
        self.crashing_at(&[&point])
    }

    fn drain(self) -> Self {
        self.step("drain").crashing_at(&["drainer.FinishDrain"])
    }

    fn command(mut self, step: &str) -> Self {
        self.case.effects.commands += 1;
        self.step(step)
    }

    /// Adds the expected steps of a repair and its verification. `setting` is the value that the
    /// pool's `health.repair` must have.
    fn repair(mut self, setting: &'static str, add: impl FnOnce(Self) -> Self) -> Self {
        self.case.repair = setting;
        self = add(self);
        self.log.push("verify succeeded".to_owned());
        self
    }

    fn by_agent(mut self, action: &'static str) -> Self {
        self.case.has_stand_in = true;
        self.repair(action, |case| case.step(action))
    }

    fn by_provider(mut self, setting: &'static str, step: &str, requests: usize) -> Self {
        self.case.effects.provider_repairs = requests;
        // Only commands that the agent acknowledges are counted. The agent acknowledges a machine
        // restart, whereas the leader acknowledges a host repair.
        self.case.effects.commands += u32::from(step == "restart");
        self.repair(setting, |case| case.step(step))
    }

    fn launch(mut self, result: &str) -> Self {
        self.case.effects.launches += 1;
        self.log.push(format!("launch-replacement {result}"));
        self.crashing_at(&LAUNCH)
    }

    fn terminate(self) -> Self {
        self.terminate_crashing_at(&TERMINATION)
    }

    fn terminate_crashing_at(mut self, points: &[&str]) -> Self {
        self.case.effects.is_terminated = true;
        self.step("terminate").crashing_at(points)
    }

    /// Adds the expected step in which the `orphans` controller terminates an instance that was
    /// launched outside Navarch.
    fn terminate_orphan(mut self) -> Self {
        self.case.effects.is_terminated = true;
        self.log.push("terminate succeeded".to_owned());
        self.crashing_at(&["orphans.RecordOrphan"]).crashing_at(&TERMINATION)
    }

    fn build(self) -> Case {
        let expected = format!("{}: {}; succeeded", self.cause, self.log.join(", "));
        Case { expected, ..self.case }
    }
}

/// Returns a test case for each kind of node operation.
pub(super) fn all() -> Vec<Case> {
    let fault = |name, xid| Case::builder(name, "fault", Trigger::Xid(xid));
    let lost = |name, trigger| Case::builder(name, "unreachable", trigger);
    let operator = |name, action| Case::builder(name, "operator", Trigger::Repair(action));
    let cases = [
        fault("fault-reset-gpu", XID_RESET).drain().by_agent("reset-gpu"),
        fault("fault-reboot", XID_REBOOT).drain().by_agent("reboot"),
        fault("fault-repair-host", XID_REBOOT)
            .drain()
            .by_provider("repair-host", "repair-host", 1)
            .crashing_at(&["host-repairs.RecordAct.sent"])
            .crashing_at(&["host-repairs.repair-host", "host-repairs.MarkDelivered"])
            .crashing_at(&["host-repairs.AcknowledgeCommand"]),
        fault("fault-replace", XID_REBOOT).launch("succeeded").drain().terminate(),
        lost("unreachable-restart", Trigger::Silence)
            .by_provider("reboot", "restart", 1)
            .crashing_at(&["restarter.MarkDelivered.before", "restarter.restart.after"]),
        // The leader crashes just before it asks the cloud to restart the machine. The next leader
        // cannot know whether that request was sent, so it must not send another before the
        // command's 15-minute deadline. The test starts the machine's agent instead of waiting.
        lost("unreachable-restart-unsent", Trigger::SilenceUntilLastCrash)
            .by_provider("reboot", "restart", 0)
            .crashing_at(&["restarter.restart.before"]),
        lost("unreachable-replace", Trigger::Silence)
            .crashing_at(&["lost-nodes.DeclareLost"])
            .launch("succeeded")
            .terminate(),
        Case::builder("interruption", "interruption", Trigger::Notice)
            .launch("skipped")
            .drain()
            .terminate(),
        operator("operator-reboot", "reboot").drain().by_agent("reboot"),
        operator("operator-replace", "replace").launch("succeeded").drain().terminate(),
        Case::builder("preflight", "preflight", Trigger::Preflight).command("preflight"),
        Case::builder("scale-down", "scale-down", Trigger::ScaleToZero)
            .crashing_at(&["scale-down.CreateOperation"])
            .drain()
            .terminate(),
        // After a crash at any earlier point, the next leader would find the machine gone.
        Case::builder("termination-accepted", "scale-down", Trigger::ScaleToZero)
            .drain()
            .terminate_crashing_at(&["terminator.RecordAct.accepted.after"]),
        Case::builder("termination-refused", "scale-down", Trigger::ScaleToZeroWithRefusals)
            .drain()
            .terminate_crashing_at(&[REFUSED]),
        Case::builder("orphan", "orphan", Trigger::Orphan)
            .crashing_at(&["orphans.CreateOperation"])
            .drain()
            .terminate_orphan(),
    ];
    cases.into_iter().map(Builder::build).collect()
}
