//! Snapshot encoding of spending records and alerts.

use std::sync::Arc;

use navarch_proto::fleet::{AlertRecord, SpendingRecord};

use super::record::RecordError;
use crate::{
    ids::{PoolName, ProviderName},
    model::{Alert, SpendingKey},
    state::FleetState,
    text::{SharedTexts, stored},
    time::{LogTime, ms_or_zero},
};

impl FleetState {
    pub(super) fn restore_spending(&mut self, record: &SpendingRecord) -> Result<(), RecordError> {
        let (key, nano_dollars) = from_spending(record, &mut self.texts)?;
        self.spending.insert(key, nano_dollars);
        Ok(())
    }

    pub(super) fn restore_alert(&mut self, record: &AlertRecord) {
        let alert = from_alert(record);
        self.alerts.insert(Arc::clone(&alert.key), Arc::new(alert));
    }
}

pub(super) fn to_spending(key: &SpendingKey, nano_dollars: u64) -> SpendingRecord {
    SpendingRecord {
        day: key.day,
        pool: key.pool.to_string(),
        provider: key.provider.to_string(),
        nano_dollars,
    }
}

fn from_spending(
    record: &SpendingRecord,
    texts: &mut SharedTexts,
) -> Result<(SpendingKey, u64), RecordError> {
    let key = SpendingKey {
        day: record.day,
        pool: PoolName::shared(texts.share(&record.pool))?,
        provider: ProviderName::shared(texts.share(&record.provider))?,
    };
    Ok((key, record.nano_dollars))
}

pub(super) fn to_alert(alert: &Alert) -> AlertRecord {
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
