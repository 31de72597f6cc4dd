//! Builds the user data for a new machine: a cloud-config or script that starts the agent and then
//! runs the pool's join script, or the pool's custom text.

use std::{borrow::Cow, fmt::Write as _, sync::Arc};

use navarch_agent_protocol::machine_checks::JOIN_SCRIPT;
use navarch_config::{ProviderType, quoted};
use navarch_proto::fleet::{PoolSpec, ProviderSpec};
use serde_json::json;

use super::{container, set_up::set_up, static_hosts};
use crate::join_key::PLACEHOLDER;

/// The path, permissions and content of the packaged files that a new machine gets: the agent's
/// systemd unit, and the helper that runs repairs for the agent.
const SHIPPED: [(&str, &str, &str); 4] = [
    (
        "/etc/systemd/system/navarch-agent.service",
        "0644",
        include_str!("../../deploy/systemd/navarch-agent.service"),
    ),
    (
        "/etc/systemd/system/navarch-repair.socket",
        "0644",
        include_str!("../../deploy/systemd/navarch-repair.socket"),
    ),
    (
        "/etc/systemd/system/navarch-repair@.service",
        "0644",
        include_str!("../../deploy/systemd/navarch-repair@.service"),
    ),
    (
        "/usr/lib/navarch/navarch-repair",
        "0755",
        include_str!("../../deploy/systemd/navarch-repair"),
    ),
];
/// The actions that the agent may request from the repair helper.
const HELPER_ACTIONS: [&str; 3] = ["reset-gpu", "reboot", "upgrade-agent"];
const INSTALL: &str = include_str!("install_agent.sh");
pub(super) const INSTALL_PATH: &str = "/etc/navarch/install-agent";
const JOIN: &str = include_str!("join.sh");
/// How long a join script may run before it holds its node, unless the pool sets `join_timeout`.
const JOIN_MINUTES: u64 = 20;
const JOIN_PATH: &str = "/etc/navarch/join";

/// The information that a new machine needs to connect to the group.
#[derive(Clone)]
pub struct GroupAddress {
    /// Returns the replicas' client addresses.
    pub servers: Arc<dyn Fn() -> Vec<String> + Send + Sync>,
    /// The CA certificate that signed the replicas' certificates. Empty for a public CA.
    pub ca: Arc<str>,
}

/// How the agent is installed on a pool's machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// Navarch generates user data that installs the agent.
    Agent,
    /// The pool's custom `user_data` starts the agent.
    Custom,
    /// No user data is sent. The agent is started by the machine image or over SSH.
    None,
}

impl Delivery {
    /// Returns the pool's configured delivery method. By default, native providers get generated
    /// user data unless the pool has SSH setup commands, and all other providers get none.
    pub fn of(pool: &PoolSpec, provider: &ProviderSpec) -> Self {
        let installs_agent = ProviderType::of(provider).is_some_and(ProviderType::installs_agent);
        match pool.agent_delivery.as_str() {
            _ if !pool.user_data.is_empty() => Self::Custom,
            "agent" => Self::Agent,
            "" if installs_agent && set_up(pool).is_none() => Self::Agent,
            _ => Self::None,
        }
    }

    /// Returns whether the pool's machines receive a join credential. If so, they can register only
    /// with that credential.
    pub fn has_join_credential(self, pool: &PoolSpec) -> bool {
        match self {
            Self::Agent => true,
            Self::Custom => pool.user_data.contains(PLACEHOLDER),
            Self::None => false,
        }
    }
}

/// Returns the user data for the machine with the given `instance_id`.
pub fn compose(
    pool: &PoolSpec,
    provider: &ProviderSpec,
    instance_id: &str,
    group: &GroupAddress,
) -> String {
    let servers = (group.servers)();
    let kind = ProviderType::of(provider);
    // On EC2, the agent reads its node ID from the metadata service. Elsewhere, the node ID is the
    // machine's name, which is the instance ID.
    let node_id = if kind == Some(ProviderType::Aws) { "auto" } else { instance_id };
    let variables = [
        ("NAVARCH_SERVER", servers.join(",")),
        ("NAVARCH_NODE_ID", node_id.to_owned()),
        ("NAVARCH_POOL", pool.name.clone()),
        ("NAVARCH_PROVIDER", provider.name.clone()),
    ];
    match (Delivery::of(pool, provider), kind) {
        (Delivery::None, _) => String::new(),
        (Delivery::Custom, _) => {
            variables.iter().fold(pool.user_data.clone(), |text, (name, value)| {
                text.replace(&format!("${{{name}}}"), value)
            })
        }
        (Delivery::Agent, Some(ProviderType::Docker | ProviderType::Kubernetes)) => {
            container::agent(&servers, node_id, &group.ca)
        }
        (Delivery::Agent, _) => {
            let mut options = String::from(match kind {
                Some(ProviderType::Aws) => " --notices aws",
                Some(ProviderType::Gcp) => " --notices gcp",
                _ => "",
            });
            let (mut command, mut join) = (vec![INSTALL_PATH], Vec::new());
            if !pool.join_script.is_empty() {
                let _ = write!(options, " --check {JOIN_SCRIPT}={JOIN_PATH}");
                command.push("join");
                join = join_files(pool, &variables);
            }
            let mut files = files(&servers, node_id, &options, &pool.agent_package, &group.ca);
            files.extend(join);
            match kind {
                Some(ProviderType::Static) => static_hosts::agent_script(&files, &command),
                _ => cloud_config(&files, &command),
            }
        }
    }
}

