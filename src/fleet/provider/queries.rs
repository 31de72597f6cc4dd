//! Launch backoffs per offering (instance type, location and market), after a provider's rejection.

use std::sync::Arc;

use navarch_proto::fleet::FailureKind;

use super::model::{Backoff, BackoffKey, Offering};
use crate::{
    instance::{model::Instance, state::InstanceState},
    replay::{self, feature::Feature},
    state::FleetState,
    time::LogTime,
};

impl Instance {
    pub(crate) fn backoff_key(&self) -> BackoffKey {
        BackoffKey {
            provider: self.provider.clone(),
            region: Arc::clone(&self.region),
            instance_type: Arc::clone(&self.instance_type),
        }
    }
}

impl FleetState {
    /// Returns the offering (instance type, location and market) in an instance's launch request.
    pub fn offering_of(&self, instance: &Instance) -> Offering {
        if !self.supports(Feature::Markets) {
            return replay::instances::offering(instance);
        }
        let place = instance.launch_place();
        Offering {
            key: BackoffKey { region: place.region, ..instance.backoff_key() },
            zone: place.zone,
            market: Arc::clone(&instance.market),
            reservation: Arc::clone(&instance.reservation),
            pool: instance.pool.as_str().into(),
        }
    }

    /// Returns which launches (type, location, market) to pause when an instance fails with `kind`.
    pub(crate) fn closed_by(&self, instance: &Instance, kind: FailureKind) -> Offering {
        let (asked, any) = (self.offering_of(instance), Arc::default);
        match kind {
            FailureKind::BadGpu => instance.backoff_key().into(),
            // An invalid request pauses only its own pool, whose image or template may be at fault.
            FailureKind::Invalid => asked,
            // Launches pause in all zones and pools, because these share quotas and credentials.
            FailureKind::Quota | FailureKind::Refused => {
                Offering { zone: any(), pool: any(), ..asked }
            }
            _ => Offering { pool: any(), ..asked },
        }
    }

    /// Returns the backoff for `offering` that ends last, even if expired, and the offering whose
    /// rejection caused it. A backoff caused by a quarantined GPU applies to all launches of the
    /// same provider and instance type that request the same region or no region.
    pub fn backoff_of(&self, offering: &Offering) -> Option<(&Offering, Backoff)> {
        let key = &offering.key;
        let applies = |(closed, backoff): &(&Offering, Backoff)| {
            let is_alike = (&closed.key.provider, &closed.key.instance_type)
                == (&key.provider, &key.instance_type)
                && (key.region.is_empty() || key.region == closed.key.region);
            match backoff.bad_gpu {
                true => is_alike,
                false if self.supports(Feature::Markets) => closed.covers(offering),
                false => closed.key == *key,
            }
        };
        // The backoff that ends last wins. A tie goes to the one for exactly the requested region.
        let rank = |(closed, backoff): &(&Offering, Backoff)| (backoff.until, closed.key == *key);
        self.offering_backoffs().filter(applies).max_by_key(rank)
    }

    /// Returns all capacity backoffs, including expired ones.
    pub fn offering_backoffs(&self) -> impl Iterator<Item = (&Offering, Backoff)> {
        self.backoffs.iter().map(|(offering, backoff)| (offering, *backoff))
    }

    /// Returns the last instance whose rejected launch caused this backoff, if it is still stored.
    fn last_refused(&self, closed: &Offering) -> Option<&Arc<Instance>> {
        let is_refused = |one: &&Arc<Instance>| {
            one.provider_ref.is_none()
                && one.provider == closed.key.provider
                && self.closed_by(one, one.failure) == *closed
        };
        let refused = self.instances_in_state(InstanceState::Failed).filter(is_refused);
        refused.max_by_key(|one| one.state_since)
    }

    /// Returns the provider's error for the launch that put an offering in backoff, if still known.
    pub fn refusal_of(&self, closed: &Offering) -> Option<&str> {
        let refused = self.last_refused(closed).map(|one| &*one.status_message);
        refused.filter(|words| !words.is_empty())
    }

    /// Returns the failure kind of the launch that put an offering in backoff, if still known.
    pub fn refusal_kind(&self, closed: &Offering) -> Option<FailureKind> {
        self.last_refused(closed).map(|one| one.failure)
    }

    /// Returns whether launches of an offering are in backoff for lack of capacity or quota.
    pub fn lacks_capacity(&self, offering: &Offering, now: LogTime) -> bool {
        let held = self.backoff_of(offering).filter(|(_, backoff)| backoff.until > now);
        let kind = held.and_then(|(closed, _)| self.refusal_kind(closed));
        matches!(kind, Some(FailureKind::Capacity | FailureKind::Quota))
    }

    /// Returns the backoff that applies to on-demand launches that name no zone.
    pub fn backoff(&self, key: &BackoffKey) -> Option<Backoff> {
        self.backoff_of(&key.clone().into()).map(|(_, backoff)| backoff)
    }

    /// Returns all capacity backoffs, keyed only by provider, region and instance type.
    pub fn backoffs(&self) -> impl Iterator<Item = (&BackoffKey, Backoff)> {
        self.offering_backoffs().map(|(offering, backoff)| (&offering.key, backoff))
    }

    /// Returns whether on-demand launches without a zone are paused for lack of capacity or quota.
    pub fn is_sold_out(&self, key: &BackoffKey, now: LogTime) -> bool {
        self.lacks_capacity(&key.clone().into(), now)
    }

    pub(crate) fn clear_backoffs(&mut self, is_over: impl Fn(&Offering, Backoff) -> bool) {
        let over = self.offering_backoffs().filter(|(closed, backoff)| is_over(closed, *backoff));
        for closed in over.map(|(closed, _)| closed.clone()).collect::<Vec<_>>() {
            self.backoffs.remove(&closed);
        }
    }
}
