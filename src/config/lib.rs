//! The configuration file: the YAML format of the single-process Go implementation, with
//! extensions.
//!
//! | module | contents |
//! |---|---|
//! | `key` | how a key is declared; its parser, default, diff, export and schema follow from that |
//! | `file`, `server` | the keys of the top level and of `server` |
//! | `access`, `alert`, `breaker`, `check`, `cost`, `group`, `health`, `instance`, `pool`, `provider`, `rollout`, `scheduler`, `topology` | the keys of each domain, and the rules between them |
//! | `syntax` | YAML with source locations, durations, addresses, and [`ConfigError`] |
//! | `load`, `directory`, `partial` | loading a [`Config`] from a file or from several; some pools of a file |
//! | `extra` | the settings that [`Config`] has no field for, and the files that it names |
//! | `diff`, `export`, `schema` | the changes that `apply` would make; a specification as a file; the JSON Schema |
//! | `dev` | the configuration of `navarch dev --nodes` |

mod access;
mod alert;
mod breaker;
mod check;
mod cost;
mod dev;
mod diff;
mod directory;
mod export;
mod extra;
mod file;
mod group;
mod health;
mod instance;
mod key;
mod load;
mod partial;
mod pool;
mod provider;
mod rollout;
mod scheduler;
mod schema;
mod server;
mod syntax;
mod topology;

#[cfg(test)]
mod diff_fields_test;
#[cfg(test)]
mod diff_test;
#[cfg(test)]
mod every_key_test;
#[cfg(test)]
mod export_test;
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

pub use dev::dev_file;
pub use diff::{diff, diff_with_removal_notes};
pub use group::backup::BackupConfig;
pub use group::replica::{CertificateFiles, InitialReplica, ReplicaConfig, Timings, TlsFiles};
pub use load::{Config, load, parse, parse_fleet};
pub use syntax::duration::{DurationError, format_millis, parse_duration};
pub use syntax::error::ConfigError;
pub use syntax::problem::{Problem, Problems};

#[doc(hidden)]
pub use self::{
    access::identity::is_protected_url,
    export::{configured, export},
    partial::{PartialFile, load_pools, with_pools},
    schema::json_schema,
};
#[doc(hidden)]
pub use access::secrets::{NAVARCH_TOKENS, SecretRules};
#[doc(hidden)]
pub use access::{
    AccessConfig, MetricsAccess,
    redaction::{HIDDEN, is_literal_secret, names_secret, redacted_url},
};
#[doc(hidden)]
pub use alert::template::AlertTemplate;
#[doc(hidden)]
pub use extra::ExtraConfig;
#[doc(hidden)]
pub use load::{
    load_text, load_whole, parse_fleet_with, read_block, read_config, read_policy, read_source,
    read_text,
};
#[doc(hidden)]
pub use navarch_fleet::{configured_price as price, market_of};
#[doc(hidden)]
pub use navarch_proto::InstanceTypeNames;
#[doc(hidden)]
pub use pool::cloud_needs::unenforceable_budget;
#[doc(hidden)]
pub use pool::setup_commands::{quoted, render};
#[doc(hidden)]
pub use provider::provider_type::{LAMBDA_URL, ProviderType};
#[doc(hidden)]
pub use rollout::drift::Amount;
#[doc(hidden)]
pub use rollout::windows::{LocalTime, MAX_WINDOWS, describe_times, describe_window, parse_window};
#[doc(hidden)]
pub use syntax::address::{Reach, reach};
#[doc(hidden)]
pub use syntax::document::{Node as DocumentNode, Value as DocumentValue, parse as parse_document};
#[doc(hidden)]
pub use syntax::nearest::nearest;
#[doc(hidden)]
pub use syntax::problem::Report;
#[doc(hidden)]
pub use syntax::section::Section;
#[doc(hidden)]
pub use syntax::values::Zero;
#[doc(hidden)]
pub use syntax::yaml::Yaml;
