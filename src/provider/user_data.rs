//! What a new machine runs at its first boot: what starts the agent, as a cloud-config or a script, or the pool's own text.

use std::{borrow::Cow, fmt::Write as _, sync::Arc};

use navarch_proto::fleet::{PoolSpec, ProviderSpec};
use serde_json::json;

use super::{catalogue::ProviderKind, container, kind::AnyKind, set_up::set_up, static_hosts};
use crate::join_key::PLACEHOLDER;

/// The agent's unit, as the package brings it; its comments stay at home, since clouds take few bytes.
const UNIT: &str = include_str!("../../deploy/systemd/navarch-agent.service");
const INSTALL: &str = include_str!("install_agent.sh");
pub(super) const INSTALL_PATH: &str = "/etc/navarch/install-agent";

/// Where machines find this group.
#[derive(Clone)]
pub struct GroupAddress {
    /// Of the replicas, as clients reach them.
    pub servers: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// The authority of their certificates, if it is not a public one.
    pub ca: Arc<str>,
}

/// How the machines of a pool get their agents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// By a cloud-config of ours.
    Agent,
    /// By the pool's own text.
    Own,
    /// Their image starts one, or somebody does over SSH.
    None,
}

impl Delivery {
    /// As the pool says; else clouds with APIs of their own get a cloud-config, and adapters what they always got.
    pub fn of(pool: &PoolSpec, provider: &ProviderSpec) -> Self {
        let is_cloud = match provider.r#type.parse() {
            Ok(AnyKind::Early(kind)) => {
                matches!(kind, ProviderKind::Lambda | ProviderKind::Gcp | ProviderKind::Aws)
            }
            Ok(AnyKind::Static | AnyKind::Docker | AnyKind::Kubernetes) => true,
            Err(_) => false,
        };
        match pool.agent_delivery.as_str() {
            _ if !pool.user_data.is_empty() => Self::Own,
            "agent" => Self::Agent,
            "" if is_cloud && set_up(pool).is_none() => Self::Agent,
            _ => Self::None,
        }
    }

    /// Whether the machines bring a proof that they were bought: then nothing else admits them.
    pub fn proves(self, pool: &PoolSpec) -> bool {
        match self {
            Self::Agent => true,
            Self::Own => pool.user_data.contains(PLACEHOLDER),
            Self::None => false,
        }
    }
}

/// What the machine of the order `instance_id` runs.
pub fn compose(
    pool: &PoolSpec,
    provider: &ProviderSpec,
    instance_id: &str,
    group: &GroupAddress,
) -> String {
    let servers = (group.servers)();
    // On EC2 a machine can read the id by which we know it; elsewhere that is its name, which we give it.
    let is_aws = provider.r#type == ProviderKind::Aws.name();
    let node_id = if is_aws { "auto" } else { instance_id };
    match Delivery::of(pool, provider) {
        Delivery::None => String::new(),
        Delivery::Own => {
            let values = [
                ("${NAVARCH_SERVER}", servers.join(",")),
                ("${NAVARCH_NODE_ID}", node_id.to_owned()),
                ("${NAVARCH_POOL}", pool.name.clone()),
                ("${NAVARCH_PROVIDER}", provider.name.clone()),
            ];
            let text = pool.user_data.clone();
            values.into_iter().fold(text, |text, (place, value)| text.replace(place, &value))
        }
        Delivery::Agent => {
            let notices = match provider.r#type.as_str() {
                "aws" => " --notices aws",
                "gcp" => " --notices gcp",
                _ => "",
            };
            let files = files(&servers, node_id, notices, (&pool.agent_package, &group.ca));
            match provider.r#type.parse() {
                Ok(AnyKind::Docker | AnyKind::Kubernetes) => {
                    container::agent(&servers, node_id, &group.ca)
                }
                Ok(AnyKind::Static) => static_hosts::agent_script(&files),
                _ => cloud_config(&files),
            }
        }
    }
}

/// A file of the machine: its path, its permissions, and what is in it.
pub(super) type File<'a> = (&'static str, &'static str, Cow<'a, str>);

