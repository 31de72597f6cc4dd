use crate::fleet::ProviderSpec;

impl ProviderSpec {
    /// Returns whether the provider is in observe mode, in which Navarch launches, repairs and
    /// terminates nothing.
    pub fn observes(&self) -> bool {
        self.options.get("mode").is_some_and(|mode| mode == "observe")
    }
}
