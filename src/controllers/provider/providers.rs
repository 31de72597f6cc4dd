use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use futures::future::join_all;
use navarch_fleet::{FleetState, LogTime};
use navarch_host::{Clock, Mutex, SharedRng};
use navarch_proto::fleet::{PoolSpec, ProviderSpec};
use navarch_provider::{
    CallCounts, Machine, Provider, ProviderError,
    join_key::wants_proof,
    labels,
    launch::AgentDelivery,
    power::PowerSwitch,
    registry::{self, BuildContext},
};

use super::rate_limited_provider::RateLimitedProvider;
use crate::{instance::launch::earlier_cluster::FindEarlierBackup, ssh::access::SshAccess};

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
    /// Power-cycles the machines of external pools.
    pub(crate) power: Option<Arc<dyn PowerSwitch>>,
    pub(crate) counts: Arc<CallCounts>,
    /// `None` if there can be no earlier cluster, as in a simulation.
    pub(crate) earlier_backup: Option<FindEarlierBackup>,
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
            power: None,
            counts: Arc::default(),
            earlier_backup: None,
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

    /// Makes an empty group look for an earlier cluster's backups and machines before it launches.
    #[must_use]
    #[doc(hidden)]
    pub fn minding_earlier_clusters(self, find: FindEarlierBackup) -> Self {
        Self { earlier_backup: Some(find), ..self }
    }

    /// Sets the control plane's address and credentials for the agents of new machines.
    #[must_use]
    #[doc(hidden)]
    pub fn delivering(self, delivery: AgentDelivery) -> Self {
        Self { delivery, ..self }
    }

    pub(crate) fn delivery(&self) -> &AgentDelivery {
        &self.delivery
    }

    /// Returns a launch request's body as it is sent to the provider, with the join credential
    /// filled in. The credential is never stored in the log.
    pub(crate) fn complete(&self, instance_id: &str, body: &Bytes) -> Result<Bytes, String> {
        match &self.delivery.join_key {
            Some(key) => Ok(key.fill(instance_id, body)),
            None if wants_proof(body) => Err(
                "the launch request was created by a replica with a cluster.join_key, but this \
                 replica has none; configure the same key on all replicas"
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

    /// Enables power cycles in external pools.
    #[must_use]
    #[doc(hidden)]
    pub fn with_power(self, power: Arc<dyn PowerSwitch>) -> Self {
        Self { power: Some(power), ..self }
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
        self.client(spec)
    }

    /// Returns a client for an AWS region, with the credentials in this replica's environment.
    pub(crate) fn aws_in(&self, region: &str) -> Result<Arc<RateLimitedProvider>, String> {
        self.client(&ProviderSpec {
            name: format!("aws-group in {region}"),
            r#type: "aws".to_owned(),
            region: region.to_owned(),
            ..ProviderSpec::default()
        })
    }

    fn client(&self, spec: &ProviderSpec) -> Result<Arc<RateLimitedProvider>, String> {
        let name = spec.name.as_str();
        let mut built = self.built.lock();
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

    /// Refreshes the cached capacity reservations of the pools that `is_wanted` selects.
    pub(crate) async fn refresh_reservations(
        &self,
        fleet: &FleetState,
        is_wanted: impl Fn(&PoolSpec) -> bool,
        now: LogTime,
    ) {
        let pools = fleet.spec().into_iter().flat_map(|spec| &spec.pools);
        let entries = pools.filter(|pool| is_wanted(pool)).flat_map(|pool| &pool.providers);
        let mut queries = Vec::new();
        for entry in entries.filter(|entry| !entry.reservation.is_empty()) {
            let Ok(provider) = self.get(fleet, &entry.name) else { continue };
            queries
                .push(async move { provider.refresh_reservation(&entry.reservation, now).await });
        }
        join_all(queries).await;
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
