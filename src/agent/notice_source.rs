//! The address of the cloud's instance metadata service.

use navarch_host::Clock;

use super::{
    notice_dates::NoticeDates,
    notice_reader::{Cloud, NoticeReader},
};

/// The cloud's instance metadata service, which announces interruptions and maintenance. It is
/// reachable only from the machine itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoticeSource {
    pub(super) cloud: Cloud,
    pub(super) url: String,
}

impl NoticeSource {
    /// The metadata service of AWS.
    pub fn aws() -> Self {
        Self { cloud: Cloud::Aws, url: "http://169.254.169.254".to_owned() }
    }

    /// The metadata service of Google Cloud.
    pub fn gcp() -> Self {
        Self { cloud: Cloud::Gcp, url: "http://metadata.google.internal".to_owned() }
    }

    /// Returns the provider's ID for this machine.
    pub(super) async fn machine_id(&self, clock: &Clock) -> Result<String, String> {
        let dates = NoticeDates::default();
        NoticeReader::new(self.cloud, &self.url, clock.clone(), dates)?.machine_id().await
    }

    /// Overrides the metadata service's URL, for example to use a proxy.
    #[must_use]
    pub fn at(self, url: impl Into<String>) -> Self {
        Self { url: url.into(), ..self }
    }
}
