use navarch_client::rpc::{GetFleetStatus, ListInstances};
use navarch_fleet::some_of;
use navarch_proto::api::{
    GetFleetStatusRequest, InstanceInfo, InstanceState, ListInstancesRequest, ListNodesRequest,
    NodeInfo, NodeStatus, PoolInfo,
};
use navarch_util::{counted, plural};

use super::{
    configuration::{Applied, SIMULATED, is_simulated},
    operator::{ApplyMode, Operator},
};
use crate::{
    error::SimError,
    scenario::{Scenario, configuration::Configuration},
};

/// Maximum number of names listed in a message.
const SHOWN: usize = 8;
/// Key suffixes of interval and timeout settings and settings derived from them. A scenario may
/// overwrite these without `--force`.
const TIMING_SUFFIXES: [&str; 3] = ["_interval", "_timeout", ".window"];

/// The resources that a replica group has before a live run.
#[derive(Debug, Default)]
pub(super) struct ExistingResources {
    pub(super) pools: Vec<PoolInfo>,
    pub(super) instances: Vec<InstanceInfo>,
    pub(super) nodes: Vec<NodeInfo>,
    /// The changes that applying an empty configuration would make, as printed by
    /// `navarch apply --dry-run`.
    pub(super) changes: Vec<String>,
    /// Whether the fleet is in adopt mode, in which it takes over existing machines after a restore
    /// from a snapshot.
    pub(super) adopts: bool,
}

impl ExistingResources {
    /// Reads the replica group's existing resources without changing anything.
    pub(super) async fn of(operator: &Operator) -> Result<Self, SimError> {
        let request = ListInstancesRequest::default();
        let instances = operator.call::<ListInstances>("list the instances", request).await?;
        let request = GetFleetStatusRequest::default();
        let status = operator.call::<GetFleetStatus>("read the status", request).await?;
        let nodes = operator.nodes(ListNodesRequest::default()).await?;
        Ok(Self {
            pools: status.pools,
            instances: instances.instances.into_iter().filter(has_machine).collect(),
            nodes: nodes.into_iter().filter(|one| one.status() != NodeStatus::Terminated).collect(),
            changes: operator.apply(&Applied::nothing(), ApplyMode::DryRun).await?,
            adopts: status.adopt_mode.is_some(),
        })
    }

    /// Returns whether existing resources must be removed before the run.
    ///
    /// # Errors
    ///
    /// Fails if the replica group has any resources, unless `force` is set and all machines are
    /// simulated. Always fails in adopt mode.
    pub(super) fn check(&self, force: bool) -> Result<bool, SimError> {
        let real = self.instances.iter().any(|one| !one.labels.contains_key(SIMULATED))
            || !self.nodes.iter().all(is_simulated);
        let found = self.found();
        if found.is_empty() {
            return Ok(false);
        }
        if real || self.adopts {
            return Err(SimError::HasFleet { found: found.join("; ") });
        }
        if !force {
            return Err(SimError::HasConfiguration { found: found.join("; ") });
        }
        Ok(true)
    }

