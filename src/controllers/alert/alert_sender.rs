use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_analysis::Severity;
use navarch_fleet::{Alert, FleetState};
use navarch_notify::{AlertMessage, AlertWebhook, NotifyError};
use navarch_proto::fleet::{NotificationsSpec, RecordAlert, proposal::Kind, record_alert::Step};
use navarch_store::leader::{Controller, LeaderSession, Report};

const NAME: &str = "notifications";
const PERIOD: Duration = Duration::from_secs(5);
/// Retry interval after a webhook call has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Builds the alert webhook from its configuration.
pub type BuildWebhook =
    Arc<dyn Fn(&NotificationsSpec) -> Result<AlertWebhook, NotifyError> + Send + Sync>;

/// The controller that sends undelivered alerts to the webhook. Delivery is at least once: it is
/// recorded in the log afterwards, so a leader crash can cause a duplicate.
pub struct AlertSender {
    build: BuildWebhook,
    cluster: String,
    built: Option<(NotificationsSpec, AlertWebhook)>,
    failing: bool,
    /// Keys of the alerts that the webhook may have received, even if it did not respond.
    tried: BTreeSet<Arc<str>>,
}

impl AlertSender {
    /// Creates the controller. `cluster` identifies this cluster in each notification.
    pub fn new(build: BuildWebhook, cluster: String) -> Self {
        Self { build, cluster, built: None, failing: false, tried: BTreeSet::new() }
    }

    fn webhook(&mut self, spec: &NotificationsSpec) -> Result<&AlertWebhook, NotifyError> {
        if self.built.as_ref().is_none_or(|(known, _)| known != spec) {
            self.built = Some((spec.clone(), (self.build)(spec)?));
        }
        let built = self.built.as_ref().map(|(_, webhook)| webhook);
        built.ok_or_else(|| NotifyError::Failed("no notification webhook is available".to_owned()))
    }

    fn message(&self, fleet: &FleetState, alert: &Alert) -> AlertMessage {
        // Without this note, a resolved alert would read as if the problem were fixed.
        let mut known = fleet.acknowledgments().filter(|_| alert.over.is_some());
        let known = known.find(|one| *one.key == *alert.key || *one.combined_key == *alert.key);
        let note = known.map(|one| format!("acknowledged by {} ({}): ", one.actor, one.reason));
        AlertMessage {
            key: alert.key.to_string(),
            is_resolved: alert.over.is_some(),
            subject: alert.subject.to_string(),
            severity: Severity::of_alert(&alert.key).name().to_owned(),
            text: note.unwrap_or_default() + &alert.text,
            since: alert.since.to_timestamp().to_string(),
            cluster: self.cluster.clone(),
        }
    }
}

#[async_trait]
impl Controller for AlertSender {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        if self.failing { RETRY_INTERVAL } else { PERIOD }
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        self.failing = false;
        let fleet = leader.view().fleet;
        let waiting = fleet.alerts().filter(|alert| !alert.told || alert.over.is_some());
        let spec = fleet.settings().notifications.clone();
        for alert in waiting {
            let is_over = alert.over.is_some();
            let sent = match &spec {
                // A resolved alert is marked as delivered even if no webhook is configured or the
                // alert was never sent, so that it gets removed.
                None if !is_over => continue,
                None => Ok(()),
                Some(_) if is_over && !alert.told && !self.tried.contains(&alert.key) => Ok(()),
                Some(spec) => {
                    self.tried.insert(Arc::clone(&alert.key));
                    let message = self.message(&fleet, alert);
                    match self.webhook(spec) {
                        Ok(_) if leader.check_lease().is_err() => return report,
                        Ok(webhook) => webhook.send(&message).await,
                        Err(error) => Err(error),
                    }
                }
            };
            if let Err(error) = sent {
                self.failing = true;
                report.fail(format!("server.notifications: {error}"));
                // If the webhook rejects one alert, the other alerts are still sent.
                if matches!(error, NotifyError::Refused(_)) {
                    continue;
                }
                return report;
            }
            if is_over {
                self.tried.remove(&alert.key);
            }
            let record = RecordAlert {
                key: alert.key.to_string(),
                step: Step::Told.into(),
                of_end: is_over,
                ..RecordAlert::default()
            };
            if leader.apply_steps([Kind::RecordAlert(record)], &mut report).await.is_break() {
                return report;
            }
        }
        report
    }
}
