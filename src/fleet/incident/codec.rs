//! Converts incidents and their totals to and from snapshot records.

use std::sync::Arc;

use navarch_proto::fleet::{
    IncidentHeader, IncidentItem, IncidentRecord, LedgerAccount, LedgerAmounts, LedgerEntry,
    incident_item::Item,
};

use super::{
    ledger::{Account, Amounts, Entry},
    model::{IncidentClass, IncidentId},
    table::{IncidentTable, Record},
};
use crate::{codec::record::RecordError, time::LogTime};

pub(super) fn to_account(account: &Account) -> LedgerAccount {
    LedgerAccount {
        pool: account.pool.to_string(),
        provider: account.provider.to_string(),
        instance_type: account.instance_type.to_string(),
        class: account.class.map_or("", IncidentClass::name).to_owned(),
        fault: account.fault.to_string(),
    }
}

fn to_amounts([nodes, gpus, waiting_gpus, unpriced_gpus, price]: Amounts) -> LedgerAmounts {
    LedgerAmounts { nodes, gpus, waiting_gpus, unpriced_gpus, price }
}

pub(super) fn from_amounts(amounts: Option<LedgerAmounts>) -> Amounts {
    let one = amounts.unwrap_or_default();
    [one.nodes, one.gpus, one.waiting_gpus, one.unpriced_gpus, one.price]
}

fn clamped(ms: u64) -> u64 {
    LogTime::from_ms(ms).as_ms()
}

impl IncidentTable {
    pub(super) fn shared_account(&mut self, account: Option<&LedgerAccount>) -> Account {
        account.map_or_else(Account::default, |account| Account {
            pool: self.texts.share(&account.pool),
            provider: self.texts.share(&account.provider),
            instance_type: self.texts.share(&account.instance_type),
            class: IncidentClass::named(&account.class),
            fault: self.texts.share(&account.fault),
        })
    }

    pub(crate) fn items(&self) -> impl Iterator<Item = IncidentItem> {
        let header = IncidentHeader {
            last_incident: self.last,
            since_ms: self.ledger.since_ms,
            exact_since_ms: self.ledger.exact_since_ms,
            observed_since_ms: self.observed_since_ms,
            dropped_until_ms: self.dropped_until_ms,
        };
        let daily = self.ledger.daily.len();
        let entries = self.ledger.entries().enumerate();
        let entries = entries.map(move |(index, (at_ms, account, entry))| LedgerEntry {
            account: Some(to_account(account)),
            at_ms,
            is_daily: index < daily,
            change: Some(to_amounts(entry.change)),
            delay: Some(to_amounts(entry.delay)),
            faults: entry.faults,
            outages: entry.outages,
        });
        // A pool's view shares the whole table, but must not reveal the other pools.
        let is_whole = self.scope.is_all();
        (header != IncidentHeader::default())
            .then_some(Item::Header(header))
            .into_iter()
            .chain(self.all().map(|one| Item::Record(one.message())))
            .chain(self.silences.values().cloned().map(Item::Silence))
            .chain(entries.map(Item::Entry))
            .chain(self.counters.values().map(|one| Item::Counter((**one).clone())))
            .take_while(move |_| is_whole)
            .map(|item| IncidentItem { item: Some(item) })
    }

    pub(crate) fn restore(&mut self, item: IncidentItem) -> Result<(), RecordError> {
        let unknown = || RecordError::Other("unknown kind of incident record".to_owned());
        match item.item.ok_or_else(unknown)? {
            Item::Header(header) => {
                self.last = header.last_incident.min(u64::MAX >> 1).max(self.last);
                self.ledger.since_ms = clamped(header.since_ms);
                self.ledger.exact_since_ms = clamped(header.exact_since_ms);
                self.observed_since_ms = clamped(header.observed_since_ms);
                self.dropped_until_ms = clamped(header.dropped_until_ms);
            }
            Item::Record(record) => self.restore_record(record)?,
            Item::Silence(silence) => drop(self.silences.insert(silence.node_id.clone(), silence)),
            Item::Entry(one) => {
                let account = self.shared_account(one.account.as_ref());
                let key = (clamped(one.at_ms), self.ledger.share(account));
                let (change, delay) = (from_amounts(one.change), from_amounts(one.delay));
                let entry = Entry { change, delay, faults: one.faults, outages: one.outages };
                let ledger = &mut self.ledger;
                let entries = if one.is_daily { &mut ledger.daily } else { &mut ledger.exact };
                entries.insert(key, Arc::new(entry));
            }
            Item::Counter(one) => {
                let key = [&one.pool, &one.class, &one.fault].map(String::clone);
                self.counters.insert(key, Arc::new(one));
            }
        }
        Ok(())
    }

    fn restore_record(&mut self, record: IncidentRecord) -> Result<(), RecordError> {
        let incident = record.incident.unwrap_or_default();
        let id: IncidentId = incident.id.parse().map_err(RecordError::Other)?;
        let is_second = incident.ended_at.is_none() && self.open_of(&incident.node_id).is_some();
        if id.0 > self.last || self.get(id).is_some() || is_second {
            return Err(RecordError::Other(format!(
                "incident {id} is a duplicate or out of range"
            )));
        }
        self.put(Record { id, incident, phases: record.phases, opened_ms: record.opened_ms });
        Ok(())
    }
}
