use super::section::Section;

/// Whom a replica answers without a token: `server.require_token` and `server.metrics`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessConfig {
    /// Nobody, but for probes. Without it everybody is an admin where `NAVARCH_AUTH_TOKEN` is not set.
    pub require_token: bool,
    /// What it tells those who read `/metrics`.
    pub metrics: MetricsAccess,
}

/// Who may read what of `/metrics`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MetricsAccess {
    /// Anybody all of it.
    #[default]
    Open,
    /// Anybody what names no node.
    Anonymous,
    /// Those who may read the whole fleet.
    Token,
}

pub(super) fn read(server: Option<&Section<'_>>) -> AccessConfig {
    let Some(server) = server else { return AccessConfig::default() };
    AccessConfig {
        require_token: server.flag("require_token").unwrap_or_default(),
        metrics: match server.choice("metrics", &["open", "anonymous", "token"]).as_deref() {
            Some("anonymous") => MetricsAccess::Anonymous,
            Some("token") => MetricsAccess::Token,
            _ => MetricsAccess::Open,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{load::parse_whole, mistakes_test::refusal};

    /// Without it a replica that was to ask for tokens would admit everybody.
    #[test]
    fn both_keys_arrive() {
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
