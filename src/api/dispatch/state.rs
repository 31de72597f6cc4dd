use std::sync::Arc;

use super::{
    deliveries::DeliveryRecorder, registration_limiter::RegistrationLimiter, waiters::Waiters,
    watchers::Watchers,
};

/// A replica's long polls, event streams, command deliveries and registration slots.
#[derive(Default)]
pub(crate) struct DispatchState {
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) watchers: Arc<Watchers>,
    pub(crate) deliveries: DeliveryRecorder,
    pub(crate) registration_limiter: RegistrationLimiter,
}
