use std::{cmp::Reverse, sync::Arc};

use navarch_proto::{api::DecidingEvent, fleet::Settings, timestamp::to_unix_ms};

use super::model::{GPU_DRIVER_CHECK, HealthFinding};
use crate::{operation::repair_action::RepairAction, time::LogTime};

/// How long before its scheduled time a cloud interruption counts as imminent ("near"). The 65
/// minutes cover Google Cloud's notice of one hour ("Handling GPU host maintenance events").
pub const NEAR_MS: u64 = 3_900_000;
/// How long an interruption notice lasts past its scheduled time or maintenance window: 30 minutes.
const NOTICE_GRACE_MS: u64 = 1_800_000;
/// How long the hold for a hot GPU outlasts its last event: 10 minutes. Agents repeat it twice as often.
const COOLED_AFTER_MS: u64 = 600_000;
/// The name of the condition for intermittent wrong values in active checks.
pub(crate) const WRONG_VALUES_RULE: &str = "wrong-values";
/// The name of the fault that an operator or a site's script has reported.
pub(crate) const REPORTED_RULE: &str = "reported";
/// The name of the hold for the test before a node returns to service.
pub(crate) const UNTESTED_RULE: &str = "untested";
/// The name of that hold if only the test can show that a repair has helped.
pub(crate) const UNPROVEN_RULE: &str = "unproven";
/// The names that the hold for a test can have.
pub const TEST_RULES: [&str; 2] = [UNTESTED_RULE, UNPROVEN_RULE];

named_enum! {
    /// What a condition means for its node, from least to most severe.
    ConditionClass {
        /// The node is degraded, and keeps accepting work.
        Advisory = "advisory",
        /// The node accepts no new work. Its jobs continue, and nothing is repaired or launched.
        Hold = "hold",
        /// The node is broken.
        Fault = "fault",
        /// The cloud will reclaim or reboot the machine.
        Interruption = "interruption",
    }
}

named_enum! {
    /// What reports a condition, which also determines what clears it.
    ConditionSource {
        /// A health check. The condition lasts while the check does not pass.
        Check = "check",
        /// A one-off event, such as an XID, or a notice from an agent that cannot withdraw it. See
        /// `health::ending` for what ends it.
        Event = "event",
        /// The cloud. The condition lasts until the notice is withdrawn or has expired.
        Notice = "notice",
        /// The list of GPUs in the node's registration, for example if one is missing.
        Inventory = "inventory",
        /// The workload scheduler (Kubernetes or Slurm), for as long as it cannot use the node.
        Scheduler = "scheduler",
        /// The provider's API, which reports when time-limited capacity expires.
        Provider = "provider",
    }
}

/// A problem reported for a node, such as a failed health check or a cloud interruption notice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// What reports the condition.
    pub source: ConditionSource,
    /// The name of the check or rule.
    pub rule: Arc<str>,
    /// What the condition means for the node.
    pub class: ConditionClass,
    /// Whether the last check was inconclusive. A fault then blocks new work but starts no repair.
    pub is_unknown: bool,
    /// The description that the check, event or other source gave.
    pub message: Arc<str>,
    /// The first health event that reported the condition, or `None` if no event did.
    pub event: Option<Arc<DecidingEvent>>,
    /// For an interruption, whether the machine only reboots.
    pub is_reboot: bool,
    /// For an interruption, the end of its maintenance window, if the cloud names one.
    pub window_end: Option<LogTime>,
    /// The time of the first report.
    pub first_seen: LogTime,
    /// When the condition was last reported. Not updated for an advisory, or a hold other than heat.
    pub last_seen: LogTime,
    /// How many times the condition has been reported.
    pub count: u32,
    /// The time at which an operator returned the node to service despite the condition.
    pub overridden_at: Option<LogTime>,
    /// The most disruptive repair that failed to clear the condition, or cleared it only briefly.
    pub tried: Option<RepairAction>,
    /// Whether the condition began during maintenance or planned work, which may have caused it.
    pub in_maintenance: bool,
    /// The hardware component that the health check reported as affected, if any.
    pub component: Arc<str>,
    /// The network card whose counter has risen, as `SLOT=GUID`. Empty for all other conditions.
    pub card: Arc<str>,
    /// The repair that the health check suggests. If set, a persistent failure counts as a fault.
    /// For a reported fault, this is the first repair to try.
    pub repair: Option<RepairAction>,
}

