use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use http::{Uri, uri::Scheme};
use navarch_proto::fleet::{
    FleetSpec, NotificationsSpec, NotifierSpec, PrometheusSpec, ProviderSpec,
};

use crate::{
    access::redaction::{is_literal_secret, redacted_url},
    provider::provider_type::ProviderType,
    syntax::{
        address::{Reach, check_url, reach},
        names::is_variable_name,
        section::Section,
    },
};

/// Where a replica may send secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretRules {
    /// `server.secrets`: the origins that each environment variable may be sent to. If it is unset,
    /// all destinations are allowed.
    allowlist: Option<Arc<BTreeMap<String, Vec<Origin>>>>,
    /// Whether secrets may leave this machine unencrypted.
    allows_plaintext: bool,
}

/// Environment variables that contain Navarch's tokens. They are never sent anywhere, because
/// anyone who can change the configuration could otherwise obtain them.
pub const NAVARCH_TOKENS: [&str; 4] = [
    "NAVARCH_AUTH_TOKEN",
    "NAVARCH_AGENT_TOKEN",
    "NAVARCH_AUTH_TOKEN_OLD",
    "NAVARCH_AGENT_TOKEN_OLD",
];

/// A URL's scheme, host and port.
type Origin = (Scheme, String, u16);

pub(crate) fn read(server: &Section<'_>, key: &str, secrets: &mut SecretRules) {
    let Some(block) = server.free_section(key) else { return };
    let mut rules = BTreeMap::new();
    for entry in block.entries() {
        let variable = entry.key.as_str();
        if !is_variable_name(variable) {
            block.problem(variable, "is not the name of an environment variable");
        }
        if NAVARCH_TOKENS.contains(&variable) {
            block.problem(variable, "Navarch's tokens cannot be sent to external services");
        }
        let urls = block.texts(variable).unwrap_or_default();
        let origins = urls.iter().filter_map(|url| match allowed(url) {
            Ok(origin) => Some(origin),
            Err(message) => {
                block.problem(variable, message);
                None
            }
        });
        rules.insert(variable.to_owned(), origins.collect());
    }
    secrets.allowlist = Some(Arc::new(rules));
}

/// Parses an allowlist entry. Paths are not allowed, because a URL can spell the same path in many
/// ways.
fn allowed(url: &str) -> Result<Origin, String> {
    check_url(url)?;
    let uri: Option<Uri> = url.parse().ok();
    let is_plain = uri.is_some_and(|uri| uri.path() == "/" && uri.query().is_none());
    let origin = origin(url).filter(|_| is_plain);
    origin.ok_or_else(|| {
        format!(
            "`{url}`: write only `https://HOST:PORT`, without a path or query; an allowed \
             destination includes all of its paths"
        )
    })
}

fn origin(url: &str) -> Option<Origin> {
    let uri: Uri = url.parse().ok()?;
    let scheme = uri.scheme()?.clone();
    let default_port = if scheme == Scheme::HTTPS { 443 } else { 80 };
    Some((scheme, uri.host()?.to_ascii_lowercase(), uri.port_u16().unwrap_or(default_port)))
}

fn forbidden(variable: &str, url: &str) -> String {
    format!(
        "server.secrets does not allow {variable} to be sent to {url}; add the destination to \
         server.secrets in every replica's configuration file, and restart the replicas"
    )
}

impl SecretRules {
    /// Sets whether secrets may be sent to `http://` URLs outside loopback.
    #[must_use]
    pub fn allowing_plaintext(self, allows_plaintext: bool) -> Self {
        Self { allows_plaintext, ..self }
    }

    /// Returns a message for each secret that `fleet` sends to another machine unencrypted. The
    /// URL of the alerts may come from this process's environment.
    pub fn sent_in_plaintext(fleet: &FleetSpec) -> BTreeSet<String> {
        let rules = Self::default();
        let alerts = fleet.settings.as_ref().and_then(|settings| settings.notifications.as_ref());
        let secret_url = alerts.filter(|spec| !spec.url_env.is_empty()).and_then(|spec| {
            rules.check_notifications(spec, Some(&std::env::var(&spec.url_env).ok()?)).err()
        });
        rules.violations(fleet).chain(secret_url).collect()
    }

    /// Checks that the value of `variable` may be sent to `url`. An empty name or URL is always
    /// allowed.
    pub fn check(&self, variable: &str, url: &str) -> Result<(), String> {
        self.check_listed(variable, url)?;
        self.check_encrypted(variable, url)
    }

