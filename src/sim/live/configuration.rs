use std::collections::BTreeMap;

use navarch_config::Yaml;
use navarch_proto::api::NodeInfo;

use crate::scenario::configuration::Configuration;

/// The label on the pools and machines that live runs create.
pub(super) const SIMULATED: &str = "simulated";

/// Returns whether a node was created by a live run. All other nodes are treated as real.
pub(super) fn is_simulated(node: &NodeInfo) -> bool {
    let value = node.metadata.as_ref().and_then(|metadata| metadata.labels.get(SIMULATED));
    value.is_some_and(|value| value == "true")
}

/// A scenario's configuration, adapted for a live replica group.
#[derive(Clone, Debug)]
pub(super) struct Applied {
    pub(super) yaml: Yaml,
    /// The text of the configuration's health policy.
    pub(super) policy_yaml: String,
}

impl Applied {
    /// Points the configuration's providers at the fake clouds in `urls`, keyed by provider name.
    /// Removes replica, workload system and Prometheus settings, which are not simulated in fast
    /// mode either.
    pub(super) fn new(config: &Configuration, urls: &BTreeMap<String, String>) -> Self {
        let mut yaml = config.yaml.clone();
        yaml.remove("cluster");
        let server = yaml.map_mut("server");
        server.remove("tls");
        server.remove("notifier");
        server.remove("scheduler");
        yaml.serve_fake_providers(|name| urls.get(name).cloned());
        for (_, pool) in yaml.map_mut("pools").entries_mut() {
            pool.map_mut("labels").set(SIMULATED, Yaml::text("true"));
            if pool.get("metrics").is_some() {
                pool.map_mut("metrics").remove("prometheus");
            }
        }
        Self { yaml, policy_yaml: config.fleet.policy_yaml.clone() }
    }

    /// Returns the same configuration with `min_nodes: 0` and no autoscaling in every pool.
    pub(super) fn at_zero(&self) -> Self {
        let mut zero = self.clone();
        for (_, pool) in zero.yaml.map_mut("pools").entries_mut() {
            pool.set("min_nodes", 0.into());
            pool.remove("autoscaling");
        }
        zero
    }

    /// Returns an empty configuration.
    pub(super) fn nothing() -> Self {
        let yaml = Yaml::map([("server", Yaml::map([]))]);
        Self { yaml, policy_yaml: String::new() }
    }
}

#[cfg(test)]
mod tests {
    use navarch_config::parse_fleet;

    use super::*;
    use crate::parse;

    const SCENARIO: &str = "\
name: s
duration: 1m
config:
  server:
    heartbeat_interval: 7s
    notifier: {type: webhook, webhook: {drain_url: 'http://real.example/drain'}}
  cluster: {replica: r9}
  providers:
    cloud: {type: fake, gpu_count: 4}
  pools:
    training:
      provider: cloud
      instance_type: h100-8x
      min_nodes: 2
      max_nodes: 4
      autoscaling: {type: reactive, scale_up_at: 80, scale_down_at: 20}
assertions: [{lost_nodes: 0}]
";

    #[test]
    fn live_simulation_config_uses_fake_clouds_marks_pools_simulated_and_disables_notifier() {
        let scenario = parse(SCENARIO, "s.yaml").unwrap();
        let urls = BTreeMap::from([("cloud".to_owned(), "http://127.0.0.1:7".to_owned())]);
        let applied = Applied::new(&scenario.config, &urls);
        let fleet = parse_fleet(&applied.yaml.write(), "").unwrap();
        let settings = fleet.settings.unwrap();
        assert_eq!(settings.heartbeat_interval_ms, 7_000);
        assert_eq!(settings.notifier.unwrap().r#type, "noop");
        let provider = &fleet.providers[0];
        assert_eq!((&*provider.r#type, &*provider.url), ("http", "http://127.0.0.1:7"));
        assert_eq!(fleet.pools[0].labels[SIMULATED], "true");
        assert_eq!((fleet.pools[0].min_nodes, fleet.pools[0].autoscaling.is_some()), (2, true));
        let zero = parse_fleet(&applied.at_zero().yaml.write(), "").unwrap();
        assert_eq!((zero.pools[0].min_nodes, zero.pools[0].autoscaling.is_some()), (0, false));
        assert_eq!(zero.providers, fleet.providers);
        let nothing = parse_fleet(&Applied::nothing().yaml.write(), "").unwrap();
        assert!(nothing.pools.is_empty() && nothing.providers.is_empty());
    }
}
