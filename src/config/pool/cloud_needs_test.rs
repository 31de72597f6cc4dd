use crate::{parse, unenforceable_budget};

fn warnings(provider: &str, pool: &str) -> Vec<String> {
    let text = format!(
        "providers:\n  c: {{{provider}}}\npools:\n  p: {{provider: c, instance_type: t, min_nodes: 1, max_nodes: 2{pool}}}\n"
    );
    parse(&text, "navarch.yaml").unwrap().warnings
}

#[test]
fn config_warns_if_a_setting_required_by_the_cloud_provider_is_missing() {
    let table = [
        ("type: lambda, api_key_env: K, region: eu", ", ssh_keys: [a]", None),
        ("type: lambda, api_key_env: K, region: eu", "", Some("without an SSH key")),
        ("type: lambda, api_key_env: K", ", ssh_keys: [a]", Some("without a region")),
        ("type: lambda, api_key_env: K, region: eu", ", ssh_keys: [a, b]", Some("only `a`")),
        ("type: gcp, project: p", ", ssh_keys: [a, b]", Some("without a region")),
        ("type: gcp, project: p", ", region: us-east1", None),
        ("type: gcp, project: p, zone: us-east1-b", "", None),
        ("type: aws", ", region: us-east-1", None),
        ("type: aws", ", region: us-east-1, ssh_keys: [a, b]", Some("only `a`")),
    ];
    for (provider, pool, wanted) in table {
        let actual = warnings(provider, pool);
        assert_eq!(actual.len(), usize::from(wanted.is_some()), "{provider}{pool}: {actual:?}");
        assert!(wanted.is_none_or(|text| actual[0].contains(text)), "{actual:?}");
    }
}

/// Checks that a pool with one entry in `providers` gets only the expected warning. Warnings about
/// the GPU network (fabric) are ignored.
fn check(provider: &str, entry: &str, pool: &str, expected: Option<&str>) {
    let text = format!(
        "providers:\n  c: {{region: r, {provider}}}\npools:\n  p: {{providers: [{{name: c, {entry}}}], min_nodes: 1, max_nodes: 2, {pool}}}\n"
    );
    let mut actual = parse(&text, "navarch.yaml").unwrap().warnings;
    actual.retain(|one| !one.contains("(fabric)"));
    assert_eq!(actual.len(), usize::from(expected.is_some()), "{text}: {actual:?}");
    assert!(expected.is_none_or(|text| actual[0].contains(text)), "{actual:?}");
}

#[test]
fn config_warns_if_a_pool_has_a_cost_budget_but_its_instance_type_has_no_price() {
    let pool = "instance_type: h100-8x, budget: {dollars_a_month: 5}";
    let priced = "type: aws, prices: {p5.48xlarge: 55}";
    check("type: aws", "", pool, Some("no price for p5.48xlarge"));
    check("type: aws", "", "instance_type: h100-8x", None);
    check(priced, "", pool, None);
    check(priced, "instance_type: h200-8x", pool, Some("no price for p5en.48xlarge"));
    check("type: gcp, prices: {h100-8x: 88}", "", pool, Some("no price for a3-highgpu-8g"));
    check("type: fake", "", pool, None);
    check(priced, "market: spot", pool, Some("add `p5.48xlarge: {spot: PRICE}`"));
    check(priced, "market: spot", pool, Some("at the on-demand price, as an upper bound"));
    check("type: aws", "market: spot", pool, Some("do not count towards the cost budget"));
    let spot = "type: aws, prices: {p5.48xlarge: {spot: 20}}";
    check(spot, "market: spot", pool, None);
    check(spot, "market: spot, on_demand_base: 1", pool, Some("add p5.48xlarge to"));
    let host = "type: static, hosts: [{address: h, instance_type: h100-8x}]";
    check(host, "", pool, Some("no price for host h"));
}