/// Those that the agent needs. The last one starts it.
fn files<'a>(
    servers: &[String],
    node_id: &str,
    notices: &str,
    (package, ca): (&str, &'a str),
) -> Vec<File<'a>> {
    let ca_option = if ca.is_empty() { "" } else { " --ca-file /etc/navarch/ca.pem" };
    let mut environment = String::new();
    for (name, value) in [
        ("NAVARCH_SERVER", servers.join(",").as_str()),
        ("NAVARCH_NODE_ID", node_id),
        ("NAVARCH_AGENT_TOKEN", PLACEHOLDER),
        ("NAVARCH_AGENT_OPTIONS", format!("{notices}{ca_option}").trim()),
        ("NAVARCH_AGENT_PACKAGE", package),
    ] {
        let _ = writeln!(environment, "{name}=\"{value}\"");
    }
    let unit: Vec<_> =
        UNIT.lines().filter(|line| !line.starts_with('#') && !line.is_empty()).collect();
    let mut files = vec![
        ("/etc/navarch/agent.env", "0600", environment.into()),
        ("/etc/systemd/system/navarch-agent.service", "0644", (unit.join("\n") + "\n").into()),
    ];
    if !ca.is_empty() {
        files.push(("/etc/navarch/ca.pem", "0644", ca.into()));
    }
    files.push((INSTALL_PATH, "0755", INSTALL.into()));
    files
}

/// JSON is YAML, and needs no care with what people named.
fn cloud_config(files: &[File<'_>]) -> String {
    let file = |(path, mode, content): &File<'_>| json!({ "path": path, "permissions": mode, "content": content });
    let files: Vec<_> = files.iter().map(file).collect();
    let config = json!({ "write_files": files, "runcmd": [[INSTALL_PATH]] });
    format!("#cloud-config\n{config:#}\n")
}

#[cfg(test)]
#[path = "install_agent_test.rs"]
mod install_tests;

#[cfg(test)]
mod tests {
    use super::*;

    fn provider(kind: &str) -> ProviderSpec {
        ProviderSpec { name: "cloud".into(), r#type: kind.into(), ..ProviderSpec::default() }
    }

    fn group() -> GroupAddress {
        let servers = || vec!["https://a:50051".to_owned(), "https://b:50051".to_owned()];
        GroupAddress { servers: Arc::new(servers), ca: "PEM\n".into() }
    }

    /// Without it a rented machine would boot without an agent, or an adapter's machines get a second one.
    #[test]
    fn clouds_deliver_the_agent() {
        let plain = PoolSpec::default();
        let own = PoolSpec { user_data: "id=${NAVARCH_NODE_ID}".into(), ..PoolSpec::default() };
        let none = PoolSpec { agent_delivery: "none".into(), ..PoolSpec::default() };
        let wanted = PoolSpec { agent_delivery: "agent".into(), ..PoolSpec::default() };
        for (pool, kind, delivery) in [
            (&plain, "aws", Delivery::Agent),
            (&plain, "http", Delivery::None),
            (&wanted, "http", Delivery::Agent),
            (&none, "aws", Delivery::None),
            (&own, "lambda", Delivery::Own),
        ] {
            assert_eq!(Delivery::of(pool, &provider(kind)), delivery, "{kind}");
        }
        assert!(Delivery::Agent.proves(&plain) && !Delivery::Own.proves(&own));
        assert_eq!(compose(&own, &provider("lambda"), "i-1", &group()), "id=i-1");
        assert_eq!(compose(&own, &provider("aws"), "i-1", &group()), "id=auto");
        for (kind, begins) in [("static", "#!/bin/sh"), ("docker", "{"), ("kubernetes", "{")] {
            let text = compose(&plain, &provider(kind), "i-1", &group());
            assert!(text.starts_with(begins) && text.contains(PLACEHOLDER), "{kind}: {text}");
        }
    }

    /// Without it the agent would not find the group, or EC2 refuse the order for its length.
    #[test]
    fn the_cloud_config_is_whole_and_short() {
        let text = compose(&PoolSpec::default(), &provider("aws"), "i-1", &group());
        assert!(text.len() < 12_000, "{}", text.len());
        let config: serde_json::Value =
            serde_json::from_str(text.strip_prefix("#cloud-config\n").unwrap()).unwrap();
        let environment = config["write_files"][0]["content"].as_str().unwrap();
        for line in [
            r#"NAVARCH_SERVER="https://a:50051,https://b:50051""#,
            r#"NAVARCH_NODE_ID="auto""#,
            r#"NAVARCH_AGENT_TOKEN="${NAVARCH_JOIN}""#,
            r#"NAVARCH_AGENT_OPTIONS="--notices aws --ca-file /etc/navarch/ca.pem""#,
        ] {
            assert!(environment.lines().any(|one| one == line), "{line}:\n{environment}");
        }
    }
}
