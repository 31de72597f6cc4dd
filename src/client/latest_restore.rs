use http::{HeaderMap, HeaderValue};
use navarch_proto::{lineage::HEADER, peer::Lineage};
use tokio::sync::watch;

/// The latest restore that a replica has named to this client. Requests repeat it, so that the
/// replicas of an earlier group refuse them.
#[derive(Debug, Default)]
pub(super) struct LatestRestore(watch::Sender<Option<HeaderValue>>);

impl LatestRestore {
    pub(super) fn get(&self) -> Option<HeaderValue> {
        self.0.borrow().clone()
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Option<HeaderValue>> {
        self.0.subscribe()
    }

    /// Records the restore that a response names, if any.
    pub(super) fn observe(&self, headers: &HeaderMap) {
        if let Some(value) =
            headers.get(HEADER).filter(|value| self.0.borrow().as_ref() != Some(value))
        {
            self.record(value.as_bytes());
        }
    }

    /// Records `value`, unless it is malformed or an earlier restore of the same fleet.
    pub(super) fn record(&self, value: &[u8]) {
        let (Some(new), Ok(value)) = (Lineage::from_header(value), HeaderValue::from_bytes(value))
        else {
            return;
        };
        self.0.send_if_modified(|latest| {
            let known = latest.as_ref().and_then(|known| Lineage::from_header(known.as_bytes()));
            let is_news = known.is_none_or(|known| known != new && !known.supersedes(&new));
            if is_news {
                *latest = Some(value);
            }
            is_news
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_never_forgets_a_restore_for_an_earlier_one_of_the_same_fleet() {
        let latest = LatestRestore::default();
        for (named, kept) in
            [("5/a", "5/a"), ("4/a", "5/a"), ("x", "5/a"), ("6/a", "6/a"), ("1/b", "1/b")]
        {
            latest.record(named.as_bytes());
            assert_eq!(latest.get().unwrap(), kept, "after {named}");
        }
    }
}
