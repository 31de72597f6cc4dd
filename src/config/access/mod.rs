//! Tokens, single sign-on, and where secrets may be sent.

pub(crate) mod identity;
pub(crate) mod redaction;
pub(crate) mod secrets;

use crate::{key::field::Field, syntax::section::Section};

/// A replica's access settings. Each is a key of `server`, which an environment variable overrides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AccessConfig {
    /// Whether requests need a token even without `NAVARCH_AUTH_TOKEN`. If that variable is unset,
    /// `None` admits only this machine, and `Some(false)` makes every caller an admin.
    pub require_token: Option<bool>,
    /// Who may read `/metrics`. By default, it admits the same callers as the API.
    pub metrics: Option<MetricsAccess>,
    /// Whether other machines may send their tokens without TLS.
    pub allow_plaintext_clients: bool,
    /// Whether secrets may be sent to `http://` URLs outside loopback.
    pub allow_plaintext_outbound: bool,
    /// Whether an agent that lacks the secret of a silent node may replace it.
    pub allow_stateless_nodes: bool,
}

/// Access modes for the `/metrics` endpoint, from the most open to the strictest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum MetricsAccess {
    /// All metrics are public.
    Open,
    /// Metrics are public, except for series that name a node.
    Anonymous,
    /// Metrics are for callers with read access to the whole fleet.
    #[default]
    Token,
}

const METRICS_MODES: [(&str, MetricsAccess); 3] = [
    ("open", MetricsAccess::Open),
    ("anonymous", MetricsAccess::Anonymous),
    ("token", MetricsAccess::Token),
];
const BOOLEANS: [(&str, bool); 2] = [("true", true), ("false", false)];

impl AccessConfig {
    /// Combines two sets of settings. If both set the same one, the stricter value applies.
    #[must_use]
    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            require_token: self.require_token.max(other.require_token),
            metrics: self.metrics.max(other.metrics),
            allow_plaintext_clients: self.allow_plaintext_clients || other.allow_plaintext_clients,
            allow_plaintext_outbound: self.allow_plaintext_outbound
                || other.allow_plaintext_outbound,
            allow_stateless_nodes: self.allow_stateless_nodes || other.allow_stateless_nodes,
        }
    }

    /// Applies the environment variables that `variable` returns. An empty one counts as unset.
    ///
    /// # Errors
    ///
    /// Returns a message that names a variable with an invalid value.
    pub fn with_environment(
        self,
        variable: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Self, String> {
        let flag = |name| choice_of(variable, name, &BOOLEANS);
        Ok(Self {
            require_token: flag("NAVARCH_REQUIRE_TOKEN")?.or(self.require_token),
            metrics: choice_of(variable, "NAVARCH_METRICS", &METRICS_MODES)?.or(self.metrics),
            allow_plaintext_clients: flag("NAVARCH_ALLOW_PLAINTEXT_CLIENTS")?
                .unwrap_or(self.allow_plaintext_clients),
            allow_plaintext_outbound: flag("NAVARCH_ALLOW_PLAINTEXT_OUTBOUND")?
                .unwrap_or(self.allow_plaintext_outbound),
            allow_stateless_nodes: flag("NAVARCH_ALLOW_STATELESS_NODES")?
                .unwrap_or(self.allow_stateless_nodes),
        })
    }
}

fn choice_of<T: Copy>(
    variable: &dyn Fn(&str) -> Option<String>,
    name: &str,
    choices: &[(&str, T)],
) -> Result<Option<T>, String> {
    let text = variable(name).unwrap_or_default();
    let text = text.trim();
    if text.is_empty() {
        return Ok(None);
    }
    if let Some((_, value)) = choices.iter().find(|(word, _)| word.eq_ignore_ascii_case(text)) {
        return Ok(Some(*value));
    }
    let words: Vec<_> = choices.iter().map(|(word, _)| format!("`{word}`")).collect();
    Err(format!("{name} is {text:?}; set it to {}, or unset it", words.join(" or ")))
}

pub(crate) fn metrics_access() -> Field<MetricsAccess> {
    let words = METRICS_MODES.map(|(word, _)| word);
    let read = move |server: &Section<'_>, key: &str| {
        let chosen = server.choice(key, &words)?;
        METRICS_MODES.into_iter().find(|(word, _)| *word == chosen).map(|(_, mode)| mode)
    };
    Field::new(&words.join(","), read, |mode| format!("{mode:?}").to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{load::parse_whole, mistakes_test::refusal};

    #[test]
    fn config_keys_for_required_tokens_and_metrics_access_are_parsed() {
        let access = |text: &str| parse_whole(text, "f.yaml").unwrap().1.access;
        let both = access("server: {require_token: true, metrics: token}");
        assert_eq!((both.require_token, both.metrics), (Some(true), Some(MetricsAccess::Token)));
        assert_eq!(access("server: {}"), AccessConfig::default());
        assert_eq!(access("server: {require_token: false}").require_token, Some(false));
        assert_eq!(access("server: {metrics: open}").metrics, Some(MetricsAccess::Open));
        let text = refusal("server: {metrics: closed}");
        assert!(text.contains("open") && text.contains("token"), "{text}");
    }

    #[test]
    fn each_access_key_has_a_variable_that_overrides_it() {
        let of = |text: String| parse_whole(&text, "f.yaml").unwrap().1.access;
        for (key, relaxed, strict) in [
            ("require_token", "false", "true"),
            ("metrics", "open", "token"),
            ("allow_plaintext_clients", "true", "false"),
            ("allow_plaintext_outbound", "true", "false"),
            ("allow_stateless_nodes", "true", "false"),
        ] {
            let file = |value| of(format!("server: {{{key}: {value}}}"));
            let name = format!("NAVARCH_{}", key.to_uppercase());
            let with = |access: AccessConfig, value: &str| {
                access.with_environment(&|asked| (asked == name).then(|| value.to_owned()))
            };
            assert_ne!(file(relaxed), file(strict), "{key}");
            assert_eq!(with(file(strict), relaxed), Ok(file(relaxed)), "{key}");
            assert_eq!(with(file(relaxed), strict), Ok(file(strict)), "{key}");
            assert_eq!(with(file(strict), ""), Ok(file(strict)), "{key}");
            let message = with(file(strict), "maybe").unwrap_err();
            assert!(message.contains(&name) && message.contains("maybe"), "{message}");
        }
    }
}
