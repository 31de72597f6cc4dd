//! Snapshot encoding of launch backoffs.

use navarch_proto::fleet;

use super::model::{Backoff, BackoffKey, Offering};
use crate::{codec::record::RecordError, ids::ProviderName, text::SharedTexts, time::LogTime};

pub(crate) fn to_backoff(offering: &Offering, backoff: Backoff) -> fleet::CapacityBackoff {
    let Offering { key, zone, market, reservation, pool } = offering;
    fleet::CapacityBackoff {
        zone: zone.to_string(),
        market: market.to_string(),
        reservation: reservation.to_string(),
        pool: pool.to_string(),
        provider: key.provider.to_string(),
        region: key.region.to_string(),
        instance_type: key.instance_type.to_string(),
        until_ms: backoff.until.as_ms(),
        failures: backoff.failures,
        bad_gpu: backoff.bad_gpu,
    }
}

pub(crate) fn from_backoff(
    record: &fleet::CapacityBackoff,
    texts: &mut SharedTexts,
) -> Result<(Offering, Backoff), RecordError> {
    let key = BackoffKey {
        provider: ProviderName::shared(texts.share(&record.provider))?,
        region: texts.share(&record.region),
        instance_type: texts.share(&record.instance_type),
    };
    let backoff = Backoff {
        until: LogTime::from_ms(record.until_ms),
        failures: record.failures,
        bad_gpu: record.bad_gpu,
    };
    let [zone, market, reservation, pool] =
        [&record.zone, &record.market, &record.reservation, &record.pool]
            .map(|text| texts.share(text));
    Ok((Offering { key, zone, market, reservation, pool }, backoff))
}
