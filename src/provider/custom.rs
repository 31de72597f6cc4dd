use std::{collections::BTreeMap, fmt, sync::Arc};

use navarch_proto::fleet::ProviderSpec;

use super::Provider;

/// Builds a custom provider from its configuration, or returns an error message. The factory is
/// called again whenever that configuration changes.
pub type CustomProviderFactory =
    Arc<dyn Fn(&ProviderSpec) -> Result<Arc<dyn Provider>, String> + Send + Sync>;

/// The provider factories of an application that embeds the control plane, keyed by provider name.
/// They are used only for providers with `type: custom`.
#[derive(Clone, Default)]
pub struct CustomProviders(BTreeMap<String, CustomProviderFactory>);

impl CustomProviders {
    /// Registers a factory, replacing any earlier one with the same name.
    pub fn add(&mut self, name: &str, build: CustomProviderFactory) {
        self.0.insert(name.to_owned(), build);
    }

    /// Returns the factory for the named provider.
    pub(super) fn get(&self, name: &str) -> Option<&CustomProviderFactory> {
        self.0.get(name)
    }
}

impl fmt::Debug for CustomProviders {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_set().entries(self.0.keys()).finish()
    }
}
