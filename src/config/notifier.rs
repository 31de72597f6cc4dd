use navarch_proto::fleet::NotifierSpec;

use super::{
    address::check_url, duration::format_millis, leaves::Leaves, schedulers, section::Section,
    values::Zero,
};

const URLS: [&str; 5] =
    ["cordon_url", "uncordon_url", "drain_url", "drain_status_url", "health_url"];
pub(super) const WEBHOOK_KEYS: [&str; 7] = [
    "cordon_url",
    "uncordon_url",
    "drain_url",
    "drain_status_url",
    "health_url",
    "timeout",
    "headers",
];
pub(super) const KEYS: [&str; 4] = ["type", "webhook", "slurm", "kubernetes"];
const TYPES: [&str; 5] = ["noop", "webhook", "custom", "slurm", "kubernetes"];
pub(super) const TIMEOUT_MS: u64 = 30_000;

/// Reads `server.notifier`. The default is the `noop` notifier.
pub(crate) fn read(server: Option<&Section<'_>>) -> NotifierSpec {
    let mut spec = NotifierSpec {
        r#type: "noop".to_owned(),
        timeout_ms: TIMEOUT_MS,
        ..NotifierSpec::default()
    };
    let Some(block) = server.and_then(|server| server.section("notifier", &KEYS)) else {
        return spec;
    };
    spec.r#type = block.choice("type", &TYPES).unwrap_or(spec.r#type);
    schedulers::read(&block, &mut spec);
    let webhook = block.section("webhook", &WEBHOOK_KEYS);
    match (spec.r#type.as_str(), webhook) {
        ("webhook", Some(webhook)) => read_webhook(&webhook, &mut spec),
        ("webhook", None) => block.missing("webhook", "{drain_url: \"http://HOST/drain\"}"),
        (_, Some(webhook)) => {
            read_webhook(&webhook, &mut spec);
            block.warning("webhook", format!("not used, because `type` is `{}`", spec.r#type));
        }
        (_, None) => {}
    }
    spec
}

/// Reads a pool's `notifier` block, which is for pools that use a different workload system than
/// the rest of the fleet.
pub(super) fn read_of_pool(pool: &Section<'_>) -> Option<NotifierSpec> {
    if !pool.has("notifier") {
        return None;
    }
    let spec = read(Some(pool));
    if !spec.health_url.is_empty() {
        let message = "`health_url` applies to all nodes; set it in `server.notifier`";
        pool.problem("notifier", message);
    }
    Some(spec)
}

/// Adds a notifier's settings under `path`, for use in a diff.
pub(super) fn add_leaves(leaves: &mut Leaves, path: &str, notifier: &NotifierSpec) {
    leaves.put(format!("{path}.type"), &notifier.r#type);
    schedulers::add_leaves(leaves, path, notifier);
    let webhook = |key: &str| format!("{path}.webhook.{key}");
    leaves.put(webhook("cordon_url"), &notifier.cordon_url);
    leaves.put(webhook("uncordon_url"), &notifier.uncordon_url);
    leaves.put(webhook("drain_url"), &notifier.drain_url);
    leaves.put(webhook("drain_status_url"), &notifier.drain_status_url);
    leaves.put(webhook("health_url"), &notifier.health_url);
    leaves.put(webhook("timeout"), format_millis(notifier.timeout_ms));
    for (name, value) in &notifier.headers {
        leaves.put_shown_as(webhook(&format!("headers.{name}")), value, "not shown");
    }
}

fn read_webhook(webhook: &Section<'_>, spec: &mut NotifierSpec) {
    let url = |key| {
        let text = webhook.text(key).filter(|text| !text.is_empty())?;
        if let Err(message) = check_url(&text) {
            webhook.problem(key, message);
        }
        Some(text)
    };
    let [cordon, uncordon, drain, drain_status, health] =
        URLS.map(|key| url(key).unwrap_or_default());
    if drain.is_empty() && !drain_status.is_empty() {
        webhook.problem(
            "drain_status_url",
            "requires `drain_url`, because a drain must be started before its status can be \
             polled",
        );
    }
    spec.cordon_url = cordon;
    spec.uncordon_url = uncordon;
    spec.drain_url = drain;
    spec.drain_status_url = drain_status;
    spec.health_url = health;
    spec.timeout_ms = webhook.duration_ms("timeout", Zero::Refused).unwrap_or(TIMEOUT_MS);
    for (name, value) in webhook.text_map("headers") {
        if let Err(message) = check_header(&name, &value) {
            webhook.problem("headers", message);
        }
        if name.eq_ignore_ascii_case("authorization") && !value.contains("${") {
            let message = "the `authorization` header has a literal value, which would be stored in the \
                 replicated log; write `${VARIABLE}` to read it from the environment";
            webhook.warning("headers", message);
        }
        spec.headers.insert(name, value);
    }
}

pub(super) fn check_header(name: &str, value: &str) -> Result<(), String> {
    if http::HeaderName::from_bytes(name.as_bytes()).is_err() {
        return Err(format!("`{name}` is not the name of an HTTP header"));
    }
    let mut rest = value;
    while let Some((_, after)) = rest.split_once("${") {
        let Some((variable, next)) = after.split_once('}') else {
            return Err(format!("`{name}`: `${{` is not closed; write `${{VARIABLE}}`"));
        };
        if !is_variable_name(variable) {
            return Err(format!(
                "`{name}`: `${{{variable}}}` does not name an environment variable"
            ));
        }
        rest = next;
    }
    Ok(())
}

/// Returns whether `text` is a valid environment variable name.
pub(crate) fn is_variable_name(text: &str) -> bool {
    let letter = |byte: u8| byte == b'_' || byte.is_ascii_alphabetic();
    let all = text.bytes().all(|byte| letter(byte) || byte.is_ascii_digit());
    all && text.len() <= 128 && text.bytes().next().is_some_and(letter)
}
