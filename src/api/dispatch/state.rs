use std::sync::Arc;

use super::{
    deliveries::DeliveryRecorder, registration_limiter::RegistrationLimiter, waiters::Waiters,
    watchers::Watchers,
};

/// A replica's in-memory state for agents' long polls, event streams, delivered commands and the
/// rate limit on node registrations.
#[derive(Default)]
pub(crate) struct DispatchState {
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) watchers: Arc<Watchers>,
    pub(crate) deliveries: DeliveryRecorder,
    pub(crate) registration_limiter: RegistrationLimiter,
}
