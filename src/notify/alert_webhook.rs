use std::time::Duration;

use navarch_config::AlertTemplate;
use navarch_host::{Clock, Environment};
use navarch_outbound::Trust;
use navarch_proto::fleet::NotificationsSpec;
use reqwest::{Client, Url};

use super::{NotifyError, alert_message::AlertMessage, exchange::exchange, headers::expand};

/// The webhook that receives alerts for operators.
pub struct AlertWebhook {
    spec: NotificationsSpec,
    template: AlertTemplate,
    client: Client,
    clock: Clock,
    environment: Environment,
}

impl AlertWebhook {
    /// Creates the webhook client without connecting.
    ///
    /// # Errors
    ///
    /// Returns an error if the template is invalid or the HTTP client cannot be created.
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
            client: client.map_err(|why| {
                NotifyError::Failed(format!("cannot create the HTTP client: {why}"))
            })?,
            spec,
            clock,
            environment,
        })
    }

    /// Sends one alert, without retrying.
    pub async fn send(&self, message: &AlertMessage) -> Result<(), NotifyError> {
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
                    "the environment variable `{variable}` is missing on this replica; set it \
                     and restart the replica"
                ))
            })?,
        };
        // The error omits the URL, because it may contain a secret.
        Url::parse(url.trim()).map_err(|error| NotifyError::Failed(format!("invalid URL: {error}")))
    }
}
