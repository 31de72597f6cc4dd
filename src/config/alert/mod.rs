//! The `server.notifications` block: where alerts are sent.

pub(crate) mod template;

use navarch_proto::fleet::NotificationsSpec;

use self::template::AlertTemplate;
use crate::{
    key::{
        block::keys,
        types::{SECOND_MS, duration, file_text, headers, text},
    },
    syntax::{address::check_url, names::is_variable_name, section::Section},
};

const MAX_TEMPLATE_BYTES: u64 = 65_536;

keys! {
    /// A webhook for alerts.
    pub(crate) static NOTIFICATIONS: NotificationsSpec = "notifications".check(check) {
        /// The URL, if it is not secret.
        url: text() => url;
        /// The environment variable with the URL, instead of `url`.
        url_env: text() => url_env;
        /// The JSON body. Default: an object with all placeholders.
        template: file_text(MAX_TEMPLATE_BYTES, &[])
            .valid(|text: &str| AlertTemplate::read(text).map(drop)).key()
            .diff(|text, path, leaves| leaves.put_size(path, text)) => template;
        /// Sent with each request. `${NAME}` is read from the leader's environment.
        headers: headers() => headers;
        /// The timeout of one request.
        timeout: duration().default(10 * SECOND_MS) => timeout_ms;
    }
}

fn check(block: &Section<'_>, NotificationsSpec { url, url_env, .. }: &mut NotificationsSpec) {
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
}
