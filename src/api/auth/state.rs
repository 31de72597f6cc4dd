use std::sync::OnceLock;

use super::{
    denied_calls::AuthFailures, failed_logins::AuthFailureDelay, warnings::SecuritySettings,
};

/// A replica's security settings and its record of failed authentication.
#[derive(Default)]
pub(crate) struct AuthState {
    pub(crate) settings: OnceLock<SecuritySettings>,
    pub(crate) failures: AuthFailures,
    pub(crate) failure_delay: AuthFailureDelay,
}

impl AuthState {
    /// Returns whether authentication is disabled, which makes every caller an admin.
    pub(crate) fn is_open(&self) -> bool {
        self.settings.get().is_some_and(|settings| settings.open)
    }
}
