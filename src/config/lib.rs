//! The configuration file: the YAML format of the single-process Go implementation, with
//! extensions.
//!
//! | file | contents |
//! |---|---|
//! | `load` | loading a [`Config`] from a path or a string |
//! | `access` | which requests a replica serves without a token |
//! | `notifications`, `alert_template` | alert destinations and their JSON payloads |
//! | `secrets` | which environment variables may be sent to which hosts |
//! | `replica` | replica-local settings: `cluster.*` and the addresses |
//! | `settings` | the rest of `server.*`, and `instance_manager.*` |
//! | `backup`, `breaker`, `notifier`, `schedulers`, `providers`, `pools`, `autoscaling`, `metrics`, `defaults` | the blocks with these names |
//! | `provider_type` | the keys, the secret and the pool requirements of each provider type |
//! | `cloud_options`, `static_hosts` | provider keys that only some types read |
//! | `instance_types` | the abstract instance types, and their names on each cloud |
//! | `cloud_needs` | warnings for pools that do not meet the requirements of their providers |
//! | `budget`, `spares`, `setup_commands` | cost budgets, spare nodes, and setup over SSH |
//! | `document`, `section`, `values` | YAML with source locations, and a reader that collects all errors in one pass |
//! | `problem`, `error` | validation errors and their locations; [`ConfigError`] |
//! | `duration`, `address`, `nearest` | Go-style durations, network addresses, suggestions for misspelled keys |
//! | `diff`, `leaves` | the changes that `apply` would make, one per line |
//! | `yaml` | editing and rewriting a file |
//! | `dev` | the default configuration of `navarch dev` |
//!
//! ## The `cluster` block
//!
//! These settings are local to a replica. Relative paths are resolved against the file's directory.
//!
//! | key | meaning and default |
//! |---|---|
//! | `cluster.replica` | the replica's name; required in a `cluster` block, and `r1` without one |
//! | `cluster.data_dir` | directory for the Raft log and snapshots; `navarch-data` in the working directory |
//! | `cluster.peer_address` | listen address for other replicas; `127.0.0.1:50052` |
//! | `cluster.advertise_peer_address` | address advertised to other replicas; the replica's entry in `initial_replicas`, or else `peer_address` |
//! | `cluster.advertise_address` | address advertised to clients; `server.external_address` |
//! | `cluster.initial_replicas[]` | `name` and peer `address` of each replica of a new group; must be the same on all replicas |
//! | `cluster.timings.{heartbeat,election_min,election_max}` | `80ms`, `200ms`, `400ms`; a failed leader is replaced after its lease (`election_max`) plus a random election delay |
//! | `cluster.snapshot_every` | log entries between snapshots; `200000`, staggered by up to 1.8 times so that replicas do not snapshot together. Lower values speed up restarts but cost more work |
//! | `cluster.tls.{ca,cert,key}` | PEM files for the peer port; required unless all peer addresses are on loopback |
//!
//! These `server` keys are also local to a replica:
//!
//! | key | meaning and default |
//! |---|---|
//! | `server.tls.{cert,key}` | PEM files for the public port; if set, the port accepts only TLS |
//! | `server.require_token` | whether every request except probes needs a token; `false` |
//! | `server.metrics` | access to `/metrics`: `open`; `anonymous`, which omits series that name nodes; or `token`, which requires read access to the whole fleet |
//! | `server.secrets` | the `https://HOST:PORT` destinations that each environment variable may be sent to; if unset, any variable except Navarch's tokens may be sent anywhere |
//!
//! ## The `server.backup` block
//!
//! This extension is local to a replica. The leader uses its own file, so every replica should have
//! the block. An embedding binary gets it through `server::Options::load`.
//!
//! | key | meaning and default |
//! |---|---|
//! | `every` | backup interval, at least `1s`; `1h` runs on the hour, UTC |
//! | `keep` | number of backups to retain; 48. The oldest backups are deleted, and other files are left alone |
//! | `directory` | backup directory; `cluster.data_dir` with the suffix `-backups`, which is created if missing |
//! | `command` | a program and its arguments, run with the path of each finished backup appended |
//!
//! ## The `server.notifier` block
//!
//! The notifier receives node cordons, uncordons and drains. `type` is one of:
//!
//! - `noop` (default): nothing is notified, and a drain completes immediately.
//! - `custom`: the notifier of the embedding binary (see `server::Plugins`).
//! - `slurm` or `kubernetes`: that scheduler, configured in the block of the same name (see
//!   `schedulers`).
//! - `webhook`: a workload system, configured with the following keys under `webhook`.
//!
//! | key | meaning and default |
//! |---|---|
//! | `cordon_url`, `uncordon_url` | receive cordons and uncordons, with retries for one minute; empty disables them |
//! | `drain_url` | receives drain requests. A 4xx status other than 408 and 429 rejects the drain, and other failures are retried until the drain's deadline; if empty, every drain is accepted |
//! | `drain_status_url` | polled to check whether the node is drained; if empty, a drain completes as soon as it is accepted |
//! | `health_url` (extension) | receives each change of a node's health at least once, in order per node; `event_index` identifies duplicates |
//! | `timeout` | timeout of one request; `30s` |
//! | `headers` | sent with each request; `${VARIABLE}` is expanded from the current leader's environment at request time |
//!
//! Notifications are POST requests with the body `{"event", "node_id", "reason", "timestamp"}`. For
//! `health_url`, the body also has `event_index`, `from`, `to` and `rule`. The drain status is a
//! GET request with `?node_id=` that returns `{"drained", "message"}`. Redirects are not followed.
//! Set `health_url` only after all replicas run a build that supports it, because an older build
//! stops at the log entry that records the delivery progress.
//!
//! ## The `server.breaker` block
//!
//! This extension is part of the fleet state. If too many nodes in a pool, a zone or the whole
//! fleet are silent, lost or newly unhealthy at the same time, the cause is probably external. The
//! breaker then opens, and no node in that scope is declared lost or replaced.
//!
//! | key | meaning and default |
//! |---|---|
//! | `window` | how long a loss or an unhealthy verdict counts, and how long a scope must stay below the close threshold; at least `heartbeat_timeout`; `10m`, or `heartbeat_timeout` if that is longer |
//! | `open_above_percent` | the breaker opens if more than this share of nodes, and more than two nodes, are affected; 55 |
//! | `close_below_percent` | the close threshold, as a share of nodes; 30 |
//! | `losses_a_minute_percent` | maximum share of a pool that is declared lost per minute, but at least one node; 10 |
//!
//! ## Other extensions
//!
//! These keys are part of the fleet state.
//!
//! | key | meaning and default |
//! |---|---|
//! | `server.shared_agent_token` | `accept` (default), or `refuse` to reject the shared agent token and require per-node secrets |
//! | `server.max_registered_nodes` | maximum number of nodes; 200,000 |
//! | `server.max_heartbeats_per_second` | fleet-wide heartbeat rate limit; 20,000. If `heartbeat_interval` would exceed it, heartbeat responses assign a longer interval. A node's timeout is the greater of `heartbeat_timeout` and three times its assigned interval |
//! | `server.max_registrations_per_second` | rate at which unknown nodes are directed to register; 1,000 |
//! | `instance_manager.launch_timeout` | how long a launch request may be pending before `explain` reports it, and before it may be abandoned if the provider has no idempotency keys; `5m` |
//! | `instance_manager.orphan_sweep_interval` | how often providers are searched for orphans, which are machines that have the cluster's tag but no record; `2m` |
//! | `instance_manager.orphan_min_age` | minimum age at which an orphan is handled; `5m` |
//! | `instance_manager.orphans` | `terminate` (default), or `report` to only report orphans |
//! | provider type `http` | takes `url`, `token_env` and `ca_file`, which type `fake` also accepts |
//! | provider type `custom` | a provider of the embedding binary, which may read any key of the other types |
//! | a provider's `max_calls_per_second` | rate limit and burst size; 50 |
//! | a provider's `max_concurrent_calls` | concurrency limit, separately for launches and terminations; 32 |
//! | `health.{replace_at_once_percent,replace_per_hour_percent}` | replacement limits in a pool or in `defaults`; 20 and 10 percent of the target, but at least one machine |
//! | a pool's `scale_up_cooldown`, `scale_down_cooldown` | delay before the next scale-up or scale-down after a load-driven change in either direction; `cooldown` |
//! | a schedule's `time_zone` | an IANA name; `UTC` |
//!
//! ## A pool's `metrics` block
//!
//! This extension is part of the fleet state. It selects the autoscaler's metrics sources. Without
//! it, pushed metrics are used first, and then heartbeats.
//!
//! | key | meaning and default |
//! |---|---|
//! | `metrics.order` | sources in order of precedence, where the first that has a value wins; `[pushed, prometheus, heartbeats]`. Names that start with `x-` are sources of the embedding binary |
//! | `metrics.prometheus.url` | base URL of a Prometheus server; `/api/v1/query` is appended |
//! | `metrics.prometheus.queries.{utilization,pending_jobs,queue_depth}` | one expression per metric, each returning one series or a scalar. Utilization is a percentage from 0 to 100, and queue depth counts pending and running jobs. Omitted metrics are not queried |
//! | `metrics.prometheus.timeout` | timeout of one query, at most `1m`; `5s` |
//! | `metrics.prometheus.token_env` | environment variable on each replica that contains the bearer token; by default no token is sent |
//!
//! Heartbeats provide only utilization. Their history, which the `predictive` strategy uses, has
//! one sample per `autoscale_interval` for the last 5 minutes. A `lookback_window` that needs more
//! samples is never filled.

