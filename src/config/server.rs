//! The `server` block, which has settings of the fleet and of one replica.

use navarch_fleet::RepairAction;
use navarch_proto::fleet::{FleetSpec, Settings};
use navarch_util::excerpt;

use crate::{
    access::{
        self, AccessConfig,
        secrets::{self, SecretRules},
    },
    alert::NOTIFICATIONS,
    breaker::{self, BREAKER},
    group::{
        backup::{BACKUP, Backup},
        replica::{ApiPort, SERVER_TLS, endpoint, listen_address},
    },
    key::{
        block::keys,
        declaration::Key,
        leaves::Leaves,
        types::{
            MINUTE_MS, SECOND_MS, duration, duration_or_zero, file_text, flag, require, switch,
            text, texts, whole,
        },
    },
    scheduler::{self, notifier::NOTIFIER},
    syntax::{duration::format_millis, section::Section, yaml::Yaml},
};

/// Maximum size of a health policy file, in bytes. It matches the policy compiler's limit.
pub(crate) const MAX_POLICY: u64 = 64 * 1024;

/// Upper bound for the node count and rate limits in `server`.
const MAX_NODES: u32 = 10_000_000;
/// Minimum `interruption_lead`, which is how long before an announced interruption a node is
/// cordoned. The drain starts this long before the interruption, and the cordon must not come
/// later.
const MIN_INTERRUPTION_LEAD_MS: u64 = 65 * MINUTE_MS;
/// The repairs that are allowed on a standalone node, which no provider manages.
const STANDALONE_REPAIRS: [RepairAction; 2] = [RepairAction::ResetGpu, RepairAction::Reboot];

/// The values of the `server` block.
#[derive(Default)]
pub(crate) struct Server {
    pub(crate) settings: Settings,
    pub(crate) policy_path: String,
    pub(crate) policy_yaml: String,
    pub(crate) port: ApiPort,
    pub(crate) backup: Option<Backup>,
    pub(crate) restart_command: Vec<String>,
    pub(crate) access: AccessConfig,
    pub(crate) secrets: SecretRules,
}

keys! {
    /// Keys that are marked "Local" configure one replica. `navarch apply` changes the others.
    pub(crate) static SERVER: Server = "server".check(check) {
        /// Local. The listen address for clients and agents.
        address: listen_address().default(":50051".into()).key().local() => port.address;
        /// Local. The address that agents connect to. Default: `address`.
        external_address: endpoint().key().local() => port.external_address;
        /// Local. If set, the port accepts only TLS.
        tls: SERVER_TLS.optional().local() => port.tls;
        /// The interval of agents' heartbeats. It is lengthened to stay within
        /// `max_heartbeats_per_second`.
        heartbeat_interval: duration().default(30 * SECOND_MS) => settings.heartbeat_interval_ms;
        /// A node that is silent for longer, and for three of its assigned intervals, may be
        /// declared lost. Default: three intervals.
        heartbeat_timeout: duration().diffs_zero() => settings.heartbeat_timeout_ms;
        /// The interval of agents' health checks. An agent applies a change with its next report;
        /// a Go daemon, when it restarts.
        health_check_interval: duration().default(MINUTE_MS) => settings.health_check_interval_ms;
        /// The interval of the autoscaler.
        autoscale_interval: duration().default(30 * SECOND_MS) => settings.autoscale_interval_ms;
        /// The checks that agents run. An agent applies a change when it restarts.
        enabled_health_checks: texts().parsed(health_checks).keeps_zero()
            .default(["boot", "nvml", "xid"].map(String::from).into())
            => settings.enabled_health_checks;
        /// The path of a health policy. Default: the built-in policy.
        health_policy: text() => policy_path;
        /// The policy itself, instead of `health_policy`.
        health_policy_text: file_text(MAX_POLICY, &["health_policy"]).summarized() => policy_yaml;
        /// The older name of `scheduler`.
        notifier: NOTIFIER.optional().read_only() => settings.notifier;
        /// Alerts for operators. Default: none.
        notifications: NOTIFICATIONS.optional() => settings.notifications;
        /// The largest number of nodes.
        max_registered_nodes: whole(1..=MAX_NODES).default(200_000)
            => settings.max_registered_nodes;
        /// The limit for the whole fleet.
        max_heartbeats_per_second: whole(1..=MAX_NODES).default(20_000)
            => settings.max_heartbeats_per_second;
        /// The rate at which unknown nodes are directed to register.
        max_registrations_per_second: whole(1..=MAX_NODES).default(1_000)
            => settings.max_registrations_per_second;
        /// How long before a cloud's announced interruption the node is cordoned; at least `65m`.
        /// Default: `24h`.
        interruption_lead: duration_or_zero().valid(check_lead) => settings.interruption_lead_ms;
        /// How long a machine may be faulty or unreachable in maintenance before it gets an alert
        /// and a substitute. The machine is kept. Default: `72h`.
        maintenance_limit: duration() => settings.maintenance_limit_ms;
        /// How long after a fault its first repair waits for the agent to collect evidence.
        /// Default: `2m`.
        evidence_timeout: duration() => settings.evidence_timeout_ms;
        /// Automatic repairs of nodes that have no configured pool. The agents must allow them.
        /// Default: none.
        standalone_repair: texts().kind("list of reset-gpu,reboot").parsed(standalone_repairs)
            => settings.standalone_repairs;
        /// The limits for mass failures.
        breaker: BREAKER.nested() => settings;
        /// Local. Scheduled backups.
        backup: BACKUP.optional().local() => backup;
        /// Local. A program and its arguments that power-cycle a machine of a pool with
        /// `external.restart: command`. The node's ID is appended.
        restart_command: texts().valid(check_restart_command).key().local() => restart_command;
        /// Local, or `NAVARCH_REQUIRE_TOKEN`. With `true`, requests need a token even without
        /// `NAVARCH_AUTH_TOKEN`. With `false` and without that variable, every caller is an admin.
        /// Default: without that variable, only this machine may call.
        require_token: flag().optional().local() => access.require_token;
        /// Local, or `NAVARCH_ALLOW_PLAINTEXT_CLIENTS`. Whether other machines may send tokens to
        /// a port without `tls`. Default: `false`.
        allow_plaintext_clients: flag().key().local() => access.allow_plaintext_clients;
        /// Local, or `NAVARCH_ALLOW_PLAINTEXT_OUTBOUND`. Whether Slurm's token and other secrets
        /// may be sent to `http://` URLs outside loopback. Default: `false`.
        allow_plaintext_outbound: flag().key().local() => access.allow_plaintext_outbound;
        /// Local, or `NAVARCH_ALLOW_STATELESS_NODES`. Whether a join credential or the shared
        /// agent token may replace the secret of a silent node. Default: `false`.
        allow_stateless_nodes: flag().key().local() => access.allow_stateless_nodes;
        /// With `refuse`, `NAVARCH_AGENT_TOKEN` is rejected, so each node needs its own credential.
        /// Default: `accept`.
        shared_agent_token: switch("accept", "refuse") => settings.shared_agent_token_refused;
        /// Local, or `NAVARCH_METRICS`. Who may read `/metrics`: with `token`, those who may read
        /// the whole fleet; with `open`, everyone; with `anonymous`, everyone, without the series
        /// that name nodes. Default: `token`.
        metrics: access::metrics_access().optional().local() => access.metrics;
        /// Local. The URLs that each environment variable may be sent to. Default: any URL, except
        /// for Navarch's tokens.
        secrets: Key::new("map of list of text").read(secrets::read).local() => secrets;
        /// The scheduler or workload system.
        scheduler: NOTIFIER.optional().read(scheduler::read_of_server) => settings.notifier;
    }
}

