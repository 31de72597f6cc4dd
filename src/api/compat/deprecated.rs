//! Aliases for names from earlier releases.

use crate::{Api, ReplicaAddresses, SecuritySettings, TokenAuthorizer, Tokens};

/// The old name of [`TokenAuthorizer`].
#[deprecated(since = "0.3.0", note = "renamed to `TokenAuthorizer`")]
pub type TokenGate = TokenAuthorizer;

/// The old name of [`SecuritySettings`].
#[deprecated(since = "0.3.0", note = "renamed to `SecuritySettings`")]
pub type Doors = SecuritySettings;

/// The old name of [`ReplicaAddresses`].
#[deprecated(since = "0.3.0", note = "renamed to `ReplicaAddresses`")]
pub type OwnNames = ReplicaAddresses;

impl Api {
    /// The old name of [`Api::set_security_settings`].
    #[deprecated(since = "0.3.0", note = "renamed to `set_security_settings`")]
    pub fn set_doors(&self, settings: SecuritySettings) {
        self.set_security_settings(settings);
    }
}

impl TokenAuthorizer {
    /// The old name of [`TokenAuthorizer::with_browser_hosts`].
    #[deprecated(since = "0.3.0", note = "renamed to `with_browser_hosts`")]
    #[must_use]
    pub fn called(self, addresses: &[&str]) -> Self {
        self.with_browser_hosts(addresses)
    }

    /// The old name of [`TokenAuthorizer::with_replica_addresses`].
    #[deprecated(since = "0.3.0", note = "renamed to `with_replica_addresses`")]
    #[must_use]
    pub fn named(self, addresses: ReplicaAddresses) -> Self {
        self.with_replica_addresses(addresses)
    }

    /// The old name of [`TokenAuthorizer::with_old_tokens`].
    #[deprecated(since = "0.3.0", note = "renamed to `with_old_tokens`")]
    #[must_use]
    pub fn admitting_also(self, old: Tokens) -> Self {
        self.with_old_tokens(old)
    }
}