mod access;
mod address;
mod alert_template;
mod autoscaling;
mod backup;
mod breaker;
mod budget;
mod cloud_needs;
mod cloud_options;
mod defaults;
mod dev;
mod diff;
mod document;
mod drift;
mod duration;
mod error;
mod fabric;
mod instance_types;
mod launch_options;
mod leaves;
mod load;
mod machine_checks;
mod metrics;
mod nearest;
mod notifications;
mod notifier;
mod pool_keys;
mod pools;
mod prices;
mod problem;
mod provider_type;
mod providers;
mod replica;
mod schedulers;
mod secrets;
mod section;
mod settings;
mod setup_commands;
mod spares;
mod static_hosts;
mod values;
mod windows;
mod yaml;

#[cfg(test)]
mod diff_fields_test;
#[cfg(test)]
mod diff_test;
#[cfg(test)]
mod every_key_test;
#[cfg(test)]
mod load_fuzz_test;
#[cfg(test)]
mod load_test;
#[cfg(test)]
mod mistakes_test;
#[cfg(test)]
mod pool_mistakes_test;

pub use backup::BackupConfig;
pub use dev::dev_file;
#[allow(deprecated, reason = "released name")]
pub use diff::diff_telling;
pub use diff::{diff, diff_with_removal_notes};
pub use duration::{DurationError, format_millis, parse_duration};
pub use error::ConfigError;
pub use load::{Config, load, parse, parse_fleet};
pub use problem::{Problem, Problems};
pub use replica::{CertificateFiles, InitialReplica, ReplicaConfig, Timings, TlsFiles};

#[doc(hidden)]
pub use access::MetricsAccess;
#[doc(hidden)]
pub use address::{Reach, reach};
#[doc(hidden)]
pub use alert_template::AlertTemplate;
#[doc(hidden)]
pub use document::{Node as DocumentNode, Value as DocumentValue, parse as parse_document};
#[doc(hidden)]
pub use drift::Amount;
#[doc(hidden)]
pub use instance_types::InstanceTypeNames;
#[doc(hidden)]
pub use load::{ExtraConfig, load_whole, parse_fleet_with, read_block, read_policy};
#[doc(hidden)]
pub use nearest::nearest;
#[doc(hidden)]
pub use prices::{market_of, price};
#[doc(hidden)]
pub use problem::Report;
#[doc(hidden)]
pub use provider_type::{LAMBDA_URL, ProviderType};
#[doc(hidden)]
pub use secrets::{NAVARCH_TOKENS, SecretRules};
#[doc(hidden)]
pub use section::Section;
#[doc(hidden)]
pub use setup_commands::{quoted, render};
#[doc(hidden)]
pub use values::Zero;
#[doc(hidden)]
pub use windows::{LocalHour, MAX_WINDOWS, describe_window, parse_window};
#[doc(hidden)]
pub use yaml::Yaml;