#[test]
fn cost_budget_that_holds_is_unenforceable_if_any_machine_would_not_count() {
    let priced = "type: aws, prices: {p5.48xlarge: 55}";
    let spot = "type: aws, prices: {p5.48xlarge: {spot: 20}}";
    for (provider, entries, then, expected) in [
        ("type: aws", "{name: c}", "hold", 1),
        ("type: aws", "{name: c}", "tell", 0),
        ("type: fake", "{name: c}", "hold", 0),
        ("type: static, hosts: [{address: h, instance_type: h100-8x}]", "{name: c}", "hold", 1),
        (priced, "{name: c, market: spot}", "hold", 0),
        (priced, "{name: c}, {name: c, instance_type: h200-8x}", "hold", 1),
        (spot, "{name: c, market: spot}", "hold", 0),
        (spot, "{name: c, market: spot, on_demand_base: 1}", "hold", 1),
    ] {
        let text = format!(
            "providers: {{c: {{{provider}}}}}\npools: {{p: {{providers: [{entries}], max_nodes: 2, \
             instance_type: h100-8x, budget: {{dollars_a_month: 5, then: {then}}}}}}}"
        );
        let fleet = parse(&text, "navarch.yaml").unwrap().fleet;
        assert_eq!(unenforceable_budget(&fleet, &fleet.pools[0]).len(), expected, "{text}");
    }
}

#[test]
fn config_warns_if_an_instance_type_would_be_launched_without_its_gpu_network() {
    let (aws, gcp) = ("type: aws, subnets: {ra: s}", "type: gcp, region: r");
    for (provider, keys, expected) in [
        (aws, "h100-8x", Some("set `efa: true` or `launch_template`")),
        (aws, "h100-1x", None),
        (aws, "h100-8x, efa: true", None),
        (aws, "h100-8x, efa: false", None),
        (aws, "h100-8x, launch_template: lt-1", None),
        ("type: aws", "h100-8x, efa: true", Some("has no `subnets`")),
        (gcp, "h100-8x", Some("set `extra_nics` or `instance_template`")),
        (gcp, "h100-8x, extra_nics: []", None),
    ] {
        let text = format!(
            "providers: {{c: {{{provider}}}}}\n\
                 pools: {{p: {{provider: c, max_nodes: 2, instance_type: {keys}}}}}"
        );
        let actual = parse(&text, "navarch.yaml").unwrap().warnings;
        assert_eq!(actual.len(), usize::from(expected.is_some()), "{text}: {actual:?}");
        assert!(expected.is_none_or(|text| actual[0].contains(text)), "{actual:?}");
    }
}

#[test]
fn config_warns_if_the_purchase_option_cannot_supply_the_requested_instances() {
    let pool = "instance_type: b200-8x";
    check("type: aws", "market: reserved", pool, Some("launched on demand"));
    check("type: aws", "market: capacity-block", pool, Some("rejects"));
    check("type: aws", "market: reserved, reservation: cr-1", pool, None);
    check("type: aws", "", pool, None);
    check("type: gcp", "", pool, Some("does not offer a4-highgpu-8g on demand"));
    check("type: gcp", "market: spot, on_demand_base: 1", pool, Some("does not offer"));
    check("type: gcp", "market: spot", pool, None);
    check("type: gcp", "reservation: mine", pool, None);
}

#[test]
fn config_warns_about_labels_that_exceed_the_limits_of_the_cloud() {
    let labels = |count: usize, length: usize| {
        let all = (0..count).map(|number| format!("k{number}: {}", "v".repeat(length)));
        format!(
            "instance_type: t, ssh_keys: [a], labels: {{{}}}",
            all.collect::<Vec<_>>().join(", ")
        )
    };
    check("type: aws", "", &labels(44, 256), None);
    check("type: aws", "", &labels(45, 1), Some("allows 44 labels"));
    check("type: gcp", "", &labels(60, 1), Some("allows 59 labels"));
    check("type: lambda", "", &labels(1, 129), Some("shorten the value of `k0`"));
}

#[test]
fn config_warns_about_a_purchase_option_or_zone_that_the_cloud_provider_would_reject() {
    let (plain, subnets) = ("instance_type: t", "type: aws, subnets: {ra: s}");
    check("type: aws", "market: flex", plain, Some("has no market `flex`"));
    check("type: gcp", "market: capacity-block", plain, Some("has no market `capacity-block`"));
    check("type: aws", "market: spot, reservation: cr-1", plain, Some("spot machines cannot"));
    check(subnets, "", "instance_type: t, zones: [ra]", None);
    check(subnets, "", "instance_type: t, zones: [ra, rb]", Some("no subnet for zone rb"));
    check(subnets, "", "instance_type: t, zones: [ra, rb], launch_template: t", None);
    check("type: gcp", "", "instance_type: t, zones: [x-a]", Some("none of the pool's zones"));
    check("type: gcp", "", "instance_type: t, zones: [x-a, r-a]", None);
}
