use navarch_config::AlertTemplate;
use navarch_host::Environment;
use serde_json::Value;

use super::{NotifyError, headers::fill_in};

/// What one webhook call tells.
#[derive(Clone, Debug, Default)]
pub struct AlertMessage {
    pub key: String,
    pub is_resolved: bool,
    pub subject: String,
    pub text: String,
    /// RFC 3339.
    pub since: String,
    pub cluster: String,
}

impl AlertMessage {
    /// What is sent.
    pub(super) fn fill(
        &self,
        template: &AlertTemplate,
        environment: &Environment,
    ) -> Result<Value, NotifyError> {
        let fill = |text: &str| {
            // First the environment: what a message says must not name a variable.
            let text = fill_in(text, environment)
                .map_err(|why| NotifyError::Failed(format!("the template {why}")))?;
            let mut filled = String::new();
            let mut parts = text.split("{{");
            filled.push_str(parts.next().unwrap_or_default());
            for part in parts {
                let (place, rest) = part.split_once("}}").unwrap_or((part, ""));
                filled.push_str(&self.at(place.trim()));
                filled.push_str(rest);
            }
            Ok(filled)
        };
        template.filled(&fill)
    }

    fn at(&self, place: &str) -> String {
        match place {
            "key" => self.key.clone(),
            "subject" => self.subject.clone(),
            "text" => self.text.clone(),
            // Slack, Mattermost and whoever reads HTML. Source: "Formatting text for app surfaces", documentation of Slack.
            "text_escaped" => {
                self.text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
            }
            "since" => self.since.clone(),
            "cluster" => self.cluster.clone(),
            "status" => if self.is_resolved { "resolved" } else { "firing" }.to_owned(),
            // Source: "Send an Alert Event", Events API v2 of PagerDuty.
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

    /// Without it a pool's name or a cloud's words could add fields to the JSON, ping a whole channel, or send a secret.
    #[test]
    fn what_a_message_says_stays_text() {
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
