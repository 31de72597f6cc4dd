use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use bytes::Bytes;
use navarch_fleet::FleetState;
use navarch_host::{Clock, SharedRng};
use navarch_proto::fleet::{PoolSpec, ProviderSpec};
use navarch_provider::{
    CallCounts, Machine, Provider, ProviderError,
    join_key::{JoinKey, wants_proof},
    labels,
    registry::{self, BuildContext},
    user_data::{Delivery, GroupAddress, compose},
};
use navarch_scaling::LaunchHold;

use crate::{bootstrap::access::SshAccess, cloud::rate_limited_provider::RateLimitedProvider};

/// Builds the client for a configured provider, or returns why it cannot be used.
pub type ProviderFactory =
    Box<dyn Fn(&ProviderSpec) -> Result<Arc<dyn Provider>, String> + Send + Sync>;

/// The clients of the configured providers. Each is built on first use and rebuilt when its
/// configuration changes.
pub struct Providers {
    build: ProviderFactory,
    clock: Clock,
    rng: SharedRng,
    /// The cluster ID that every machine is labeled with.
    cluster_id: String,
    delivery: AgentDelivery,
    built: Mutex<BTreeMap<String, Built>>,
    /// SSH access for setting up new machines. `None` if machines are simulated and need no setup.
    ssh: Option<Arc<SshAccess>>,
    counts: Arc<CallCounts>,
}

/// The group address and credentials that are passed to the agents of new machines.
#[derive(Clone, Default)]
pub struct AgentDelivery {
    /// The addresses at which agents reach the group, if known.
    pub group: Option<GroupAddress>,
    /// The key from which join credentials are derived, if there is one.
    pub join_key: Option<JoinKey>,
    /// Whether this replica generated the join key itself, so that no other replica has it.
    pub key_is_local: bool,
}

impl AgentDelivery {
    /// Returns whether every replica would accept the agent of a machine that this replica
    /// launches.
    fn has_shared_key(&self) -> bool {
        let has_peers = || self.group.as_ref().is_some_and(|group| (group.servers)().len() > 1);
        self.join_key.is_some() && !(self.key_is_local && has_peers())
    }
}

/// A provider client and the configuration it was built from.
type Built = (ProviderSpec, Arc<RateLimitedProvider>);

impl Providers {
    /// Creates an empty set whose providers are built on demand from the built-in registry.
    pub fn new(context: BuildContext, cluster_id: String) -> Self {
        let clock = context.clock.clone();
        let build: ProviderFactory = Box::new(move |spec| {
            registry::build(spec, &context).map_err(|error| error.to_string())
        });
        Self::built_by(build, cluster_id, clock)
    }

    /// Creates an empty set whose providers are built on demand by `build`.
    pub fn built_by(build: ProviderFactory, cluster_id: String, clock: Clock) -> Self {
        Self {
            build,
            clock,
            rng: SharedRng::system(),
            cluster_id,
            delivery: AgentDelivery::default(),
            built: Mutex::default(),
            ssh: None,
            counts: Arc::default(),
        }
    }

    /// Sets the random number generator that controllers use.
    #[must_use]
    pub fn with_chance(mut self, rng: SharedRng) -> Self {
        self.rng = rng;
        self
    }

    /// Records provider call counts in `counts`.
    #[must_use]
    #[doc(hidden)]
    pub fn counting(self, counts: Arc<CallCounts>) -> Self {
        Self { counts, ..self }
    }

    /// Sets the group address and credentials for the agents of new machines.
    #[must_use]
    #[doc(hidden)]
    pub fn delivering(self, delivery: AgentDelivery) -> Self {
        Self { delivery, ..self }
    }

    /// Returns the user data that the machine of `instance_id` runs at first boot.
    ///
    /// # Errors
    ///
    /// Fails if the agent needs a join credential and this replica has no shared join key.
    pub(crate) fn user_data(
        &self,
        pool: &PoolSpec,
        provider: &ProviderSpec,
        instance_id: &str,
    ) -> Result<String, LaunchHold> {
        if Delivery::of(pool, provider).has_join_credential(pool) && !self.delivery.has_shared_key()
        {
            return Err(LaunchHold::NoJoinKey);
        }
        let group = self.delivery.group.as_ref();
        Ok(group.map(|group| compose(pool, provider, instance_id, group)).unwrap_or_default())
    }

