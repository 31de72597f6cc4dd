//! The names of earlier releases.

use crate::{notify::notifiers::NotifierFactory, provider::providers::ProviderFactory};

/// The old name of [`ProviderFactory`].
#[deprecated(since = "0.3.0", note = "renamed to `ProviderFactory`")]
pub type Build = ProviderFactory;

/// The old name of [`NotifierFactory`].
#[deprecated(since = "0.3.0", note = "renamed to `NotifierFactory`")]
pub type BuildChannels = NotifierFactory;
