//! A power switch that records its requests.

use async_trait::async_trait;
use navarch_host::Mutex;
use navarch_provider::{
    ProviderError,
    power::{PowerCycle, PowerSwitch},
};

#[derive(Default)]
pub(crate) struct ScriptedPower(Mutex<Vec<(String, bool)>>);

impl ScriptedPower {
    /// Returns the node of each request since the last call, and whether it may be switched on.
    pub(crate) fn take_requests(&self) -> Vec<(String, bool)> {
        std::mem::take(&mut self.0.lock())
    }
}

#[async_trait]
impl PowerSwitch for ScriptedPower {
    async fn cycle(&self, request: PowerCycle<'_>) -> Result<(), ProviderError> {
        self.0.lock().push((request.node_id.to_owned(), request.may_switch_on));
        Ok(())
    }
}
