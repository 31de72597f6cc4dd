//! Snapshot encoding of spending records.

use navarch_proto::fleet::SpendingRecord;

use super::model::SpendingKey;
use crate::{
    codec::record::RecordError,
    ids::{PoolName, ProviderName},
    state::FleetState,
    text::SharedTexts,
};

impl FleetState {
    pub(crate) fn restore_spending(&mut self, record: &SpendingRecord) -> Result<(), RecordError> {
        let (key, nano_dollars) = from_spending(record, &mut self.texts)?;
        self.spending.insert(key, nano_dollars);
        Ok(())
    }
}

pub(crate) fn to_spending(key: &SpendingKey, nano_dollars: u64) -> SpendingRecord {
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