    /// Finds which of the scenario's configurations an interrupted run left applied: the one that
    /// defines every pool that still has machines, ignoring pools that are being removed.
    ///
    /// # Errors
    ///
    /// Fails if another scenario left machines, because their provider configuration is unknown.
    pub(super) fn configuration<'a>(
        &self,
        scenario: &'a Scenario,
    ) -> Result<&'a Configuration, SimError> {
        let all = scenario.configurations();
        let names = |config: &Configuration, pool: &PoolInfo| {
            config.fleet.pools.iter().any(|spec| spec.name == pool.name)
        };
        let full = || self.pools.iter().filter(|pool| pool.occupancy > 0);
        let fits = |config: &Configuration| full().all(|pool| pool.retiring || names(config, pool));
        let foreign = full().filter(|pool| !all.iter().any(|config| names(config, pool)));
        let foreign = listed("pool", foreign.map(with_machines).collect());
        match (foreign, all.iter().find(|config| fits(config))) {
            (None, Some(config)) => Ok(config),
            (Some(found), _) => Err(SimError::LeftOfAnother { found }),
            // Each leftover pool appears in this scenario, but never all of them in the same
            // configuration, so a different scenario must have created them.
            (None, None) => {
                let found = listed("pool", full().map(with_machines).collect());
                Err(SimError::LeftOfAnother { found: found.unwrap_or_default() })
            }
        }
    }

    /// Describes the existing resources, with one string per resource type.
    fn found(&self) -> Vec<String> {
        let pools = self.pools.iter().map(with_machines);
        let mut instances: Vec<_> = self.instances.iter().map(|one| &one.instance_id).collect();
        instances.sort_unstable();
        let mut found: Vec<_> = [
            listed("pool", pools.collect()),
            listed("instance", instances.into_iter().cloned().collect()),
            listed("node", self.nodes.iter().map(|node| node.node_id.clone()).collect()),
            listed("setting", self.settings()),
        ]
        .into_iter()
        .flatten()
        .collect();
        if self.adopts {
            found.push("adopt mode".to_owned());
        }
        found
    }

    /// Returns the keys of the providers and settings that an operator would have to restore after
    /// a run.
    fn settings(&self) -> Vec<String> {
        let kept = self.changes.iter().filter_map(|line| {
            let (key, change) = line.split_once(": ")?;
            let setting =
                ["server.", "instance_manager."].iter().any(|prefix| key.starts_with(prefix))
                    && !TIMING_SUFFIXES.iter().any(|end| key.ends_with(end));
            let kept = key.starts_with("providers.") || setting;
            (kept && !change.starts_with("unset ->")).then(|| key.to_owned())
        });
        kept.collect()
    }
}

/// Formats a pool with its machine count, such as `training (2 machines)`.
fn with_machines(pool: &PoolInfo) -> String {
    format!("{} ({})", pool.name, counted(pool.occupancy, "machine"))
}

/// Returns whether a machine may exist for an instance record. A rejected launch request has no
/// machine. A launch request that got no response is detected separately, because it prevents its
/// pool from being removed.
fn has_machine(instance: &InstanceInfo) -> bool {
    match instance.state() {
        InstanceState::Terminated => false,
        InstanceState::Failed => !instance.provider_ref.is_empty(),
        InstanceState::Unknown
        | InstanceState::Provisioning
        | InstanceState::PendingRegistration
        | InstanceState::Running
        | InstanceState::Terminating => true,
    }
}

