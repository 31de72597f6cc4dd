use navarch_config::{ProviderType, Reach, reach};
use navarch_proto::fleet::{PoolSpec, ProviderSpec};

use crate::{
    join_key::JoinKey,
    user_data::{Delivery, GroupAddress, compose},
};

/// The group address and credentials that are passed to the agents of new machines.
#[derive(Clone, Default)]
pub struct AgentDelivery {
    /// The addresses at which agents reach the group, if known.
    pub group: Option<GroupAddress>,
    /// The key that signs the registration credentials of new machines, if there is one.
    pub join_key: Option<JoinKey>,
    /// Whether this replica generated the join key itself, so that no other replica has it.
    pub key_is_local: bool,
}

/// Why the agent of a new machine could never register.
#[derive(Debug, PartialEq, Eq)]
pub enum DeliveryFault {
    /// The agent needs a credential to register, but this replica has no signing key (join key)
    /// that the other replicas share.
    NoJoinKey,
    /// The machine cannot reach the replicas. Contains the explanation.
    Unreachable(String),
}

impl AgentDelivery {
    /// Returns whether every replica would accept the agent of a machine that this replica
    /// launches.
    fn has_shared_key(&self) -> bool {
        self.join_key.is_some() && !(self.key_is_local && self.servers().len() > 1)
    }

    fn servers(&self) -> Vec<String> {
        self.group.as_ref().map(|group| (group.servers)()).unwrap_or_default()
    }

    /// Returns the user data that the machine of `instance_id` runs at first boot.
    ///
    /// # Errors
    /// Fails if the machine's agent could never register.
    pub fn user_data(
        &self,
        pool: &PoolSpec,
        provider: &ProviderSpec,
        instance_id: &str,
    ) -> Result<String, DeliveryFault> {
        let delivery = Delivery::of(pool, provider);
        if delivery.has_join_credential(pool) && !self.has_shared_key() {
            return Err(DeliveryFault::NoJoinKey);
        }
        // Loopback-only replica addresses block the launch only if Navarch generates the user data,
        // because custom user data may open a tunnel.
        if let Some((Reach::Loopback, why)) = self.doubt(pool, provider)
            && delivery == Delivery::Agent
        {
            return Err(DeliveryFault::Unreachable(why));
        }
        let group = self.group.as_ref();
        Ok(group.map(|group| compose(pool, provider, instance_id, group)).unwrap_or_default())
    }

    /// If a pool's machines probably cannot connect to the replicas, returns whether the replicas'
    /// addresses are loopback or private, and an explanation.
    pub fn doubt(&self, pool: &PoolSpec, provider: &ProviderSpec) -> Option<(Reach, String)> {
        // A cloud API at a loopback address is an emulator. Its machines run on this host, so they
        // can reach the replicas.
        let kind = ProviderType::of(provider)
            .filter(|kind| kind.is_cloud() && reach(&provider.url) != Reach::Loopback)?;
        if Delivery::of(pool, provider) != Delivery::Agent
            && !pool.user_data.contains("${NAVARCH_SERVER}")
        {
            return None;
        }
        let servers = self.servers();
        let widest = servers.iter().map(|address| reach(address)).max()?;
        let verb = match widest {
            Reach::Loopback => "cannot reach",
            Reach::Private if kind == ProviderType::Lambda => "need a VPN to reach",
            Reach::Private | Reach::Public => return None,
        };
        let text = format!(
            "machines at {} {verb} the replicas at {}; set `cluster.advertise_address` on each \
             replica to an address that the machines can reach",
            provider.name,
            servers.join(", ")
        );
        Some((widest, text))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn delivery(servers: Vec<String>, key_is_local: bool) -> AgentDelivery {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        JoinKey::make(&path).unwrap();
        let group = GroupAddress { servers: Arc::new(move || servers.clone()), ca: "".into() };
        AgentDelivery { group: Some(group), join_key: JoinKey::load(&path).ok(), key_is_local }
    }

    #[test]
    fn locally_generated_key_for_agent_credentials_is_unusable_with_several_replicas() {
        for (key_is_local, replicas, expected) in
            [(true, 1, true), (true, 3, false), (false, 3, true)]
        {
            let delivery = delivery(vec!["host:1".to_owned(); replicas], key_is_local);
            assert_eq!(delivery.has_shared_key(), expected, "{replicas} replicas");
        }
    }

    #[test]
    fn launch_at_a_real_cloud_is_blocked_if_the_control_plane_has_only_a_loopback_address() {
        for (kind, url, server, is_doubted, is_launched) in [
            ("aws", "", "127.0.0.1:1", true, false),
            ("aws", "http://127.0.0.1:5000", "127.0.0.1:1", false, true),
            ("aws", "", "10.0.0.1:1", false, true),
            ("lambda", "", "10.0.0.1:1", true, true),
            ("docker", "", "127.0.0.1:1", false, true),
        ] {
            let spec = ProviderSpec { r#type: kind.into(), url: url.into(), ..Default::default() };
            let (delivery, pool) = (delivery(vec![server.to_owned()], false), PoolSpec::default());
            let actual = (
                delivery.doubt(&pool, &spec).is_some(),
                delivery.user_data(&pool, &spec, "i").is_ok(),
            );
            assert_eq!(actual, (is_doubted, is_launched), "{kind} {url} {server}");
        }
    }
}
