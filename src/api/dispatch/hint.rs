use http::HeaderValue;
use navarch_cluster::{Replica, ReplicaId};
use navarch_host::Mutex;

/// Caches the leader's API address, which is added to every response. The address is looked up once
/// per leader.
#[derive(Debug, Default)]
pub(crate) struct LeaderHint {
    known: Mutex<Option<(ReplicaId, HeaderValue)>>,
}

impl LeaderHint {
    /// Returns the current leader's public address, if the leader is known and has one.
    pub(crate) fn get(&self, replica: &Replica) -> Option<HeaderValue> {
        let leader = replica.leadership().borrow().leader?;
        let mut known = self.known.lock();
        if let Some((id, address)) = known.as_ref()
            && *id == leader
        {
            return Some(address.clone());
        }
        let status = replica.status();
        let info = status.replicas.into_iter().find(|replica| replica.id == leader)?;
        let address =
            HeaderValue::try_from(info.public_address).ok().filter(|one| !one.is_empty())?;
        *known = Some((leader, address.clone()));
        Some(address)
    }
}
