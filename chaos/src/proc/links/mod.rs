//! Network fault injection: a proxy in front of every port, with rules for each direction of each
//! link.
//!
//! | item | purpose |
//! |---|---|
//! | [`Links`] (`hub`) | all proxies and the active rules |
//! | [`LinkEndpoint`] (`endpoint`) | the endpoints of a link |
//! | `owners` | finds the process that owns a connection |
//! | [`Rule`], [`RuleHits`] (`rule`) | fault rules and their hit counters |
//! | `connection`, `pump` | forwards one connection, and one direction of it |
//!
//! Each replica advertises the address of its proxy. The proxy uses `/proc` to find which process
//! opened a connection, and applies the rules for that pair in each direction. This requires no
//! privileges, no network namespaces and no support from the binary under test.

mod connection;
mod endpoint;
mod hub;
mod owners;
mod pump;
mod rule;

pub use endpoint::LinkEndpoint;
pub use hub::Links;
pub use rule::{Effect, Rule, RuleHits, RuleId, between, both_ways};
