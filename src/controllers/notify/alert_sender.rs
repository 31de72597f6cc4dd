use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{Alert, FleetState};
use navarch_notify::{AlertMessage, AlertWebhook, NotifyError};
use navarch_proto::fleet::{NotificationsSpec, RecordAlert, proposal::Kind, record_alert::Step};
use navarch_store::leader::{Controller, LeaderSession, Report};

const NAME: &str = "notifications";
const PERIOD: Duration = Duration::from_secs(5);
/// Between two tries where whoever is to be told does not answer.
const TRY_AGAIN: Duration = Duration::from_secs(30);

/// Makes whoever is told, or says why that cannot be.
pub type BuildWebhook =
    Arc<dyn Fn(&NotificationsSpec) -> Result<AlertWebhook, NotifyError> + Send + Sync>;

/// Tells of alerts that nobody was told of yet. What was told is in the log; a leader that dies in between tells it again.
pub struct AlertSender {
    build: BuildWebhook,
    cluster: String,
    built: Option<(NotificationsSpec, AlertWebhook)>,
    failing: bool,
    /// Whose beginning may have been heard, although no answer came.
    tried: BTreeSet<Arc<str>>,
}

impl AlertSender {
    pub fn new(build: BuildWebhook, cluster: String) -> Self {
        Self { build, cluster, built: None, failing: false, tried: BTreeSet::new() }
    }

    fn webhook(&mut self, spec: &NotificationsSpec) -> Result<&AlertWebhook, NotifyError> {
        if self.built.as_ref().is_none_or(|(known, _)| known != spec) {
            self.built = Some((spec.clone(), (self.build)(spec)?));
        }
        let built = self.built.as_ref().map(|(_, webhook)| webhook);
        built.ok_or_else(|| NotifyError::Failed("there is no webhook".to_owned()))
    }

    fn message(&self, alert: &Alert) -> AlertMessage {
        AlertMessage {
            key: alert.key.to_string(),
            is_resolved: alert.over.is_some(),
            subject: alert.subject.to_string(),
            text: alert.text.to_string(),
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
        if self.failing { TRY_AGAIN } else { PERIOD }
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
            let told = match &spec {
                // What is over is taken off the list, also if there is nobody to tell, or nothing to take back.
                None if !is_over => continue,
                None => Ok(()),
                Some(_) if is_over && !alert.told && !self.tried.contains(&alert.key) => Ok(()),
                Some(spec) => {
                    self.tried.insert(Arc::clone(&alert.key));
                    let message = self.message(alert);
                    match self.webhook(spec) {
                        Ok(_) if leader.check_lease().is_err() => return report,
                        Ok(webhook) => webhook.tell(&message).await,
                        Err(error) => Err(error),
                    }
                }
            };
            if let Err(error) = told {
                self.failing = true;
                report.fail(format!("server.notifications: {error}"));
                // Others may be heard.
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
            if leader.carry_out([Kind::RecordAlert(record)], &mut report).await.is_break() {
                return report;
            }
        }
        report
    }
}
