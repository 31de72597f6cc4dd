use std::time::Duration;

use navarch_config::AlertTemplate;
use navarch_host::{Clock, Environment};
use navarch_outbound::Trust;
use navarch_proto::fleet::NotificationsSpec;
use reqwest::{Client, Url};

use super::{NotifyError, alert_message::AlertMessage, exchange::exchange, headers::expand};

/// Whoever is told of what wants a person.
pub struct AlertWebhook {
    spec: NotificationsSpec,
    template: AlertTemplate,
    client: Client,
    clock: Clock,
    environment: Environment,
}

impl AlertWebhook {
    /// Connects to nothing yet.
    ///
    /// # Errors
    ///
    /// A specification that cannot work here.
    pub fn new(
        spec: NotificationsSpec,
        clock: Clock,
        environment: Environment,
    ) -> Result<Self, NotifyError> {
        let trust = if spec.url.starts_with("http:") { Trust::Plaintext } else { Trust::System };
        let client =
            navarch_outbound::client(concat!("navarch/", env!("CARGO_PKG_VERSION")), trust);
        Ok(Self {
            template: AlertTemplate::read(&spec.template).map_err(NotifyError::Failed)?,
            client: client.map_err(|why| NotifyError::Failed(format!("HTTP client: {why}")))?,
            spec,
            clock,
            environment,
        })
    }

    /// Tells it, once.
    pub async fn tell(&self, message: &AlertMessage) -> Result<(), NotifyError> {
        let body = message.fill(&self.template, &self.environment)?;
        let headers = expand(&self.spec.headers, &self.environment)?;
        let request = self.client.post(self.url()?).headers(headers).json(&body);
        let limit = Duration::from_millis(self.spec.timeout_ms.max(1));
        exchange(request, &self.clock, limit).await.map(drop)
    }

    fn url(&self) -> Result<Url, NotifyError> {
        let variable = &self.spec.url_env;
        let url = match variable.as_str() {
            "" => self.spec.url.clone(),
            _ => (self.environment)(variable).ok_or_else(|| {
                NotifyError::Failed(format!(
                    "the environment variable `{variable}` is missing on this replica; set it and start the replica again"
                ))
            })?,
        };
        // The message never repeats it: it may be a secret.
        Url::parse(url.trim()).map_err(|error| NotifyError::Failed(format!("not a url: {error}")))
    }
}
