//! Decides whether a new machine could start its agent. The provisioner, `provider check` and
//! `apply` share this decision, so that a launch that is known not to work is never paid for.

use navarch_config::{ProviderType, Reach, reach};
use navarch_fleet::{boot_disk, launch_options, limits::MAX_REQUEST_BODY_BYTES};
use navarch_proto::fleet::{Bootstrap, PoolProvider, PoolSpec, ProviderSpec};
use serde_json::json;

use crate::{
    architecture::Architecture,
    aws,
    container::ContainerBoot,
    drift::{instance_type, regions},
    join_key::{JoinKey, PLACEHOLDER},
    set_up::set_up,
    static_hosts,
    user_data::{Delivery, GroupAddress, compose},
};

/// An instance ID of the usual length, for plans that launch nothing.
pub const EXAMPLE_INSTANCE: &str = "i-00000000000000000000000000000000";
/// The bytes of a launch request that are reserved for its location and Navarch's labels.
const REQUEST_OVERHEAD: usize = 1_024;
const NO_JOIN_KEY: &str = "new machines need a join credential, but the leader has no \
    cluster.join_key; create the file with `navarch tls init` and use the same file on all \
    replicas (or set user_data: none, and let the image start the agent)";

/// What a replica needs to start the agents of new machines.
#[derive(Clone, Default)]
pub struct AgentDelivery {
    /// The addresses at which agents reach the group, if known.
    pub group: Option<GroupAddress>,
    /// The key that signs the registration credentials of new machines, if there is one.
    pub join_key: Option<JoinKey>,
    /// Whether this replica generated the join key itself, so that no other replica has it.
    pub key_is_local: bool,
    /// Returns why this replica cannot run a pool's setup commands.
    pub set_up_fault: Option<fn(&Bootstrap) -> Option<String>>,
}

/// How a new machine would start its agent. Each fault and doubt includes its remedy.
#[derive(Default)]
pub struct BootPlan {
    /// What the machine runs at its first boot.
    pub user_data: String,
    /// The reasons why the launch cannot work. It is held while there is one.
    pub faults: Vec<String>,
    /// The reasons why the launch may not work. They hold nothing.
    pub doubts: Vec<String>,
}

impl AgentDelivery {
    /// Plans the boot of the machine of `instance_id`, for one `entry` of the pool's providers.
    pub fn plan(
        &self,
        pool: &PoolSpec,
        entry: &PoolProvider,
        provider: &ProviderSpec,
        instance_id: &str,
    ) -> BootPlan {
        let Some(kind) = ProviderType::of(provider) else { return BootPlan::default() };
        let launch = Launch { pool, entry, provider, kind, delivery: Delivery::of(pool, provider) };
        let (mut plan, mut servers) = (BootPlan::default(), Vec::new());
        if let Some(group) = &self.group {
            plan.user_data = compose(pool, provider, instance_id, group);
            servers = (group.servers)();
        }
        let shared_key = self.join_key.as_ref().filter(|_| !self.key_is_local || servers.len() < 2);
        if launch.delivery.has_join_credential(pool) && shared_key.is_none() {
            plan.faults.push(NO_JOIN_KEY.to_owned());
        }
        // Simulated machines run nothing.
        if kind == ProviderType::Fake {
            return plan;
        }
        let credential = shared_key.map(|key| key.proof(instance_id)).unwrap_or_default();
        let sent = plan.user_data.replace(PLACEHOLDER, &credential);
        plan.faults.extend(self.set_up_fault.and_then(|fault| fault(set_up(pool)?)));
        plan.faults.extend(launch.unused_join_script());
        plan.faults.extend(launch.wrong_format(&sent));
        plan.faults.extend(launch.excess_size(&sent));
        launch.check_addresses(&servers, &mut plan);
        match launch.missing_agent() {
            Some(why) if launch.has_default_image() => plan.faults.push(why),
            Some(why) => plan.doubts.push(format!("{why}, unless the image has the agent")),
            None => {}
        }
        plan
    }
}

/// The configuration of one launch.
struct Launch<'a> {
    pool: &'a PoolSpec,
    entry: &'a PoolProvider,
    provider: &'a ProviderSpec,
    kind: ProviderType,
    delivery: Delivery,
}