    fn check_encrypted(&self, secret: &str, url: &str) -> Result<(), String> {
        let is_http = origin(url).is_some_and(|(scheme, ..)| scheme == Scheme::HTTP);
        if self.allows_plaintext || secret.is_empty() || !is_http || reach(url) == Reach::Loopback {
            return Ok(());
        }
        Err(format!(
            "{secret} would be sent unencrypted to {}; use an https:// or loopback URL, or set \
             NAVARCH_ALLOW_PLAINTEXT_OUTBOUND=true on every replica",
            redacted_url(url)
        ))
    }

    /// Checks the secrets that are written into a webhook's headers or URL.
    fn check_literals(&self, headers: &BTreeMap<String, String>, url: &str) -> Result<(), String> {
        for (name, _) in headers.iter().filter(|(name, value)| is_literal_secret(name, value)) {
            self.check_encrypted(&format!("the header `{name}`"), url)?;
        }
        let uri = url.parse::<Uri>().unwrap_or_default();
        if uri.authority().is_some_and(|authority| authority.as_str().contains('@')) {
            self.check_encrypted("a URL's password", url)?;
        }
        if uri.query().is_some() {
            self.check_encrypted("a URL's query, which can be a key,", url)?;
        }
        Ok(())
    }

    fn check_listed(&self, variable: &str, url: &str) -> Result<(), String> {
        let Some(rules) =
            self.allowlist.as_ref().filter(|_| !variable.is_empty() && !url.is_empty())
        else {
            return Ok(());
        };
        let listed = rules.get(variable).zip(origin(url));
        if listed.is_some_and(|(origins, origin)| origins.contains(&origin)) {
            return Ok(());
        }
        Err(forbidden(variable, &redacted_url(url)))
    }

    /// Checks the credentials that a provider would send. A cloud's default credentials are always
    /// allowed at its default endpoint.
    pub fn check_provider(&self, spec: &ProviderSpec) -> Result<(), String> {
        let (variable, url) = match ProviderType::of(spec) {
            Some(kind) => (kind.secret_variable(spec), kind.secret_destination(spec)),
            None => (spec.token_env.as_str(), spec.url.as_str()),
        };
        self.check(variable, url)?;
        // The allowlist must also permit the proxy if the proxy can read the credential: when TLS
        // is off, or when `ca_file` could let the proxy intercept TLS.
        let is_exposed = spec.url.starts_with("http://") || !spec.ca_file.is_empty();
        let proxy = spec.options.get("proxy").filter(|_| is_exposed);
        proxy.map_or(Ok(()), |proxy| self.check_listed(variable, proxy))?;
        spec.hosts.iter().try_for_each(|host| self.check(&host.bmc_password_env, &host.bmc_url))
    }

    /// Checks that the allowlist permits sending each `${VARIABLE}` in a notifier's headers to all
    /// of the notifier's URLs.
    pub fn check_notifier(&self, spec: &NotifierSpec) -> Result<(), String> {
        if let Some(slurm) = &spec.slurm {
            // Slurm tokens that are signed with a key file come from no environment variable, so
            // their allowed destinations are looked up under the name `SLURM_JWT`.
            let variable = if slurm.token_env.is_empty() { "SLURM_JWT" } else { &slurm.token_env };
            self.check_listed(variable, &slurm.url)?;
            self.check_encrypted("Slurm's token", &slurm.url)?;
        }
        let urls = [
            &spec.cordon_url,
            &spec.uncordon_url,
            &spec.drain_url,
            &spec.drain_status_url,
            &spec.health_url,
        ];
        let parts = spec.headers.values().flat_map(|value| value.split("${").skip(1));
        for (variable, _) in parts.filter_map(|part| part.split_once('}')) {
            urls.iter().try_for_each(|url| self.check(variable, url))?;
        }
        urls.iter().try_for_each(|url| self.check_literals(&spec.headers, url))
    }

    /// Checks the secrets that alert notifications send against the allowlist. `secret_url` is the
    /// value of `url_env`, of which an error shows at most the host.
    pub fn check_notifications(
        &self,
        spec: &NotificationsSpec,
        secret_url: Option<&str>,
    ) -> Result<(), String> {
        let texts = spec.headers.values().chain([&spec.template]);
        let parts = texts.flat_map(|value| value.split("${").skip(1));
        let url = secret_url.map_or(spec.url.as_str(), str::trim);
        for (variable, _) in parts.filter_map(|part| part.split_once('}')) {
            self.check_listed(variable, url).map_err(|message| match secret_url {
                Some(_) => forbidden(variable, &format!("the url in {}", spec.url_env)),
                None => message,
            })?;
            self.check_encrypted(variable, url)?;
        }
        if secret_url.is_some() {
            self.check_encrypted(&spec.url_env, url)?;
        }
        self.check_literals(&spec.headers, url)
    }