/// A file to create on the machine: path, permissions and content.
pub(super) type File<'a> = (&'static str, &'static str, Cow<'a, str>);

/// Returns the files that the agent needs. The last one is the script that installs and starts it.
fn files<'a>(
    servers: &[String],
    node_id: &str,
    options: &str,
    package: &str,
    ca: &'a str,
) -> Vec<File<'a>> {
    let ca_option = if ca.is_empty() { "" } else { " --ca-file /etc/navarch/ca.pem" };
    let helper =
        HELPER_ACTIONS.map(|name| format!(" --diagnostic {name}=/run/navarch-repair.socket"));
    let helper = helper.concat();
    let mut environment = String::new();
    for (name, value) in [
        ("NAVARCH_SERVER", servers.join(",").as_str()),
        ("NAVARCH_NODE_ID", node_id),
        ("NAVARCH_AGENT_TOKEN", PLACEHOLDER),
        ("NAVARCH_AGENT_OPTIONS", format!("{options}{ca_option}{helper}").trim()),
        ("NAVARCH_AGENT_PACKAGE", package),
    ] {
        let _ = writeln!(environment, "{name}=\"{value}\"");
    }
    let mut files = vec![("/etc/navarch/agent.env", "0600", environment.into())];
    files.extend(SHIPPED.map(|(path, mode, text)| (path, mode, without_comments(text).into())));
    if !ca.is_empty() {
        files.push(("/etc/navarch/ca.pem", "0644", ca.into()));
    }
    files.push((INSTALL_PATH, "0755", without_comments(INSTALL).into()));
    files
}

/// Returns a join script, its environment, and the program that runs it. Only root may read the
/// script, because it may contain secrets.
fn join_files<'a>(pool: &'a PoolSpec, variables: &[(&str, String)]) -> Vec<File<'a>> {
    let timeout_ms = pool.workload.as_ref().map(|one| one.join_timeout_ms).filter(|ms| *ms > 0);
    let minutes = timeout_ms.map_or(JOIN_MINUTES, |ms| ms.div_ceil(60_000));
    let mut environment = String::new();
    for (name, value) in variables {
        let _ = writeln!(environment, "{name}={}", quoted(value));
    }
    vec![
        ("/etc/navarch/join-script", "0700", pool.join_script.as_str().into()),
        ("/etc/navarch/join.env", "0600", environment.into()),
        (
            JOIN_PATH,
            "0755",
            without_comments(JOIN).replace("@MINUTES@", &minutes.to_string()).into(),
        ),
    ]
}

/// Removes comment lines and empty lines, because clouds limit the size of user data.
fn without_comments(text: &str) -> String {
    let is_used = |line: &&str| {
        line.starts_with("#!") || !(line.trim_start().starts_with('#') || line.trim().is_empty())
    };
    text.split_inclusive('\n').filter(is_used).collect()
}

