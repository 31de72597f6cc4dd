use std::sync::{Arc, Weak};

use navarch_provider::fake::CloudFault;

use super::{
    audit_log::AuditLogClosed,
    cloud_state::{CloudState, Kill},
    inner::RequestInfo,
};

/// Fault injection handle for an in-process fake cloud. It offers the `/v1/admin` operations and
/// capacity outages. The handle does not keep the cloud alive, and returns `AuditLogClosed` after
/// the cloud has stopped.
#[derive(Clone)]
pub struct Controls {
    cloud_state: Weak<CloudState>,
}

impl Controls {
    pub(super) fn new(cloud_state: &Arc<CloudState>) -> Self {
        Self { cloud_state: Arc::downgrade(cloud_state) }
    }

    /// Stops a machine's agent. The machine keeps running.
    ///
    /// # Errors
    ///
    /// Fails if the audit log is closed.
    pub async fn silence(&self, id: &str) -> Result<(), AuditLogClosed> {
        self.cloud_state()?.kill(&request_info(id), id, Kill::Stays).await.map(drop)
    }

    /// Makes a machine disappear and stops its agent.
    ///
    /// # Errors
    ///
    /// Fails if the audit log is closed.
    pub async fn vanish(&self, id: &str) -> Result<(), AuditLogClosed> {
        self.cloud_state()?.kill(&request_info(id), id, Kill::Vanishes).await.map(drop)
    }

    /// Restarts the agent of a live machine if it is stopped.
    ///
    /// # Errors
    ///
    /// Fails if the audit log is closed.
    pub async fn revive(&self, id: &str) -> Result<(), AuditLogClosed> {
        if self.is_on(id) == Some(false) {
            self.cloud_state()?.revive(&request_info(id), id).await?;
        }
        Ok(())
    }

    /// Returns whether the machine's agent is running or booting, or `None` if there is no such
    /// live machine.
    pub fn is_on(&self, id: &str) -> Option<bool> {
        self.cloud_state.upgrade()?.is_on(id)
    }

    /// Starts or ends a capacity outage for one instance type or for all. Launch requests fail
    /// during an outage. Ending the outage for all types also ends every per-type outage.
    ///
    /// # Errors
    ///
    /// Fails if the cloud has stopped.
    pub fn set_capacity_outage(
        &self,
        instance_type: Option<&str>,
        dry: bool,
    ) -> Result<(), AuditLogClosed> {
        self.cloud_state()?.lock().cloud.set_capacity_outage(instance_type, dry);
        Ok(())
    }

    /// Sets or clears a cloud-wide fault.
    ///
    /// # Errors
    ///
    /// Fails if the cloud has stopped.
    pub fn set_fault(&self, fault: Option<CloudFault>) -> Result<(), AuditLogClosed> {
        self.cloud_state()?.lock().cloud.set_fault(fault);
        Ok(())
    }

    fn cloud_state(&self) -> Result<Arc<CloudState>, AuditLogClosed> {
        self.cloud_state.upgrade().ok_or(AuditLogClosed)
    }
}

/// Returns the request metadata that the audit log records for an in-process call.
fn request_info(id: &str) -> RequestInfo {
    RequestInfo {
        method: "POST".to_owned(),
        instance_id: Some(id.to_owned()),
        caller: "fake-cloud (controls)".to_owned(),
        ..RequestInfo::default()
    }
}