    /// Checks that the allowlist permits sending the configured credentials to a Prometheus server.
    pub fn check_prometheus(&self, spec: &PrometheusSpec) -> Result<(), String> {
        self.check(&spec.token_env, &spec.url)?;
        self.check(&spec.password_env, &spec.url)
    }

    /// Returns a warning for each secret that `fleet` needs to send to a destination that the
    /// allowlist does not permit.
    pub fn withheld(&self, fleet: &FleetSpec) -> Vec<String> {
        // The printed warning already starts with the key `server.secrets`.
        let without_key = |what: String| what.trim_start_matches("server.secrets ").to_owned();
        self.clone().allowing_plaintext(true).violations(fleet).map(without_key).collect()
    }

    fn violations(&self, fleet: &FleetSpec) -> impl Iterator<Item = String> {
        let clouds = fleet.providers.iter().map(|spec| self.check_provider(spec));
        let notifier = fleet.settings.as_ref().and_then(|settings| settings.notifier.as_ref());
        let notifiers = fleet.pools.iter().filter_map(|pool| pool.notifier.as_ref());
        let notifications = fleet.settings.iter().filter_map(|one| one.notifications.as_ref());
        let metrics = fleet.pools.iter().filter_map(|pool| pool.metrics.as_ref());
        let prometheus = metrics.filter_map(|metrics| metrics.prometheus.as_ref());
        let external = fleet.pools.iter().filter_map(|pool| pool.external.as_ref());
        let bmcs = external.clone().flat_map(|one| &one.bmcs);
        let owners = external.filter_map(|one| one.replace_webhook.as_ref());
        clouds
            .chain(bmcs.map(|one| self.check(&one.password_env, &one.url)))
            .chain(owners.map(|one| self.check_notifier(&one.to_notifier())))
            .chain(notifier.into_iter().chain(notifiers).map(|spec| self.check_notifier(spec)))
            .chain(prometheus.map(|spec| self.check_prometheus(spec)))
            .chain(notifications.map(|spec| self.check_notifications(spec, None)))
            .filter_map(Result::err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{load::parse_whole, mistakes_test::refusal};

    fn rules(text: &str) -> SecretRules {
        parse_whole(text, "f.yaml").unwrap().1.secrets.allowing_plaintext(true)
    }

    #[test]
    fn every_secret_needs_tls_outside_loopback_unless_plaintext_is_allowed() {
        let pool =
            "providers: {c: {type: fake}}\npools: {a: {provider: c, instance_type: t, max_nodes: 1";
        for text in [
            "server: {scheduler: {type: slurm, slurm: {url: 'URL', jwt_key_file: /k}}}".to_owned(),
            "server: {scheduler: {type: slurm, slurm: {url: 'URL', token_env: T}}}".to_owned(),
            "server: {scheduler: {type: webhook, webhook: {drain_url: 'URL', headers: {a: '${T}'}}}}".to_owned(),
            "server: {scheduler: {type: webhook, webhook: {cordon_url: 'URL', headers: {X-Api-Key: k}}}}".to_owned(),
            "server: {notifications: {url: 'URL', headers: {a: '${T}'}}}".to_owned(),
            "server: {notifications: {url: 'URL/?key=s3cret'}}".to_owned(),
            "providers: {c: {type: http, url: 'URL', token_env: T}}".to_owned(),
            "providers: {c: {type: static, hosts: [{address: a, instance_type: t, bmc_url: 'URL', bmc_user: u, bmc_password_env: T}]}}".to_owned(),
            format!("{pool}, metrics: {{prometheus: {{url: 'URL', token_env: T, queries: {{queue_depth: q}}}}}}}}}}"),
        ] {
            let fleet = |url| {
                let read = parse_whole(&text.replace("URL", url), "f.yaml");
                read.unwrap_or_else(|error| panic!("{text}: {error}")).0.fleet
            };
            for url in ["https://a.example", "http://127.0.0.1:1", "http://localhost:1"] {
                assert!(SecretRules::sent_in_plaintext(&fleet(url)).is_empty(), "{text} {url}");
            }
            let exposed = fleet("http://a.example/s3cret");
            let message = SecretRules::sent_in_plaintext(&exposed).pop_first().expect(&text);
            assert!(message.contains("a.example") && !message.contains("s3cret"), "{message}");
            let relaxed = SecretRules::default().allowing_plaintext(true);
            assert_eq!(relaxed.violations(&exposed).count(), 0, "{text}");
        }
        let alerts = NotificationsSpec { url_env: "HOOK".to_owned(), ..Default::default() };
        let check = |url| SecretRules::default().check_notifications(&alerts, Some(url));
        assert!(check("http://a.example/s3cret").is_err() && check("https://a.example/x").is_ok());
    }

    #[test]
    fn secret_may_only_be_sent_to_listed_origins() {
        let rules = rules("server: {secrets: {RACK: [https://racks.example, 'http://[::1]:80']}}");
        for url in ["https://racks.example/v1", "https://RACKS.example:443", "http://[::1]/x"] {
            assert_eq!(rules.check("RACK", url), Ok(()), "{url}");
        }
        for url in [
            "http://racks.example",
            "https://racks.example:8443",
            "https://racks.example.evil",
            "https://racks.example@evil",
            "https://evil/racks.example",
            "https://evil#@racks.example",
            "no url",
        ] {
            assert!(rules.check("RACK", url).is_err(), "{url}");
        }
        assert!(rules.check("OTHER", "https://racks.example").unwrap_err().contains("OTHER"));
        let mut notifier = NotifierSpec {
            headers: BTreeMap::from([("x".to_owned(), "a ${RACK} b ${OTHER}".to_owned())]),
            ..NotifierSpec::default()
        };
        assert_eq!(
            rules.check_notifier(&notifier),
            Ok(()),
            "a notifier without URLs sends nothing"
        );
        notifier.drain_url = "https://racks.example".to_owned();
        assert!(rules.check_notifier(&notifier).unwrap_err().contains("OTHER"));
        assert_eq!(SecretRules::default().check("ANY", "https://anywhere"), Ok(()));
    }

    #[test]
    fn default_cloud_credentials_are_allowed_only_at_default_endpoint() {
        let rules = rules("server: {secrets: {RACK: [https://racks.example]}}");
        for (kind, variable, url, is_allowed) in [
            ("lambda", "", "", true),
            ("lambda", "", "https://evil", false),
            ("lambda", "RACK", "", false),
            ("lambda", "RACK", "https://racks.example", true),
            ("aws", "", "", true),
            ("gcp", "", "https://evil", false),
        ] {
            let spec = ProviderSpec {
                r#type: kind.to_owned(),
                api_key_env: variable.to_owned(),
                url: url.to_owned(),
                ..ProviderSpec::default()
            };
            assert_eq!(rules.check_provider(&spec).is_ok(), is_allowed, "{kind} {variable} {url}");
        }
    }

    #[test]
    fn secret_destination_restrictions_apply_to_bmc_passwords_and_notification_urls() {
        let rules = rules("server: {secrets: {KEY: [https://listed.example]}}");
        let notifications = NotificationsSpec {
            url_env: "HOOK".to_owned(),
            template: "${KEY}".to_owned(),
            ..NotificationsSpec::default()
        };
        for (url, is_allowed) in
            [("https://listed.example/x", true), ("https://other.example/x", false)]
        {
            let host = navarch_proto::fleet::StaticHost {
                bmc_url: url.to_owned(),
                bmc_password_env: "KEY".to_owned(),
                ..Default::default()
            };
            let provider = ProviderSpec { hosts: vec![host], ..ProviderSpec::default() };
            assert_eq!(rules.check_provider(&provider).is_ok(), is_allowed, "{url}");
            let refusal = rules.check_notifications(&notifications, Some(url)).err();
            assert_eq!(refusal, (!is_allowed).then(|| forbidden("KEY", "the url in HOOK")));
        }
    }

    #[test]
    fn config_warns_if_a_provider_url_is_not_an_allowed_destination_for_its_token() {
        let text = "server: {secrets: {RACK: [https://other.example]}}\n\
                    providers: {rack: {type: http, url: 'https://racks.example', token_env: RACK}}";
        let warnings = parse_whole(text, "f.yaml").unwrap().0.warnings;
        assert!(
            warnings.iter().any(|one| one.contains("RACK to be sent to https://racks")),
            "{warnings:?}"
        );
    }

    #[test]
    fn invalid_secret_destination_restrictions_are_rejected() {
        for (secrets, expected) in [
            ("{RACK: [https://racks.example/v1]}", "HOST:PORT"),
            ("{RACK: [racks]}", "not a URL"),
            ("{'RA CK': [https://racks.example]}", "environment variable"),
            (
                "{NAVARCH_AUTH_TOKEN: [https://racks.example]}",
                "cannot be sent to external services",
            ),
        ] {
            let text = refusal(&format!("server: {{secrets: {secrets}}}"));
            assert!(text.contains(expected), "{secrets}: {text}");
        }
    }
}