impl Condition {
    pub(crate) fn new(
        source: ConditionSource,
        class: ConditionClass,
        finding: HealthFinding,
    ) -> Self {
        let HealthFinding { rule, reason, event, at } = finding;
        Self {
            source,
            rule,
            class,
            is_unknown: false,
            message: reason,
            event,
            is_reboot: false,
            window_end: None,
            first_seen: at,
            last_seen: at,
            count: 1,
            overridden_at: None,
            tried: None,
            in_maintenance: false,
            component: Arc::default(),
            card: Arc::default(),
            repair: None,
        }
    }

    /// Returns whether `other` is another report of this condition.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        fn key(one: &Condition) -> impl PartialEq + '_ {
            let event = one.event.as_deref().map(|event| {
                let gpu = (event.gpu_index, &event.gpu_uuid);
                (event.event_type, event.code, gpu, &event.action, event.leaves_at)
            });
            // Events are compared without their source, because the same cloud notice arrives first
            // as a health event and later in the agent's list of all notices.
            let source = one.event.is_none().then_some(one.source);
            (source, &one.rule, &one.component, &one.card, one.is_reboot, event)
        }
        key(self) == key(other)
    }

    /// Returns whether this is a fault that is neither inconclusive nor overridden by an operator.
    pub fn is_fault(&self) -> bool {
        self.class == ConditionClass::Fault && !self.is_unknown && self.overridden_at.is_none()
    }

    /// Returns whether this is a definite or suspected fault that no operator has overridden.
    pub fn may_be_fault(&self) -> bool {
        let is_pending = self.repair.is_some() || *self.rule == *GPU_DRIVER_CHECK;
        (self.class == ConditionClass::Fault || is_pending) && self.overridden_at.is_none()
    }

    /// Returns whether the condition only blocks new jobs (no repair), and is not overridden.
    pub fn is_hold(&self) -> bool {
        self.class == ConditionClass::Hold && self.overridden_at.is_none()
    }

    /// Returns whether this is the hold for wrong values, which only an operator clears.
    pub fn is_wrong_values(&self) -> bool {
        // A custom check or a health rule may have the same name.
        self.source == ConditionSource::Event
            && self.event.is_none()
            && *self.rule == *WRONG_VALUES_RULE
    }

    /// Returns whether this is the hold for the test before the node returns to service.
    pub fn is_untested(&self) -> bool {
        self.source == ConditionSource::Event
            && self.event.is_none()
            && self.class == ConditionClass::Hold
            && TEST_RULES.contains(&&*self.rule)
    }

    /// Returns whether an operator or a site's script has reported the fault.
    pub fn is_reported(&self) -> bool {
        self.event.is_some() && self.repair.is_some() && *self.rule == *REPORTED_RULE
    }

    /// Returns whether a repair in place ends the fault only if a test then passes.
    pub fn needs_proof(&self) -> bool {
        self.is_reported() && self.event.as_ref().is_some_and(|event| event.action.is_empty())
    }

    /// Returns whether this is the hold for a hot GPU, which ends once the heat is no longer reported.
    pub fn is_heat(&self) -> bool {
        self.class == ConditionClass::Hold && self.event.is_some()
    }

    /// Returns whether the fault is from before its agent's first start, and so ends no job.
    pub fn is_earlier(&self) -> bool {
        self.event.as_ref().is_some_and(|event| event.is_earlier)
    }

    /// Returns the least disruptive repair that is expected to clear a fault, if one is known. A
    /// failed check, such as a missing GPU, implies a reboot.
    pub fn action(&self) -> Option<RepairAction> {
        match &self.event {
            _ if self.class != ConditionClass::Fault => None,
            // A node that its scheduler took out of service is replaced instead of repaired.
            _ if self.source == ConditionSource::Scheduler => Some(RepairAction::Replace),
            _ if self.is_reported() => self.repair,
            Some(event) => RepairAction::named(&event.action),
            None => self.repair.or(Some(RepairAction::Reboot)),
        }
    }

    /// Returns whether a repair counts as an attempt to fix the fault.
    pub(crate) fn is_meant_by(&self, action: RepairAction, is_requested: bool) -> bool {
        match self.action() {
            _ if self.class != ConditionClass::Fault => false,
            _ if action == RepairAction::RepairHost => true,
            Some(wanted) => wanted <= action,
            None => is_requested,
        }
    }

    /// Returns the least disruptive repair that is left to try.
    #[doc(hidden)]
    pub fn least_repair(&self) -> RepairAction {
        if self.source == ConditionSource::Scheduler {
            return RepairAction::Replace;
        }
        // A host repair exchanges the hardware, so it can stand in for a replacement.
        let wanted = self.action().unwrap_or(RepairAction::Replace).min(RepairAction::RepairHost);
        self.tried.map_or(wanted, |tried| wanted.max(tried.next()))
    }

    /// Returns the scheduled time of an interruption, as announced by the cloud.
    pub fn interrupts_at(&self) -> Option<LogTime> {
        let at = self.event.as_ref()?.leaves_at?;
        (self.class == ConditionClass::Interruption).then(|| LogTime::from_ms(to_unix_ms(&at)))
    }

    /// Returns when a cloud interruption becomes imminent: `NEAR_MS` before its scheduled time.
    pub fn near_at(&self) -> Option<LogTime> {
        self.interrupts_at().map(|at| at.minus_ms(NEAR_MS))
    }

    /// Returns when a cloud interruption should be over: 30 minutes after its announced end.
    pub fn over_at(&self) -> Option<LogTime> {
        let at = self.interrupts_at()?;
        let end = self.window_end.filter(|_| self.is_reboot).unwrap_or(at);
        Some(at.max(end).plus_ms(NOTICE_GRACE_MS))
    }

    /// Returns whether the condition is an interruption notice or a hold for heat whose time is over.
    pub fn is_expired(&self, now: LogTime) -> bool {
        if self.is_heat() {
            return self.last_seen.plus_ms(COOLED_AFTER_MS) <= now;
        }
        // A termination notice stays active while it is reported, because the cloud may act late.
        let is_reported = !self.is_reboot && now < self.last_seen.plus_ms(NOTICE_GRACE_MS);
        !is_reported && self.over_at().is_some_and(|at| at <= now)
    }

    /// Returns whether an operator's override is active. An early override of a cloud interruption
    /// notice expires once the interruption is imminent, so that the node is still drained.
    pub fn is_overridden(&self, now: LogTime) -> bool {
        let lapses = |at| self.near_at().is_some_and(|near| at < near && near <= now);
        self.overridden_at.is_some_and(|at| !lapses(at))
    }

    /// Returns whether the condition keeps new work away from the node.
    pub fn holds(&self, settings: &Settings, now: LogTime) -> bool {
        let lead_ms = match self.source {
            // A machine with a fixed end time is cordoned only shortly before that time: it is paid
            // for until then, and the configured lead time may exceed its whole lifetime.
            ConditionSource::Provider => NEAR_MS,
            _ => settings.interruption_lead_ms.max(NEAR_MS),
        };
        let is_due = match self.interrupts_at() {
            Some(at) => at.minus_ms(lead_ms) <= now && !self.is_expired(now),
            None => matches!(self.class, ConditionClass::Hold | ConditionClass::Fault),
        };
        is_due && !self.is_overridden(now)
    }

    /// Returns a key that sorts conditions from least to most severe.
    pub(crate) fn severity(&self) -> impl Ord + use<> {
        let urgency = (self.least_repair().without_restart(), Reverse(self.interrupts_at()));
        (self.overridden_at.is_none(), self.class, urgency)
    }

    pub(crate) fn to_finding(&self) -> HealthFinding {
        HealthFinding {
            rule: Arc::clone(&self.rule),
            reason: Arc::clone(&self.message),
            event: self.event.clone(),
            at: self.first_seen,
        }
    }

    /// Describes the condition for an operator.
    pub fn description(&self) -> String {
        self.to_finding().description()
    }
}
