use std::sync::Arc;

use super::*;

const AWS: &str = "type: aws, region: us-east-1";
const LAMBDA: &str = "type: lambda, region: us-east-1";
const HTTP: &str = "type: http, url: 'https://cloud.example'";
const DOCKER: &str = "type: docker, image: navarch";
const STATIC: &str =
    "type: static, ssh_known_hosts_path: /k, hosts: [{address: a, instance_type: t}]";
const PUBLIC: &str = "https://navarch.example";

fn delivery(servers: &[&str]) -> AgentDelivery {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("key");
    JoinKey::make(&path).unwrap();
    let servers: Vec<_> = servers.iter().map(ToString::to_string).collect();
    let group = GroupAddress { servers: Arc::new(move || servers.clone()), ca: "".into() };
    AgentDelivery { group: Some(group), join_key: JoinKey::load(&path).ok(), ..Default::default() }
}

/// Plans a launch. `pool` is the instance type, followed by other keys.
fn plan(delivery: &AgentDelivery, provider: &str, pool: &str) -> BootPlan {
    let text = format!(
        "providers: {{c: {{{provider}}}}}\n\
         pools: {{p: {{provider: c, max_nodes: 1, instance_type: {pool}}}}}"
    );
    let spec = navarch_config::parse(&text, "fleet.yaml").unwrap().fleet;
    let pool = &spec.pools[0];
    delivery.plan(pool, &pool.providers[0], &spec.providers[0], EXAMPLE_INSTANCE)
}

/// Returns the numbers of faults and of doubts.
fn counts(plan: &BootPlan) -> (usize, usize) {
    (plan.faults.len(), plan.doubts.len())
}

#[test]
fn locally_generated_key_for_agent_credentials_is_unusable_with_several_replicas() {
    for (key_is_local, replicas, faults) in [(true, 1, 0), (true, 3, 1), (false, 3, 0)] {
        let delivery = AgentDelivery { key_is_local, ..delivery(&[PUBLIC; 3][..replicas]) };
        assert_eq!(counts(&plan(&delivery, AWS, "t")), (faults, 0), "{replicas} replicas");
    }
}

#[test]
fn launch_at_a_real_cloud_is_held_if_the_machine_would_need_a_loopback_address() {
    let emulator = format!("{AWS}, url: 'http://127.0.0.1:5000'");
    for (provider, pool, server, expected) in [
        (AWS, "t", "127.0.0.1:1", (1, 0)),
        (AWS, "t, user_data_text: '${NAVARCH_SERVER}'", "127.0.0.1:1", (0, 1)),
        (AWS, "t, agent_package: 'http://localhost/a.deb'", PUBLIC, (1, 0)),
        (emulator.as_str(), "t", "127.0.0.1:1", (0, 0)),
        (AWS, "t", "10.0.0.1:1", (0, 0)),
        (LAMBDA, "t", "10.0.0.1:1", (0, 1)),
        (DOCKER, "t", "127.0.0.1:1", (0, 0)),
    ] {
        let plan = plan(&delivery(&[server]), provider, pool);
        assert_eq!(counts(&plan), expected, "{provider}; {pool}; {server}");
    }
}

#[test]
fn launch_is_held_for_its_architecture_only_if_the_machine_is_known_to_get_no_agent() {
    let (own, other) = match Architecture::of_replica().unwrap() {
        Architecture::X86 => ("h100-8x", "gb200-4x"),
        Architecture::Arm => ("gb200-4x", "h100-8x"),
    };
    let amd64 = "agent_package: 'https://files.example/navarch_1_amd64.deb?v=1'";
    let images = |region: &str| format!("{AWS}, images: {{{region}: ami-1}}");
    let (here, elsewhere) = (images("us-east-1"), images("eu-west-1"));
    for (provider, name, keys, expected) in [
        (AWS, own, "", (0, 0)),
        (AWS, other, "", (1, 0)),
        ("type: gcp, project: p, region: r", other, "", (1, 0)),
        (AWS, "p9.large", "", (0, 0)),
        (AWS, other, "user_data: none", (0, 0)),
        (AWS, other, "agent_package: 'https://files.example/navarch.deb'", (0, 0)),
        (AWS, other, "image: ami-1", (0, 1)),
        (AWS, other, "launch_template: mine", (0, 1)),
        (here.as_str(), other, "", (0, 1)),
        (elsewhere.as_str(), other, "", (1, 0)),
        (LAMBDA, "gh200-1x", amd64, (1, 0)),
        (LAMBDA, "h100-8x", amd64, (0, 0)),
        (DOCKER, other, "", (0, 0)),
    ] {
        let plan = plan(&delivery(&[PUBLIC]), provider, &format!("{name}, {keys}"));
        assert_eq!(counts(&plan), expected, "{provider}; {name}; {keys}");
    }
}

#[test]
fn size_limit_of_ec2_applies_to_the_user_data_with_its_credential() {
    let delivery = delivery(&[PUBLIC]);
    let with = |bytes| plan(&delivery, AWS, &format!("t, join_script_text: {}", "x".repeat(bytes)));
    let credential = delivery.join_key.as_ref().unwrap().proof(EXAMPLE_INSTANCE);
    let room = 1 + aws::USER_DATA_LIMIT - with(1).user_data.replace(PLACEHOLDER, &credential).len();
    // docs/agent.md promises 6 KB, and a private CA needs some of the rest.
    assert!(room > 7_500, "{room}");
    assert_eq!(counts(&with(room)), (0, 0));
    assert!(with(room + 2).faults[0].contains("shorten the join script by 2 bytes"));
}

#[test]
fn launch_is_held_if_its_scripts_could_not_be_sent_or_run() {
    let delivery =
        AgentDelivery { set_up_fault: Some(|_| Some("no key".to_owned())), ..delivery(&[PUBLIC]) };
    let quotes = format!("join_script_text: '{}'", "\"".repeat(20_000));
    for (provider, keys, expected) in [
        (LAMBDA, quotes.as_str(), "the limit is 65536"),
        (HTTP, "join_script_text: a", "set `user_data: agent`"),
        (DOCKER, "join_script_text: a", "runs only the agent"),
        (DOCKER, "user_data_text: a", "must be JSON"),
        (STATIC, "user_data_text: a", "has to begin with #!"),
        (HTTP, "setup_commands: [a], ssh_private_key_path: /k", "no key"),
    ] {
        let pool = format!("t, {keys}");
        let faults = plan(&delivery, provider, &pool).faults.join("; ");
        assert!(faults.contains(expected), "{provider}: {faults}");
        assert_eq!(counts(&plan(&delivery, "type: fake", &pool)), (0, 0));
    }
}