impl Launch<'_> {
    fn is_container(&self) -> bool {
        matches!(self.kind, ProviderType::Docker | ProviderType::Kubernetes)
    }

    /// Returns whether the machine is at a public cloud. A cloud API at a loopback address is an
    /// emulator, whose machines run on this host.
    fn is_remote(&self) -> bool {
        self.kind.is_cloud() && reach(&self.provider.url) != Reach::Loopback
    }

    /// Returns whether the machine boots a cloud's own image, which has no agent.
    fn has_default_image(&self) -> bool {
        let Self { pool, entry, provider, .. } = *self;
        let has_image =
            |region: &String| provider.options.contains_key(&format!("images.{region}"));
        let options = launch_options(pool, entry, provider);
        self.kind.is_cloud()
            && boot_disk(pool, entry).image.is_empty()
            && !provider.options.contains_key("image")
            && !regions(pool, entry, provider).iter().any(has_image)
            && !options.contains_key("launch_template")
            && !options.contains_key("instance_template")
    }

    fn unused_join_script(&self) -> Option<String> {
        let remedy = match self.delivery {
            _ if self.pool.join_script.is_empty() => return None,
            _ if self.is_container() => "remove it, because a container runs only the agent",
            Delivery::Agent => return None,
            Delivery::Custom | Delivery::None => "set `user_data: agent`",
        };
        Some(format!("machines at {} would not run the join script; {remedy}", self.provider.name))
    }

    fn wrong_format(&self, user_data: &str) -> Option<String> {
        let error = match self.kind {
            ProviderType::Static => static_hosts::check_user_data(user_data).err(),
            _ if self.is_container() => ContainerBoot::read(user_data).err(),
            _ => None,
        };
        error.map(|error| error.to_string())
    }

    /// Checks the size of the user data. Only EC2's limit is below that of a Raft log entry.
    fn excess_size(&self, user_data: &str) -> Option<String> {
        let pool = self.pool;
        let (what, bytes, limit) = match user_data.len() {
            0 => return None,
            bytes if self.kind == ProviderType::Aws => {
                ("user data on EC2", bytes, aws::USER_DATA_LIMIT)
            }
            _ => {
                let encoded = json!([user_data, pool.labels, pool.ssh_keys]).to_string();
                ("launch request", encoded.len() + REQUEST_OVERHEAD, MAX_REQUEST_BODY_BYTES)
            }
        };
        let part = if pool.join_script.is_empty() { "user data" } else { "join script" };
        (bytes > limit).then(|| {
            format!(
                "the {what} would have {bytes} bytes, but the limit is {limit}; shorten the {part} \
                 by {} bytes, for example by letting it download the rest",
                bytes - limit
            )
        })
    }

    fn check_addresses(&self, servers: &[String], plan: &mut BootPlan) {
        let is_default = self.delivery == Delivery::Agent;
        let is_used = is_default || self.pool.user_data.contains("${NAVARCH_SERVER}");
        let widest = servers.iter().map(|address| reach(address)).max();
        let (list, verb) = match widest.filter(|_| is_used && self.is_remote()) {
            Some(Reach::Loopback) if is_default => (&mut plan.faults, "cannot reach"),
            // Custom user data may open a tunnel.
            Some(Reach::Loopback) => (&mut plan.doubts, "cannot reach"),
            Some(Reach::Private) if self.kind == ProviderType::Lambda => {
                (&mut plan.doubts, "need a VPN to reach")
            }
            _ => return,
        };
        list.push(format!(
            "machines at {} {verb} the replicas at {}; set `cluster.advertise_address` on each \
             replica to an address that the machines can reach",
            self.provider.name,
            servers.join(", ")
        ));
    }

    /// Returns why the default user data could not download an agent that runs on the machine.
    fn missing_agent(&self) -> Option<String> {
        let (package, provider) = (self.pool.agent_package.as_str(), &self.provider.name);
        if self.delivery != Delivery::Agent || self.is_container() {
            return None;
        }
        if self.is_remote() && reach(package) == Reach::Loopback {
            return Some(format!(
                "machines at {provider} cannot download `agent_package` from a loopback address; \
                 set a URL that they can reach"
            ));
        }
        let name = instance_type(self.pool, self.entry, self.provider).ok()?;
        let needed = Architecture::of_type(self.kind, name)?;
        let (source, offered) = match package {
            "" => ("the leader's binary", Architecture::of_replica()?),
            url => ("the pool's package", Architecture::of_package(url)?),
        };
        (needed != offered).then(|| {
            format!(
                "{name} at {provider} needs an agent for the {needed} architecture, but {source} \
                 is for {offered}; set `agent_package` to the URL of an {needed} package"
            )
        })
    }
}

#[cfg(test)]
#[path = "delivery_test.rs"]
mod tests;