fn check(server: &Section<'_>, Server { settings, .. }: &mut Server) {
    if settings.heartbeat_timeout_ms == 0 {
        settings.heartbeat_timeout_ms = 3 * settings.heartbeat_interval_ms;
    } else if settings.heartbeat_timeout_ms <= settings.heartbeat_interval_ms {
        let message = "must be longer than `heartbeat_interval`; three times as long is usual";
        server.problem("heartbeat_timeout", message);
    }
    breaker::check(server, settings);
    settings.notifier.get_or_insert_with(|| NOTIFIER.defaults());
}

fn stored(spec: &FleetSpec) -> Option<Server> {
    let (settings, policy_yaml) = (spec.settings.clone()?, spec.policy_yaml.clone());
    Some(Server { settings, policy_yaml, ..Server::default() })
}

pub(crate) fn write(spec: &FleetSpec) -> Option<Yaml> {
    Some(SERVER.write(&stored(spec)?))
}

pub(crate) fn diff(spec: &FleetSpec, path: &str, leaves: &mut Leaves) {
    if let Some(server) = stored(spec) {
        SERVER.diff(&server, path, leaves);
    }
    let policy = match spec.policy_yaml.len() {
        0 => "built-in".to_owned(),
        bytes => format!("a policy of {bytes} bytes"),
    };
    leaves.put_shown_as(&format!("{path}.health_policy"), &spec.policy_yaml, &policy);
}

fn check_lead(lead_ms: &u64) -> Result<(), String> {
    let (lead, min) = (format_millis(*lead_ms), format_millis(MIN_INTERRUPTION_LEAD_MS));
    let message = format!(
        "`{lead}` is too short, because the drain starts {min} before an interruption; use at \
         least `{min}`, or omit the key to use the default"
    );
    require(*lead_ms >= MIN_INTERRUPTION_LEAD_MS, message)
}

fn check_restart_command(command: &[String]) -> Result<(), String> {
    let message = "needs the absolute path of a program, such as `[/usr/local/bin/power-cycle]`";
    require(command.first().is_some_and(|program| program.starts_with('/')), message)
}

fn standalone_repairs(server: &Section<'_>, key: &str) -> Option<Vec<String>> {
    let repairs = server.texts(key)?;
    let valid = STANDALONE_REPAIRS.map(RepairAction::name).join("` and `");
    for (position, repair) in repairs.iter().enumerate() {
        let message = match RepairAction::named(repair) {
            None => format!("unknown repair `{}`; valid repairs are `{valid}`", excerpt(repair)),
            Some(action) if !STANDALONE_REPAIRS.contains(&action) => format!(
                "`{repair}` needs a provider, and no provider manages a standalone node; valid \
                 repairs are `{valid}`"
            ),
            Some(_) if repairs[..position].contains(repair) => {
                format!("`{repair}` is named twice; keep one")
            }
            Some(_) => continue,
        };
        server.problem(key, message);
    }
    Some(repairs)
}

fn health_checks(server: &Section<'_>, key: &str) -> Option<Vec<String>> {
    let checks = server.texts(key)?;
    for (position, check) in checks.iter().enumerate() {
        if check.is_empty() {
            server.problem(key, "a check name must not be empty; use a name such as `nvml`");
        }
        if checks[..position].contains(check) {
            server.problem(key, format!("`{check}` is named twice"));
        }
    }
    Some(checks)
}