/// Formats a list such as `pools a, b and 3 more`. Returns `None` if `names` is empty.
fn listed(what: &str, names: Vec<String>) -> Option<String> {
    if names.is_empty() {
        return None;
    }
    let ending = plural(names.len(), "", "s");
    Some(format!("{what}{ending} {}", some_of(names, SHOWN)))
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::NodeMetadata;

    use super::*;
    use crate::parse;

    /// A scenario that replaces pool `a` with pools `b` and `c`.
    const SCENARIO: &str = "\
name: s
duration: 1m
config:
  providers: {cloud: {type: fake}}
  pools: {a: {provider: cloud, instance_type: h100-8x, min_nodes: 1, max_nodes: 2}}
timeline:
  - at: 10s
    apply:
      force: true
      config:
        providers: {cloud: {type: fake}}
        pools:
          b: {provider: cloud, instance_type: h100-8x, min_nodes: 1, max_nodes: 2}
          c: {provider: cloud, instance_type: h100-8x, min_nodes: 1, max_nodes: 2}
assertions: [{lost_nodes: 0}]
";

    fn node(simulated: bool) -> NodeInfo {
        let label = simulated.then(|| (SIMULATED.to_owned(), "true".to_owned()));
        let labels = label.into_iter().collect();
        NodeInfo {
            node_id: "n-1".to_owned(),
            metadata: Some(NodeMetadata { labels, ..NodeMetadata::default() }),
            ..NodeInfo::default()
        }
    }

    fn pool(name: &str, occupancy: u32) -> PoolInfo {
        PoolInfo { name: name.to_owned(), occupancy, ..PoolInfo::default() }
    }

    fn instance(id: &str, simulated: bool) -> InstanceInfo {
        let label = simulated.then(|| (SIMULATED.to_owned(), "true".to_owned()));
        InstanceInfo {
            instance_id: id.to_owned(),
            labels: label.into_iter().collect(),
            ..InstanceInfo::default()
        }
    }

    fn changes(lines: &[&str]) -> Vec<String> {
        lines.iter().map(|line| (*line).to_owned()).collect()
    }

    #[test]
    fn live_simulation_refuses_a_cluster_with_real_machines_even_with_force_flag() {
        let found = ExistingResources {
            pools: vec![pool("training", 2)],
            instances: vec![instance("i-1", true), instance("i-2", false)],
            ..ExistingResources::default()
        };
        for force in [false, true] {
            let error = found.check(force).unwrap_err();
            assert!(matches!(error, SimError::HasFleet { .. }), "{error:?}");
            let text = error.to_string();
            assert!(text.contains("pool training (2 machines); instances i-1, i-2"), "{text}");
        }
        let restored = ExistingResources { adopts: true, ..ExistingResources::default() };
        let standalone = ExistingResources {
            nodes: vec![node(true), node(false)],
            ..ExistingResources::default()
        };
        let silent =
            ExistingResources { nodes: vec![NodeInfo::default()], ..ExistingResources::default() };
        for found in [restored, standalone, silent] {
            assert!(matches!(found.check(true), Err(SimError::HasFleet { .. })), "{found:?}");
        }
    }

    #[test]
    fn live_simulation_requires_force_flag_on_a_configured_cluster_without_real_machines() {
        let table = [
            ExistingResources { pools: vec![pool("training", 0)], ..ExistingResources::default() },
            ExistingResources {
                instances: vec![instance("i-1", true)],
                ..ExistingResources::default()
            },
            ExistingResources { nodes: vec![node(true)], ..ExistingResources::default() },
            ExistingResources {
                changes: changes(&["providers.rack: removed"]),
                ..ExistingResources::default()
            },
        ];
        let settings = [
            "server.health_policy: a policy of 9 bytes -> built-in",
            "server.notifier.type: custom -> noop",
            "server.notifier.webhook.headers.X-Key: not shown -> unset",
            "server.max_registered_nodes: 500 -> 200000",
            "server.enabled_health_checks: boot -> boot, nvml, xid",
            "instance_manager.orphans: report -> terminate",
            "instance_manager.retain_terminated: 1h -> 24h",
        ];
        let settings = settings.map(|line| ExistingResources {
            changes: changes(&[line]),
            ..ExistingResources::default()
        });
        for found in table.into_iter().chain(settings) {
            let error = found.check(false).unwrap_err();
            assert!(matches!(error, SimError::HasConfiguration { .. }), "{found:?}");
            assert!(found.check(true).unwrap(), "{found:?}");
        }
    }

    #[test]
    fn live_simulation_runs_on_an_unconfigured_cluster_without_force_flag() {
        let lines = [
            "instance_manager.orphans: unset -> terminate",
            "instance_manager.stale_check_interval: 1s -> 1m",
            "server.heartbeat_interval: 1s -> 30s",
            "server.heartbeat_timeout: unset -> 1m30s",
            "server.max_registered_nodes: unset -> 200000",
        ];
        let new = ExistingResources { changes: changes(&lines), ..ExistingResources::default() };
        assert!(!new.check(false).unwrap());
    }

    #[test]
    fn live_simulation_cleanup_refuses_to_remove_machines_of_another_scenario() {
        let scenario = parse(SCENARIO, "s.yaml").unwrap();
        let retiring = |name| PoolInfo { retiring: true, ..pool(name, 1) };
        let table = [
            (vec![], Ok("a")),
            (vec![pool("other", 0)], Ok("a")),
            (vec![pool("a", 2)], Ok("a")),
            (vec![pool("b", 2), pool("c", 1)], Ok("b")),
            (vec![retiring("a"), pool("b", 1)], Ok("b")),
            (vec![pool("a", 1), pool("other", 2)], Err("pool other (2 machines)")),
            (vec![retiring("other")], Err("pool other (1 machine)")),
            (vec![pool("a", 1), pool("c", 1)], Err("pools a (1 machine), c (1 machine)")),
        ];
        for (pools, expected) in table {
            let found = ExistingResources { pools, ..ExistingResources::default() };
            match (found.configuration(&scenario), expected) {
                (Ok(config), Ok(first)) => assert_eq!(config.fleet.pools[0].name, first),
                (Err(error), Err(named)) => {
                    let text = error.to_string();
                    for part in [named, "another scenario", "--live --force"] {
                        assert!(text.contains(part), "{part}: {text}");
                    }
                }
                (result, expected) => panic!("{expected:?}: {result:?}"),
            }
        }
    }
}