    /// Returns a launch request's body as it is sent to the provider, with the join credential
    /// filled in. The credential is never stored in the log.
    pub(crate) fn complete(&self, instance_id: &str, body: &Bytes) -> Result<Bytes, String> {
        match &self.delivery.join_key {
            Some(key) => Ok(key.fill(instance_id, body)),
            None if wants_proof(body) => Err(
                "the launch request was created by a replica with a cluster.join_key, but this \
                 replica has none"
                    .to_owned(),
            ),
            None => Ok(body.clone()),
        }
    }

    /// Enables setting up new machines over SSH.
    #[must_use]
    #[doc(hidden)]
    pub fn with_ssh(mut self, ssh: SshAccess) -> Self {
        self.ssh = Some(Arc::new(ssh));
        self
    }

    /// Returns the SSH access for setting up new machines, if it is enabled.
    pub(crate) fn ssh(&self) -> Option<&Arc<SshAccess>> {
        self.ssh.as_ref()
    }

    /// Returns the random number generator for instance IDs and retry jitter.
    pub(crate) fn rng(&self) -> &SharedRng {
        &self.rng
    }

    /// Returns the cluster ID that every machine is labeled with.
    pub(crate) fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Returns the client for provider `name`, or why it cannot be used.
    pub(crate) fn get(
        &self,
        fleet: &FleetState,
        name: &str,
    ) -> Result<Arc<RateLimitedProvider>, String> {
        let Some(spec) = fleet.provider_spec(name) else {
            return Err(format!("provider {name:?} is not configured"));
        };
        let mut built = self.built.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((known, provider)) = built.get(name)
            && is_same_cloud(known, spec)
        {
            return Ok(Arc::clone(provider));
        }
        let provider = RateLimitedProvider::new((self.build)(spec)?, spec, self.clock.clone());
        let provider = Arc::new(provider.counted(Arc::clone(&self.counts), &spec.name));
        built.insert(name.to_owned(), (spec.clone(), Arc::clone(&provider)));
        Ok(provider)
    }

    /// Returns a rate-limited future that lists the provider's machines with this cluster's label.
    /// The result is filtered again, because a provider may ignore the label filter.
    pub(crate) fn list(
        &self,
        fleet: &FleetState,
        name: &str,
    ) -> Result<impl Future<Output = Result<Vec<Machine>, ProviderError>> + Send + use<>, String>
    {
        let (provider, cluster_id) = (self.get(fleet, name)?, self.cluster_id.clone());
        Ok(async move {
            let listed = provider.acquire().await.list((labels::CLUSTER, &cluster_id)).await;
            let mut machines = provider.record_retry_after(listed)?;
            machines.retain(|one| one.labels.get(labels::CLUSTER) == Some(&cluster_id));
            Ok(machines)
        })
    }
}

/// Returns whether two provider configurations are equal apart from `retiring`. A retiring provider
/// keeps its client, which must still terminate its machines.
fn is_same_cloud(known: &ProviderSpec, spec: &ProviderSpec) -> bool {
    let retiring = known.retiring;
    known == spec
        || (retiring != spec.retiring && *known == ProviderSpec { retiring, ..spec.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locally_generated_join_key_is_valid_only_for_single_replica() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        JoinKey::make(&path).unwrap();
        for (key_is_local, replicas, expected) in
            [(true, 1, true), (true, 3, false), (false, 3, true)]
        {
            let servers = Arc::new(move || vec!["host:1".to_owned(); replicas]);
            let group = Some(GroupAddress { servers, ca: String::new().into() });
            let delivery =
                AgentDelivery { group, join_key: JoinKey::load(&path).ok(), key_is_local };
            assert_eq!(delivery.has_shared_key(), expected, "{replicas} replicas");
        }
    }
}
