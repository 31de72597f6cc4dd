use std::sync::Arc;

use super::{
    admission::Admission, deliveries::DeliveryRecorder, eligibility::RestoredHeader,
    registration_limiter::RegistrationLimiter, waiters::Waiters, watchers::Watchers,
};
use crate::compat::incomplete_registrations::IncompleteRegistrations;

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
