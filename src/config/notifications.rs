use navarch_proto::fleet::NotificationsSpec;

use super::{
    address::check_url,
    alert_template::AlertTemplate,
    duration::format_millis,
    leaves::Leaves,
    notifier::{check_header, is_variable_name},
    section::Section,
    values::Zero,
};

pub(super) const KEYS: [&str; 5] = ["url", "url_env", "template", "headers", "timeout"];
const TIMEOUT_MS: u64 = 10_000;
const MAX_TEMPLATE_BYTES: usize = 65_536;

/// Reads `server.notifications`.
pub(super) fn read(server: Option<&Section<'_>>) -> Option<NotificationsSpec> {
    let block = server?.section("notifications", &KEYS)?;
    let (url, url_env) =
        (block.text("url").unwrap_or_default(), block.text("url_env").unwrap_or_default());
    match (url.as_str(), url_env.as_str()) {
        ("", "") => block.missing("url", "https://HOST/PATH"),
        ("", variable) if !is_variable_name(variable) => {
            block.problem("url_env", "is not the name of an environment variable");
        }
        ("", _) => {}
        (url, "") => {
            if let Err(message) = check_url(url) {
                block.problem("url", message);
            }
        }
        _ => block.problem("url_env", "cannot be combined with `url`; keep one of them"),
    }
    let template = block.long_text("template", MAX_TEMPLATE_BYTES).map(|(text, _)| text);
    let template = template.unwrap_or_default();
    if let Err(message) = AlertTemplate::read(&template) {
        block.problem("template", message);
    }
    let headers = block.text_map("headers");
    for (name, value) in &headers {
        if let Err(message) = check_header(name, value) {
            block.problem("headers", message);
        }
    }
    Some(NotificationsSpec {
        url,
        url_env,
        template,
        headers: headers.into_iter().collect(),
        timeout_ms: block.duration_ms("timeout", Zero::Refused).unwrap_or(TIMEOUT_MS),
    })
}

pub(super) fn add_leaves(leaves: &mut Leaves, spec: &NotificationsSpec) {
    let key = |key: &str| format!("server.notifications.{key}");
    leaves.put(key("url"), &spec.url);
    leaves.put(key("url_env"), &spec.url_env);
    leaves.put(key("timeout"), format_millis(spec.timeout_ms));
    if !spec.template.is_empty() {
        let shown = format!("a text of {} bytes", spec.template.len());
        leaves.put_shown_as(key("template"), &spec.template, &shown);
    }
    for (name, value) in &spec.headers {
        leaves.put_shown_as(key(&format!("headers.{name}")), value, "not shown");
    }
}
