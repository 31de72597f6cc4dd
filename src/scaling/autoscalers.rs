use std::{
    collections::BTreeMap,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use navarch_host::{Mutex, panic_message};
use navarch_proto::fleet::PoolSpec;

use super::{
    Autoscaler, CustomNameError, Decision, Needs, PoolView, ScalingHolds, check_custom_name,
    custom_name::custom_name_of, plan_target,
};

/// Selects each pool's autoscaler: a custom one if the embedding application registered one, and
/// otherwise the configured strategy. Clones share their custom autoscalers.
#[derive(Clone, Default)]
pub struct Autoscalers(Arc<Mutex<BTreeMap<String, Arc<CustomAutoscaler>>>>);

impl Autoscalers {
    /// Creates the registry from custom autoscalers keyed by pool name. Each replaces its pool's
    /// configured strategy.
    ///
    /// # Errors
    ///
    /// Returns an error if an autoscaler's name is not a valid custom name.
    pub fn new(custom: BTreeMap<String, Arc<dyn Autoscaler>>) -> Result<Self, CustomNameError> {
        let autoscalers = Self::default();
        for (pool, autoscaler) in custom {
            autoscalers.register(&pool, CustomAutoscaler::new(autoscaler)?);
        }
        Ok(autoscalers)
    }

    /// Uses `autoscaler` for `pool` from now on.
    pub fn register(&self, pool: &str, autoscaler: CustomAutoscaler) {
        self.0.lock().insert(pool.to_owned(), Arc::new(autoscaler));
    }

    /// Returns the metrics that the pool's autoscaler requires.
    pub fn needs(&self, pool: &PoolSpec) -> Needs {
        match self.custom(&pool.name) {
            Some(custom) => custom.needs,
            None => pool.autoscaling.needs(),
        }
    }

    /// Returns the pool's next target. For a custom autoscaler, the reason is prefixed with its
    /// name.
    pub fn plan(&self, pool: &PoolSpec, view: &PoolView, holds: ScalingHolds) -> Decision {
        let Some(custom) = self.custom(&pool.name) else {
            return plan_target(&pool.autoscaling, view, holds);
        };
        let mut decision = plan_target(&*custom, view, holds);
        decision.reason = format!("{}: {}", custom.name, decision.reason);
        decision
    }

    /// Returns whether the pool has no autoscaler, so that only its limits apply.
    pub fn has_only_limits(&self, pool: &PoolSpec) -> bool {
        let strategy =
            pool.autoscaling.as_ref().and_then(|autoscaling| autoscaling.strategy.as_ref());
        strategy.is_none() && self.custom(&pool.name).is_none()
    }

    /// Returns the name of the pool's custom autoscaler, if it has one.
    pub fn custom_name(&self, pool: &str) -> Option<String> {
        self.custom(pool).map(|custom| custom.name.clone())
    }

    /// Returns the name of the custom autoscaler that produced `reason`, if any.
    pub fn author(reason: &str) -> Option<&str> {
        custom_name_of(reason)
    }

    fn custom(&self, pool: &str) -> Option<Arc<CustomAutoscaler>> {
        self.0.lock().get(pool).cloned()
    }
}

impl fmt::Debug for Autoscalers {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let autoscalers = self.0.lock();
        let named = autoscalers.iter().map(|(pool, custom)| (pool, &custom.name));
        formatter.debug_map().entries(named).finish()
    }
}

/// Wraps a custom autoscaler to catch its panics and validate its decisions.
pub struct CustomAutoscaler {
    name: String,
    needs: Needs,
    autoscaler: Arc<dyn Autoscaler>,
}

impl CustomAutoscaler {
    /// Wraps `autoscaler`.
    ///
    /// # Errors
    ///
    /// Returns an error if its name is not a valid custom name.
    pub fn new(autoscaler: Arc<dyn Autoscaler>) -> Result<Self, CustomNameError> {
        let (name, needs) = (autoscaler.name().to_owned(), autoscaler.needs());
        check_custom_name("autoscaler", &name)?;
        Ok(Self { name, needs, autoscaler })
    }
}

impl Autoscaler for CustomAutoscaler {
    fn name(&self) -> &str {
        &self.name
    }

    fn needs(&self) -> Needs {
        self.needs
    }

    fn decide(&self, view: &PoolView) -> Decision {
        match catch_unwind(AssertUnwindSafe(|| self.autoscaler.decide(view))) {
            Ok(decision) => decision.bounded(view),
            Err(panic) => Decision::no_data(
                view,
                &format!("the custom autoscaler panicked: {}", panic_message(&*panic)),
            ),
        }
    }
}

#[cfg(test)]
#[path = "autoscalers_test.rs"]
mod tests;
