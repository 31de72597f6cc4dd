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

use crate::{bootstrap::access::SshAccess, cloud::rate_limited_provider::RateLimitedProvider};

/// Makes the cloud that a configured provider names, or says why it cannot be called.
pub type Build = Box<dyn Fn(&ProviderSpec) -> Result<Arc<dyn Provider>, String> + Send + Sync>;

/// The clouds that the fleet's configuration names, built once each and again when their part of the
/// configuration changes.
pub struct Providers {
    build: Build,
    clock: Clock,
    chance: SharedRng,
    /// The cluster id, with which every machine is labelled.
    cluster_id: String,
    delivery: AgentDelivery,
    built: Mutex<BTreeMap<String, Built>>,
    /// How new machines are set up; none: they need it not, since they are simulated.
    ssh: Option<Arc<SshAccess>>,
    counts: Arc<CallCounts>,
}

/// How the agents of new machines find this group, and are let in.
#[derive(Clone, Default)]
pub struct AgentDelivery {
    pub group: Option<GroupAddress>,
    pub join_key: Option<JoinKey>,
    /// This replica made that key itself, so no other replica has it.
    pub key_is_local: bool,
}

impl AgentDelivery {
    /// Whether every replica would admit a machine that this one buys.
    fn has_shared_key(&self) -> bool {
        let has_peers = || self.group.as_ref().is_some_and(|group| (group.servers)().len() > 1);
        self.join_key.is_some() && !(self.key_is_local && has_peers())
    }
}

/// A cloud, and the part of the configuration that it was built from.
type Built = (ProviderSpec, Arc<RateLimitedProvider>);

impl Providers {
    /// No clouds yet; the registry builds them as they are asked for.
    pub fn new(context: BuildContext, cluster_id: String) -> Self {
        let clock = context.clock.clone();
        let build: Build = Box::new(move |spec| {
            registry::build(spec, &context).map_err(|error| error.to_string())
        });
        Self::built_by(build, cluster_id, clock)
    }

    /// No clouds yet; `build` makes them as they are asked for.
    pub fn built_by(build: Build, cluster_id: String, clock: Clock) -> Self {
        Self {
            build,
            clock,
            chance: SharedRng::system(),
            cluster_id,
            delivery: AgentDelivery::default(),
            built: Mutex::default(),
            ssh: None,
            counts: Arc::default(),
        }
    }

    /// The same, with what controllers draw at random drawn from `chance`.
    #[must_use]
    pub fn with_chance(mut self, chance: SharedRng) -> Self {
        self.chance = chance;
        self
    }

    /// The same, which counts its calls in `counts`.
    #[must_use]
    #[doc(hidden)]
    pub fn counting(self, counts: Arc<CallCounts>) -> Self {
        Self { counts, ..self }
    }

    /// The same, which gives new machines an agent as `delivery` says.
    #[must_use]
    #[doc(hidden)]
    pub fn delivering(self, delivery: AgentDelivery) -> Self {
        Self { delivery, ..self }
    }

    /// What the machine of the order `instance_id` runs at its first boot.
    ///
    /// # Errors
    ///
    /// Its agent would not be let in.
    pub(crate) fn user_data(
        &self,
        (pool, provider): (&PoolSpec, &ProviderSpec),
        instance_id: &str,
    ) -> Result<String, String> {
        if Delivery::of(pool, provider).proves(pool) && !self.delivery.has_shared_key() {
            return Err(
                "its machines prove that they were bought, for which the leading replica has no cluster.join_key; `navarch tls init` \
                 makes the file, which has to be the same on all replicas (or set user_data: none, and let the image start the agent)"
                    .to_owned(),
            );
        }
        let group = self.delivery.group.as_ref();
        Ok(group.map(|group| compose(pool, provider, instance_id, group)).unwrap_or_default())
    }

    /// An order's body as the provider gets it: with what must not be in the log.
    pub(crate) fn complete(&self, instance_id: &str, body: &Bytes) -> Result<Bytes, String> {
        match &self.delivery.join_key {
            Some(key) => Ok(key.fill(instance_id, body)),
            None if wants_proof(body) => Err(
                "the order was made by a replica with a cluster.join_key, and this one has none"
                    .to_owned(),
            ),
            None => Ok(body.clone()),
        }
    }

    /// The same, with machines that are set up by `ssh`.
    #[must_use]
    #[doc(hidden)]
    pub fn with_ssh(mut self, ssh: SshAccess) -> Self {
        self.ssh = Some(Arc::new(ssh));
        self
    }

    /// How new machines are set up, where they have to be.
    pub(crate) fn ssh(&self) -> Option<&Arc<SshAccess>> {
        self.ssh.as_ref()
    }

    /// What ids of orders and pauses are drawn from.
    pub(crate) fn chance(&self) -> &SharedRng {
        &self.chance
    }

    /// The cluster id, with which every machine is labelled.
    pub(crate) fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// The cloud `name`, or why it cannot be called.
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

    /// A listing of the machines that bear our label, when the cloud may be asked for it. A cloud that ignores the
    /// filter must not have other people's machines taken for ours.
    pub(crate) fn list(
        &self,
        fleet: &FleetState,
        name: &str,
    ) -> Result<impl Future<Output = Result<Vec<Machine>, ProviderError>> + Send + use<>, String>
    {
        let (provider, cluster_id) = (self.get(fleet, name)?, self.cluster_id.clone());
        Ok(async move {
            let listed = provider.acquire().await.list((labels::CLUSTER, &cluster_id)).await;
            let mut machines = provider.heed(listed)?;
            machines.retain(|one| one.labels.get(labels::CLUSTER) == Some(&cluster_id));
            Ok(machines)
        })
    }
}

/// Whether a provider is called as it was: one that is being removed is the same cloud, and must give its machines
/// back.
fn is_same_cloud(known: &ProviderSpec, spec: &ProviderSpec) -> bool {
    let retiring = known.retiring;
    known == spec
        || (retiring != spec.retiring && *known == ProviderSpec { retiring, ..spec.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it a group that grew from one replica would buy machines that its other replicas refuse.
    #[test]
    fn a_key_that_a_replica_made_serves_a_group_of_one() {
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
