//! The values of the configuration that may contain secrets. Only admins read them.

use std::collections::{BTreeMap, BTreeSet};

use navarch_config::{HIDDEN, SecretRules, is_literal_secret, redacted_url};
use navarch_proto::{
    api::TokenRole,
    fleet::{FleetSpec, NotifierSpec, PoolSpec, ProviderSpec},
};
use tonic::Status;

use crate::call::Call;

/// The form of a value, which its placeholder must have too.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Text,
    Header,
    Json,
    /// A URL that is requested as it is, so that its path may be a key.
    Url,
    /// A server's address, which is secret only with a password or a query.
    BaseUrl,
}

impl Form {
    /// Returns what callers other than admins get for `value`. Applying that keeps the value.
    fn shown(self, value: &str) -> String {
        match self {
            Self::Text | Self::Header => HIDDEN.to_owned(),
            Self::Json => format!("{HIDDEN:?}"),
            Self::BaseUrl if !value.contains(['@', '?']) => value.to_owned(),
            Self::Url | Self::BaseUrl => redacted_url(value),
        }
    }
}

/// The values that may contain secrets, by configuration key.
#[derive(Default)]
struct Sensitive<'a>(BTreeMap<String, (Form, &'a mut String)>);

impl<'a> Sensitive<'a> {
    fn of(spec: &'a mut FleetSpec) -> Self {
        let mut values = Self::default();
        if let Some(settings) = &mut spec.settings {
            if let Some(notifier) = &mut settings.notifier {
                values.add_scheduler("server", notifier);
            }
            if let Some(alerts) = &mut settings.notifications {
                let path = "server.notifications";
                values.add(format!("{path}.url"), Form::Url, &mut alerts.url);
                values.add(format!("{path}.template"), Form::Json, &mut alerts.template);
                values.add_headers(path, &mut alerts.headers);
            }
        }
        spec.providers.iter_mut().for_each(|provider| values.add_provider(provider));
        spec.pools.iter_mut().for_each(|pool| values.add_pool(pool));
        values
    }

    fn add(&mut self, key: String, form: Form, value: &'a mut String) {
        if !value.is_empty() {
            self.0.insert(key, (form, value));
        }
    }

    fn add_headers(&mut self, path: &str, headers: &'a mut BTreeMap<String, String>) {
        for (name, value) in headers {
            self.add(format!("{path}.headers.{name}"), Form::Header, value);
        }
    }

    fn add_scheduler(&mut self, owner: &str, notifier: &'a mut NotifierSpec) {
        let path = format!("{owner}.scheduler.webhook");
        for (key, url) in [
            ("cordon_url", &mut notifier.cordon_url),
            ("uncordon_url", &mut notifier.uncordon_url),
            ("drain_url", &mut notifier.drain_url),
            ("drain_status_url", &mut notifier.drain_status_url),
            ("health_url", &mut notifier.health_url),
        ] {
            self.add(format!("{path}.{key}"), Form::Url, url);
        }
        self.add_headers(&path, &mut notifier.headers);
        if let Some(slurm) = &mut notifier.slurm {
            self.add(format!("{owner}.scheduler.slurm.url"), Form::BaseUrl, &mut slurm.url);
        }
    }

    fn add_provider(&mut self, provider: &'a mut ProviderSpec) {
        let path = format!("providers.{}", provider.name);
        self.add(format!("{path}.url"), Form::BaseUrl, &mut provider.url);
        if let Some(command) = provider.options.get_mut("wipe_command") {
            self.add(format!("{path}.wipe_command"), Form::Text, command);
        }
        for host in &mut provider.hosts {
            let key = format!("{path}.hosts[{}:{}].bmc_url", host.address, host.ssh_port);
            self.add(key, Form::BaseUrl, &mut host.bmc_url);
        }
    }