/// Renders the files as a cloud-config. It is written as JSON, which is valid YAML and escapes
/// user-provided names safely.
fn cloud_config(files: &[File<'_>], command: &[&str]) -> String {
    let file = |(path, mode, content): &File<'_>| json!({ "path": path, "permissions": mode, "content": content });
    let files: Vec<_> = files.iter().map(file).collect();
    let config = json!({ "write_files": files, "runcmd": [command] });
    let mut text = String::new();
    for one in format!("#cloud-config\n{config:#}\n").chars() {
        // JSON allows these characters unescaped. cloud-init's parser reads them as line breaks, or
        // rejects the whole file. Source: `reader.py` of PyYAML.
        if matches!(one, '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{fffe}' | '\u{ffff}') {
            let _ = write!(text, "\\u{:04x}", u32::from(one));
        } else {
            text.push(one);
        }
    }
    text
}

#[cfg(test)]
#[path = "install_agent_test.rs"]
mod install_tests;

#[cfg(test)]
#[path = "systemd_units_test.rs"]
mod unit_tests;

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

    #[test]
    fn agent_installation_method_depends_on_pool_settings_and_provider_type() {
        let plain = PoolSpec::default();
        let own = PoolSpec { user_data: "id=${NAVARCH_NODE_ID}".into(), ..PoolSpec::default() };
        let none = PoolSpec { agent_delivery: "none".into(), ..PoolSpec::default() };
        let wanted = PoolSpec { agent_delivery: "agent".into(), ..PoolSpec::default() };
        for (pool, kind, delivery) in [
            (&plain, "aws", Delivery::Agent),
            (&plain, "http", Delivery::None),
            (&wanted, "http", Delivery::Agent),
            (&none, "aws", Delivery::None),
            (&own, "lambda", Delivery::Custom),
        ] {
            assert_eq!(Delivery::of(pool, &provider(kind)), delivery, "{kind}");
        }
        assert!(
            Delivery::Agent.has_join_credential(&plain)
                && !Delivery::Custom.has_join_credential(&own)
        );
        assert_eq!(compose(&own, &provider("lambda"), "i-1", &group()), "id=i-1");
        assert_eq!(compose(&own, &provider("aws"), "i-1", &group()), "id=auto");
        for (kind, begins) in [("static", "#!/bin/sh"), ("docker", "{"), ("kubernetes", "{")] {
            let text = compose(&plain, &provider(kind), "i-1", &group());
            assert!(text.starts_with(begins) && text.contains(PLACEHOLDER), "{kind}: {text}");
        }
    }

    #[test]
    fn join_check_fails_while_the_script_is_overdue() {
        // The script runs the check before and after it has made itself look old.
        let join_script =
            "#!/bin/sh\n./join && touch -c -d '22 minutes ago' navarch-join; ./join; :";
        let pool = PoolSpec { join_script: join_script.into(), ..PoolSpec::default() };
        let folder = tempfile::tempdir().unwrap();
        let local = |text: &str| {
            text.replace("/etc/navarch/", "./").replace("/var/log/", "./").replace("/run/", "./")
        };
        let shell = |line: &str, arguments: &[String]| {
            let mut command = std::process::Command::new("sh");
            command.args(["-c", line, "sh"]).args(arguments).current_dir(folder.path());
            String::from_utf8(command.output().unwrap().stdout).unwrap()
        };
        for (path, _, text) in join_files(&pool, &[]) {
            shell(r#"printf %s "$2" >"$1"; chmod +x "$1""#, &[local(path), local(&text)]);
        }
        let output = shell("./join run; cat navarch-join.log; ./join", &[]);
        let is_late = output.lines().map(|line| line.contains("not finished in 20 minutes"));
        assert_eq!(is_late.collect::<Vec<_>>(), [false, true, false], "{output}");
    }

    #[test]
    fn cloud_config_escapes_the_characters_of_a_join_script_that_yaml_does_not_preserve() {
        let pool = PoolSpec { join_script: "# é\u{80}\u{2028}".into(), ..PoolSpec::default() };
        let text = compose(&pool, &provider("aws"), "i-1", &group());
        assert!(text.contains("# é\\u0080\\u2028"), "{text}");
    }

    #[test]
    fn cloud_config_has_agent_settings_and_fits_the_ec2_size_limit() {
        let text = compose(&PoolSpec::default(), &provider("aws"), "i-1", &group());
        assert!(text.len() < 12_000, "{}", text.len());
        let config: serde_json::Value =
            serde_json::from_str(text.strip_prefix("#cloud-config\n").unwrap()).unwrap();
        let environment = config["write_files"][0]["content"].as_str().unwrap();
        for line in [
            r#"NAVARCH_SERVER="https://a:50051,https://b:50051""#,
            r#"NAVARCH_NODE_ID="auto""#,
            r#"NAVARCH_AGENT_TOKEN="${NAVARCH_JOIN}""#,
            r#"NAVARCH_AGENT_OPTIONS="--notices aws --ca-file /etc/navarch/ca.pem --diagnostic reset-gpu=/run/navarch-repair.socket --diagnostic reboot=/run/navarch-repair.socket --diagnostic upgrade-agent=/run/navarch-repair.socket""#,
        ] {
            assert!(environment.lines().any(|one| one == line), "{line}:\n{environment}");
        }
    }
}
