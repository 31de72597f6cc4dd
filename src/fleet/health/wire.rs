//! Converts GPU incidents to API messages.

use navarch_proto::api;

use super::gpu_record::GpuIncident;

impl GpuIncident {
    /// Converts the incident to the message used by the API and by snapshots.
    pub fn to_message(&self) -> api::GpuIncident {
        api::GpuIncident {
            kind: self.kind.into(),
            at: Some(self.at.to_timestamp()),
            last_at: Some(self.last_at.to_timestamp()),
            count: self.count,
            node_id: self.node_id.to_string(),
            text: self.text.to_string(),
            gpu: String::new(),
        }
    }
}
