/// Returns the configuration of `navarch dev --nodes`: one provider of type `fake`, and one pool of
/// `nodes` machines that can grow by half. Intervals are short so that changes are visible quickly.
pub fn dev_file(nodes: u32) -> String {
    let most = nodes.saturating_add((nodes / 2).max(2));
    format!(
        "\
# What `navarch dev --nodes` runs with.
server:
  heartbeat_interval: 5s
  health_check_interval: 10s
  autoscale_interval: 5s

providers:
  fake:
    type: fake
    gpu_count: 8

pools:
  training:
    provider: fake
    instance_type: h100-8x
    region: local
    min_nodes: {nodes}
    max_nodes: {most}
    cooldown: 30s
    autoscaling:
      type: reactive
    labels:
      workload: training
"
    )
}
