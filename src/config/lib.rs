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
//! | `instance_types` | maps abstract instance types to each cloud's names |
//! | `cloud_needs` | warnings for pools that do not meet the requirements of their providers |
//! | `budget`, `spares`, `setup_commands` | cost budgets, spare nodes, and setup over SSH |
//! | `document`, `section`, `values` | YAML with source locations, and a reader that collects all errors in one pass |
//! | `problem`, `error` | validation errors and their locations; [`ConfigError`] |
//! | `duration`, `address`, `nearest` | Go-style durations, network addresses, suggestions for misspelled keys |
//! | `diff`, `leaves` | the changes that `apply` would make, one per line |
//! | `yaml` | editing and rewriting a file |
//! | `dev` | the configuration of `navarch dev --nodes` |
//! | `identity` | OpenID Connect providers |
//! | `directory`, `partial` | a configuration in several files; some pools of a file |
//! | `export` | writing a fleet specification as a file |
//! | `schema`, `keys.txt` | the type, default and meaning of every key, and their JSON Schema |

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
mod directory;
mod document;
mod drift;
mod duration;
mod error;
mod export;
mod fabric;
mod identity;
mod instance_types;
mod launch_options;
mod leaves;
mod load;
mod machine_checks;
mod metrics;
mod nearest;
mod notifications;
mod notifier;
mod partial;
mod pool_keys;
mod pools;
mod prices;
mod problem;
mod provider_type;
mod providers;
mod replica;
mod schedulers;
mod schema;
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
mod generated_files_test;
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
pub use self::{
    export::{configured, export},
    identity::is_protected_url,
    partial::{PartialFile, load_pools, with_pools},
    schema::json_schema,
};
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
pub use load::{
    ExtraConfig, load_text, load_whole, parse_fleet_with, read_block, read_config, read_policy,
    read_source, read_text,
};
#[doc(hidden)]
pub use navarch_fleet::{configured_price as price, market_of};
#[doc(hidden)]
pub use navarch_proto::InstanceTypeNames;
#[doc(hidden)]
pub use nearest::nearest;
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
