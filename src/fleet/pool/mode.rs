//! How far Navarch is trusted with a node.

use std::fmt;

use navarch_proto::fleet::PoolSpec;

use crate::{
    instance::model::Instance,
    node::model::Node,
    operation::{
        hold::HoldOwner,
        model::{Operation, Step},
    },
    outcome::Refusal,
    state::FleetState,
};

named_enum! {
    /// What Navarch may do to a node. Each mode includes the earlier ones.
    Mode {
        /// Navarch changes nothing, and shows what it would do.
        Observe = "observe",
        /// Navarch keeps new jobs off faulty nodes.
        Cordon = "cordon",
        /// Navarch also drains, repairs, launches and terminates.
        Repair = "repair",
    }
}

impl Mode {
    /// Describes what Navarch does in this mode.
    pub fn effect(self) -> &'static str {
        match self {
            Self::Observe => "Navarch reports faults and changes nothing",
            Self::Cordon => "Navarch cordons faulty nodes and repairs nothing",
            Self::Repair => "Navarch cordons faulty nodes and runs the allowed repairs",
        }
    }

    /// Returns a pool's mode.
    pub fn of(spec: &PoolSpec) -> Self {
        let default = if spec.external.is_some() { Self::Observe } else { Self::Repair };
        let is_abandoned = spec.retiring && spec.external.is_some();
        let highest = if is_abandoned { Self::Cordon } else { Self::Repair };
        Self::named(&spec.mode).unwrap_or(default).min(highest)
    }
}

/// What keeps a node or a machine below [`Mode::Repair`].
#[derive(Clone, Copy, Debug)]
pub enum Restriction<'a> {
    /// The mode of its pool.
    Pool(&'a PoolSpec),
    /// The mode of an external pool, for a node that has no configured pool. A new node, or a
    /// mistyped selector or `--pool`, must not give Navarch more rights than that pool does.
    Unselected(&'a PoolSpec),
    /// The node's pool is in doubt.
    Disputed,
    /// The `mode: observe` of the provider with this name, which equals [`Mode::Cordon`].
    Provider(&'a str),
}

impl Restriction<'_> {
    /// Returns the highest mode that the restriction allows.
    pub fn mode(self) -> Mode {
        match self {
            Self::Pool(spec) | Self::Unselected(spec) => Mode::of(spec),
            Self::Disputed | Self::Provider(_) => Mode::Cordon,
        }
    }

    /// Describes the restriction, and how an operator gets the mode `wanted`.
    pub fn with_remedy(self, wanted: Mode) -> String {
        let remedy = match self {
            Self::Pool(spec) if spec.retiring => {
                format!("add the pool to the configuration again, with `mode: {wanted}`")
            }
            Self::Pool(spec) => format!("set `pools.{}.mode: {wanted}`", spec.name),
            Self::Unselected(_) => format!("put the node in a pool with `mode: {wanted}`"),
            Self::Disputed => "`navarch explain node` shows how to settle that".to_owned(),
            Self::Provider(_) => "remove `mode: observe` from its configuration first".to_owned(),
        };
        format!("{self}; {remedy}")
    }
}

impl fmt::Display for Restriction<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mode = self.mode();
        match self {
            Self::Pool(spec) => write!(out, "pool {} is in {mode} mode", spec.name),
            Self::Unselected(spec) => write!(
                out,
                "the node has no configured pool, and the external pool {} is in {mode} mode",
                spec.name
            ),
            Self::Disputed => out.write_str("the node's pool is in doubt"),
            Self::Provider(name) => write!(out, "provider {name} is in observe mode"),
        }
    }
}

impl FleetState {
    /// Returns what Navarch may do to the node. After its pool has returned to `observe`, a node
    /// stays in `cordon` for as long as an operator's cordon or a change of its machine lasts.
    pub fn mode_of(&self, node: &Node) -> Mode {
        let must_stay_out = || {
            node.operator_hold().is_some_and(|hold| hold.owner == HoldOwner::Operator)
                || node.operation().is_some_and(|one| self.is_changing_machine(one))
                || (self.is_leaving(node) && !node.is_gone() && node.wants_attention())
        };
        match self.restriction(node).map_or(Mode::Repair, Restriction::mode) {
            Mode::Observe if must_stay_out() => Mode::Cordon,
            mode => mode,
        }
    }

    /// Returns the strictest restriction of a node, or `None` if it may be repaired.
    #[doc(hidden)]
    pub fn restriction(&self, node: &Node) -> Option<Restriction<'_>> {
        if let Some(instance) = self.instance_of(node) {
            return self.instance_restriction(instance);
        }
        let configured = match self.spec_of(node) {
            Some(spec) => Some(Restriction::Pool(spec)),
            None => {
                self.possible_pools(node).map(Restriction::Unselected).min_by_key(|it| it.mode())
            }
        };
        let configured = configured.filter(|one| one.mode() < Mode::Repair);
        configured.or(node.is_disputed.then_some(Restriction::Disputed))
    }

    /// Returns what keeps Navarch from repairing or terminating an instance's machine.
    #[doc(hidden)]
    pub fn instance_restriction(&self, instance: &Instance) -> Option<Restriction<'_>> {
        self.machine_restriction(instance.pool.as_str(), instance.provider.as_str())
    }

    /// Returns what keeps Navarch from launching or terminating a pool's machines at a provider.
    #[doc(hidden)]
    pub fn machine_restriction(&self, pool: &str, provider: &str) -> Option<Restriction<'_>> {
        let provider = self.provider_spec(provider).filter(|spec| spec.observes());
        self.pool_restriction(pool).or(provider.map(|spec| Restriction::Provider(&spec.name)))
    }

    /// Returns the restriction that a pool's own mode is, if any.
    #[doc(hidden)]
    pub fn pool_restriction(&self, pool: &str) -> Option<Restriction<'_>> {
        self.pool_spec(pool).filter(|spec| Mode::of(spec) < Mode::Repair).map(Restriction::Pool)
    }

    /// Refuses an operator's request that would change a node in observe mode.
    pub(crate) fn check_not_observed(&self, node: &Node) -> Result<(), Refusal> {
        match self.restriction(node).filter(|_| self.mode_of(node) == Mode::Observe) {
            Some(one) => Err(Refusal::precondition(one.with_remedy(Mode::Cordon))),
            None => Ok(()),
        }
    }

    /// Returns whether a pool's mode keeps Navarch from repairing the node.
    #[doc(hidden)]
    pub fn leaves_repairs_to_others(&self, node: &Node) -> bool {
        matches!(self.restriction(node), Some(Restriction::Pool(_) | Restriction::Unselected(_)))
    }

    /// Returns whether a reset, a hand-over or a similar request was sent and cannot be withdrawn.
    pub fn is_changing_machine(&self, operation: &Operation) -> bool {
        (operation.command.is_some() && operation.step().is_some_and(Step::ends_work))
            || self.is_irreversible(operation)
    }
}
