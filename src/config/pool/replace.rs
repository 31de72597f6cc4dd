//! The keys of an `external` block that say how its owner replaces a machine.

use navarch_fleet::ReplaceMethod;
use navarch_proto::fleet::{ExternalPool, FleetSpec, ReplaceWebhook};

use crate::{
    access::redaction::is_literal_secret,
    key::{
        block::keys,
        types::{choice, headers, require, required_text, text},
    },
    syntax::{address::check_url, section::Section},
};

keys! {
    /// How a machine is handed over to its owner.
    pub(super) static REPLACE: ExternalPool = "external" {
        /// How the owner is asked to replace a machine. Default: `none`, which raises an alert.
        replace: choice(["none", "karpenter", "aws-group", "hyperpod", "gke", "label", "webhook"])
            => replace;
        /// For `replace: label`, the Node label to set, as `KEY=VALUE`.
        replace_label: text().valid(check_label) => replace_label;
        /// Settings for `replace: webhook`.
        replace_webhook: REPLACE_WEBHOOK.optional() => replace_webhook;
    }

    /// The endpoint that replaces machines. Redirects are not followed.
    pub(crate) static REPLACE_WEBHOOK: ReplaceWebhook = "replace-webhook".check(check_webhook) {
        /// Receives a POST for each machine.
        url: required_text("https://HOST/replace").valid(check_url) => url;
        /// Sent with each request. `${NAME}` is read from the leader's environment.
        headers: headers() => headers;
    }
}

/// Checks that each external pool has what its method needs.
pub(crate) fn check(file: &Section<'_>, fleet: &FleetSpec) {
    let of_server = fleet.settings.as_ref().and_then(|settings| settings.notifier.as_ref());
    for pool in &fleet.pools {
        let Some(external) = &pool.external else { continue };
        let section = file.free_section("pools").and_then(|all| all.free_section(&pool.name));
        let Some(block) = section.and_then(|one| one.free_section("external")) else { continue };
        let method = ReplaceMethod::of(external);
        for (user, key, example) in [
            (ReplaceMethod::Label, "replace_label", "example.com/replace=true"),
            (ReplaceMethod::Webhook, "replace_webhook", "{url: \"https://HOST/replace\"}"),
        ] {
            match (method == user, block.has(key)) {
                (true, false) => block.missing(key, example),
                (false, true) => block.problem(key, format!("needs `replace: {user}`")),
                _ => {}
            }
        }
        let scheduler = pool.notifier.as_ref().or(of_server);
        if method.needs_kubernetes() && scheduler.is_none_or(|one| one.kubernetes.is_none()) {
            let remedy = "set `scheduler: {type: kubernetes}`, or use `webhook` or `none`";
            block.problem("replace", format!("`{method}` needs Kubernetes; {remedy}"));
        }
    }
}

fn check_webhook(block: &Section<'_>, webhook: &mut ReplaceWebhook) {
    for (name, value) in &webhook.headers {
        if name.eq_ignore_ascii_case("authorization") && is_literal_secret(name, value) {
            let message = "a literal `authorization` header would be stored in the replicated log; \
                           write `${VARIABLE}` to read it from the environment";
            block.problem("headers", message);
        }
    }
}

/// Checks the syntax in "Labels and Selectors", Kubernetes documentation.
fn check_label(label: &str) -> Result<(), String> {
    let is_word = |text: &str, limit: usize| {
        (1..=limit).contains(&text.len())
            && text.trim_matches(['-', '_', '.']) == text
            && text.chars().all(|one| one.is_ascii_alphanumeric() || "-_.".contains(one))
    };
    let (key, value) = label.split_once('=').unwrap_or_default();
    let is_key = match key.split_once('/') {
        Some((prefix, name)) => is_word(prefix, 253) && is_word(name, 63),
        None => is_word(key, 63),
    };
    let message = format!("`{label}` is not a Kubernetes label such as `example.com/replace=true`");
    require(is_key && is_word(value, 63), message)
}

#[cfg(test)]
mod tests {
    use crate::{export, mistakes_test::refusal, parse_fleet};

    fn pool(keys: &str) -> String {
        format!("pools: {{p: {{scheduler: {{type: kubernetes}}, external: {{{keys}}}}}}}")
    }

    #[test]
    fn replace_keys_survive_an_export() {
        for keys in [
            "replace: gke",
            "replace: label, replace_label: a.b/c=d",
            "replace: webhook, replace_webhook: {url: 'http://h', headers: {A: '${B}'}}",
        ] {
            let spec = parse_fleet(&pool(keys), "").unwrap();
            assert_eq!(parse_fleet(&export(&spec).write(), "").unwrap(), spec);
        }
    }

    #[test]
    fn external_that_is_not_a_map_demands_no_keys_for_launches() {
        let text = refusal("pools: {p: {external: true}}");
        assert!(text.contains("expected a map") && !text.contains("missing"), "{text}");
    }

    #[test]
    fn replace_method_without_its_settings_is_rejected() {
        for (text, expected) in [
            (pool("replace: label"), "replace_label: missing"),
            (pool("replace: webhook"), "replace_webhook: missing"),
            (pool("replace_label: a=b"), "needs `replace: label`"),
            (pool("replace: label, replace_label: a/b/c=d"), "is not a Kubernetes label"),
            (pool("replace_webhook: {url: 'http://h', headers: {Authorization: x}}"), "literal"),
            ("pools: {p: {external: {replace: karpenter}}}".to_owned(), "needs Kubernetes"),
        ] {
            assert!(refusal(&text).contains(expected), "{text}: {}", refusal(&text));
        }
    }
}