    fn add_pool(&mut self, pool: &'a mut PoolSpec) {
        let path = format!("pools.{}", pool.name);
        if let Some(notifier) = &mut pool.notifier {
            self.add_scheduler(&path, notifier);
        }
        let external = pool.external.as_mut();
        if let Some(webhook) = external.and_then(|external| external.replace_webhook.as_mut()) {
            let path = format!("{path}.external.replace_webhook");
            self.add(format!("{path}.url"), Form::Url, &mut webhook.url);
            self.add_headers(&path, &mut webhook.headers);
        }
        self.add(format!("{path}.agent_package"), Form::BaseUrl, &mut pool.agent_package);
        self.add(format!("{path}.user_data_text"), Form::Text, &mut pool.user_data);
        self.add(format!("{path}.join_script_text"), Form::Text, &mut pool.join_script);
        let commands = pool.bootstrap.iter_mut().flat_map(|setup| &mut setup.setup_commands);
        for (position, command) in commands.enumerate() {
            self.add(format!("{path}.setup_commands[{position}]"), Form::Text, command);
        }
    }
}

/// Replaces the secrets of `spec` with placeholders, unless the caller is an admin.
pub(super) fn hide(call: &Call, spec: &mut FleetSpec) {
    if call.context.principal.role() != Some(TokenRole::Admin) {
        hide_all(spec);
    }
}

fn hide_all(spec: &mut FleetSpec) {
    for (form, value) in Sensitive::of(spec).0.into_values() {
        *value = form.shown(value);
    }
}

/// Replaces the placeholders that [`hide`] left in `wanted` with the current values.
pub(super) fn restore(present: &FleetSpec, wanted: &mut FleetSpec) -> Result<(), Status> {
    let mut present = present.clone();
    let stored = Sensitive::of(&mut present).0;
    for (key, (form, value)) in Sensitive::of(wanted).0 {
        let is_placeholder = match form {
            Form::Text | Form::Header | Form::Json => value.trim() == form.shown(value),
            Form::Url | Form::BaseUrl => value.ends_with(HIDDEN),
        };
        if !is_placeholder {
            continue;
        }
        let kept = stored.get(&key).filter(|(_, kept)| form.shown(kept) == value.trim());
        let Some((_, kept)) = kept else {
            return Err(Status::invalid_argument(format!(
                "{key} is the placeholder `{value}`, but there is no such stored value to keep; \
                 specify the actual value"
            )));
        };
        value.clone_from(kept);
    }
    Ok(())
}

/// Refuses a secret that `wanted` would newly store in the log, or send unencrypted. What is already
/// stored passes, so that it does not block unrelated changes.
pub(super) fn check_new(
    call: &Call,
    present: &FleetSpec,
    wanted: &FleetSpec,
) -> Result<(), Status> {
    check_literals(present.clone(), wanted.clone()).map_err(Status::invalid_argument)?;
    if !call.api.auth.refuses_plaintext_outbound() {
        return Ok(());
    }
    let known = SecretRules::sent_in_plaintext(present);
    match SecretRules::sent_in_plaintext(wanted).difference(&known).next() {
        Some(message) => Err(Status::invalid_argument(message)),
        None => Ok(()),
    }
}

/// Returns a warning for each secret that `wanted` needs, and that `server.secrets` withholds.
pub(super) fn withheld(call: &Call, wanted: &FleetSpec) -> BTreeSet<String> {
    let Some(security) = call.api.auth.settings.get() else { return BTreeSet::new() };
    let withheld = security.secrets.withheld(wanted).into_iter();
    withheld.map(|what| format!("server.secrets {what}")).collect()
}

fn check_literals(mut present: FleetSpec, mut wanted: FleetSpec) -> Result<(), String> {
    let stored = Sensitive::of(&mut present).0;
    for (key, (form, value)) in Sensitive::of(&mut wanted).0 {
        // A pool may inherit a stored header under another key.
        if stored.values().any(|(_, known)| **known == *value) {
            continue;
        }
        let name = key.rsplit_once(".headers.").map_or("", |(_, name)| name);
        if form == Form::Header && is_literal_secret(name, value) {
            return Err(format!(
                "{key} has a literal value, which would be stored in the replicated log and in \
                 every backup; write `${{VARIABLE}}`, and set that variable on every replica"
            ));
        }
        // Events name the URLs of providers.
        let is_provider_url = key.starts_with("providers.") && key.ends_with(".url");
        if is_provider_url && form.shown(value) != *value {
            return Err(format!(
                "{key} has a password or a query, which every viewer could read in the event \
                 log; use `token_env`"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
#[path = "secrets_test.rs"]
mod tests;
