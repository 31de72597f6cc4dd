use navarch_config::AlertTemplate;
use navarch_host::Environment;
use navarch_util::one_line;
use serde_json::Value;

use super::{NotifyError, headers::fill_in};

/// The content of one alert notification.
#[derive(Clone, Debug, Default)]
pub struct AlertMessage {
    /// The key that identifies the alert across its notifications.
    pub key: String,
    /// Whether the alert was resolved rather than started firing.
    pub is_resolved: bool,
    /// `critical` or `warning`.
    pub severity: String,
    /// The object that the alert is about, such as a pool or node.
    pub subject: String,
    /// The description of the alert for operators.
    pub text: String,
    /// The time at which the alert started, in RFC 3339 format.
    pub since: String,
    /// The cluster that raised the alert.
    pub cluster: String,
}

impl AlertMessage {
    /// Renders the template into the JSON request body.
    pub(super) fn fill(
        &self,
        template: &AlertTemplate,
        environment: &Environment,
    ) -> Result<Value, NotifyError> {
        // Only the template's own text can name a variable, so an alert cannot reveal a secret.
        template
            .filled(|text| fill_in(text, environment), |name| one_line(&self.value_of(name)))
            .map_err(|why| NotifyError::Failed(format!("the template {why}")))
    }

    fn value_of(&self, placeholder: &str) -> String {
        match placeholder {
            "key" => self.key.clone(),
            "severity" => self.severity.clone(),
            "subject" => self.subject.clone(),
            "text" => self.text.clone(),
            // This escaping suits Slack, Mattermost and HTML. Source: "Formatting text for app
            // surfaces", Slack documentation.
            "text_escaped" => {
                self.text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
            }
            "since" => self.since.clone(),
            "cluster" => self.cluster.clone(),
            "status" => if self.is_resolved { "resolved" } else { "firing" }.to_owned(),
            // `trigger` and `resolve` are PagerDuty's event actions. Source: "Send an Alert Event",
            // PagerDuty Events API v2.
            "action" => if self.is_resolved { "resolve" } else { "trigger" }.to_owned(),
            _ => String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use super::*;

    /// A pool name or cloud error must not be able to add JSON fields, ping a channel, or leak a
    /// secret.
    #[test]
    fn json_and_placeholders_in_alert_text_are_inserted_literally_into_the_webhook_template() {
        let environment: Environment =
            Arc::new(|name| (name == "KEY").then(|| "s3cret".to_owned()));
        let message = AlertMessage {
            text: "\"}, <!channel> ${KEY} {{key}}".to_owned(),
            key: "k".to_owned(),
            is_resolved: true,
            ..AlertMessage::default()
        };
        let template = r#"{"routing_key": "${KEY}", "event_action": "{{action}}", "n": 1, "payload": [{"summary": "{{ text }} ({{status}})", "slack": "{{text_escaped}}"}]}"#;
        let template = AlertTemplate::read(template).unwrap();
        let filled = message.fill(&template, &environment).unwrap();
        let expected = json!({
            "routing_key": "s3cret", "event_action": "resolve", "n": 1,
            "payload": [{
                "summary": "\"}, <!channel> ${KEY} {{key}} (resolved)",
                "slack": "\"}, &lt;!channel&gt; ${KEY} {{key}}",
            }],
        });
        assert_eq!(filled, expected);
    }
}
