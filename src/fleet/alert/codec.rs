//! Snapshot encoding of alerts.

use std::sync::Arc;

use navarch_proto::fleet::AlertRecord;

use super::model::Alert;
use crate::{
    state::FleetState,
    text::stored,
    time::{LogTime, ms_or_zero},
};

impl FleetState {
    pub(crate) fn restore_alert(&mut self, record: &AlertRecord) {
        let alert = from_alert(record);
        self.alerts.insert(Arc::clone(&alert.key), Arc::new(alert));
    }
}

pub(crate) fn to_alert(alert: &Alert) -> AlertRecord {
    AlertRecord {
        key: alert.key.to_string(),
        text: alert.text.to_string(),
        subject: alert.subject.to_string(),
        since_ms: alert.since.as_ms(),
        over_ms: ms_or_zero(alert.over),
        told: alert.told,
    }
}

fn from_alert(record: &AlertRecord) -> Alert {
    Alert {
        key: Arc::from(record.key.as_str()),
        text: stored(&record.text, usize::MAX),
        subject: Arc::from(record.subject.as_str()),
        since: LogTime::from_ms(record.since_ms),
        over: LogTime::optional(record.over_ms),
        told: record.told,
    }
}
