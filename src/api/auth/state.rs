use std::sync::OnceLock;

use super::{
    denied_calls::AuthFailures, failed_logins::AuthFailureDelay, warnings::SecuritySettings,
};

/// A replica's security settings and its record of failed authentication.
#[derive(Default)]
pub(crate) struct AuthState {
    pub(crate) settings: OnceLock<SecuritySettings>,
    pub(crate) identity: OnceLock<navarch_identity::IdentityProviders>,
    pub(crate) failures: AuthFailures,
    pub(crate) failure_delay: AuthFailureDelay,
}

impl AuthState {
    /// Counts a failed sign-in, and delays the response if the client's address fails often.
    pub(crate) async fn penalize(
        &self,
        from: Option<std::net::IpAddr>,
        clock: &navarch_host::Clock,
    ) {
        self.failures.note(from);
        if let Some(from) = from {
            clock.sleep(self.failure_delay.delay(from, clock.now())).await;
        }
    }

    /// Returns whether an agent may replace the secret of a silent node.
    pub(crate) fn allows_stateless_nodes(&self) -> bool {
        self.settings.get().is_some_and(|settings| settings.access.allow_stateless_nodes)
    }

    /// Returns whether this replica sends no secret to another machine unencrypted.
    pub(crate) fn refuses_plaintext_outbound(&self) -> bool {
        self.settings.get().is_some_and(|settings| !settings.access.allow_plaintext_outbound)
    }

    /// Returns whether authentication is disabled, which makes every admitted caller an admin.
    pub(crate) fn is_open(&self) -> bool {
        self.settings.get().is_some_and(|settings| settings.open)
    }
}
