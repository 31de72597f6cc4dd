//! Tokens, single sign-on, and where secrets may be sent.

pub(crate) mod identity;
pub(crate) mod secrets;

use crate::syntax::section::Section;

/// A replica's access settings: `server.require_token` and `server.metrics`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessConfig {
    /// Whether every request except probes needs a token. If this is off and `NAVARCH_AUTH_TOKEN`
    /// is unset, every caller is an admin.
    pub require_token: bool,
    /// Access mode of `/metrics`.
    pub metrics: MetricsAccess,
}

/// Access modes for the `/metrics` endpoint, from the most open to the strictest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum MetricsAccess {
    /// All metrics are public.
    #[default]
    Open,
    /// Metrics are public, except for series that name a node.
    Anonymous,
    /// Metrics require a token with read access to the whole fleet.
    Token,
}

pub(crate) fn read_metrics(server: &Section<'_>, key: &str, access: &mut MetricsAccess) {
    *access = match server.choice(key, &["open", "anonymous", "token"]).as_deref() {
        Some("anonymous") => MetricsAccess::Anonymous,
        Some("token") => MetricsAccess::Token,
        _ => MetricsAccess::Open,
    };
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{load::parse_whole, mistakes_test::refusal};

    #[test]
    fn config_keys_for_required_tokens_and_metrics_access_are_parsed() {
        let access = |text: &str| parse_whole(text, "f.yaml").unwrap().1.access;
        let both = AccessConfig { require_token: true, metrics: MetricsAccess::Token };
        assert_eq!(access("server: {require_token: true, metrics: token}"), both);
        assert_eq!(access("server: {metrics: open}"), AccessConfig::default());
        let anonymous = access("server: {metrics: anonymous}");
        assert_eq!(anonymous.metrics, MetricsAccess::Anonymous);
        let text = refusal("server: {metrics: closed}");
        assert!(text.contains("open") && text.contains("token"), "{text}");
    }
}
