use std::sync::{Arc, OnceLock};

use http::HeaderValue;

use super::{
    admission::Admission, deliveries::DeliveryRecorder, registration_limiter::RegistrationLimiter,
    waiters::Waiters, watchers::Watchers,
};
use crate::agent::incomplete_registrations::IncompleteRegistrations;

/// A replica's in-memory state for agents' long polls, event streams, delivered commands and node
/// registrations.
#[derive(Default)]
pub(crate) struct DispatchState {
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) watchers: Arc<Watchers>,
    pub(crate) restored: RestoredHeader,
    pub(crate) deliveries: DeliveryRecorder,
    pub(crate) admission: Admission,
    pub(crate) registration_limiter: RegistrationLimiter,
    pub(crate) incomplete_registrations: IncompleteRegistrations,
}

/// The value of the header [`navarch_proto::lineage::HEADER`], which only a restored group sends.
#[derive(Debug, Default)]
pub(crate) struct RestoredHeader(pub(super) OnceLock<HeaderValue>);

impl RestoredHeader {
    pub(super) fn get(&self) -> Option<&HeaderValue> {
        self.0.get()
    }
}
