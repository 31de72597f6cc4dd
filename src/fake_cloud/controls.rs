use std::sync::{Arc, Weak};

use navarch_provider::fake::CloudFault;

use super::{
    audit_log::AuditLogClosed,
    cloud_state::{CloudState, Kill},
    inner::Asked,
};

/// The levers of a fake cloud that runs in this process: what `/v1/admin` offers, and droughts. They keep nothing
/// alive: once the cloud has stopped, they answer that its ledger is closed.
#[derive(Clone)]
pub struct Controls {
    estate: Weak<CloudState>,
}

impl Controls {
    pub(super) fn new(estate: &Arc<CloudState>) -> Self {
        Self { estate: Arc::downgrade(estate) }
    }

    /// Stops a machine's agent; the machine stays rented.
    ///
    /// # Errors
    ///
    /// The ledger cannot be written any more.
    pub async fn silence(&self, id: &str) -> Result<(), AuditLogClosed> {
        self.estate()?.kill(&asked(id), id, Kill::Stays).await.map(drop)
    }

    /// Makes a machine disappear, and its agent with it.
    ///
    /// # Errors
    ///
    /// The ledger cannot be written any more.
    pub async fn vanish(&self, id: &str) -> Result<(), AuditLogClosed> {
        self.estate()?.kill(&asked(id), id, Kill::Vanishes).await.map(drop)
    }

    /// Boots the agent of a live machine again where it does not run.
    ///
    /// # Errors
    ///
    /// The ledger cannot be written any more.
    pub async fn revive(&self, id: &str) -> Result<(), AuditLogClosed> {
        if self.is_on(id) == Some(false) {
            self.estate()?.revive(&asked(id), id).await?;
        }
        Ok(())
    }

    /// Whether the agent of a live machine runs or boots; none: there is no such machine.
    pub fn is_on(&self, id: &str) -> Option<bool> {
        self.estate.upgrade()?.is_on(id)
    }

    /// Begins or ends an outage of capacity, of one instance type or of all: orders are refused. The end of an outage of
    /// all types ends every other outage.
    ///
    /// # Errors
    ///
    /// The cloud has stopped.
    pub fn set_capacity_outage(
        &self,
        instance_type: Option<&str>,
        dry: bool,
    ) -> Result<(), AuditLogClosed> {
        self.estate()?.lock().cloud.set_capacity_outage(instance_type, dry);
        Ok(())
    }

    /// Has a fault of the whole cloud begin or end.
    ///
    /// # Errors
    ///
    /// The cloud has stopped.
    pub fn set_fault(&self, fault: Option<CloudFault>) -> Result<(), AuditLogClosed> {
        self.estate()?.lock().cloud.set_fault(fault);
        Ok(())
    }

    /// The old name of [`Self::set_capacity_outage`].
    ///
    /// # Errors
    ///
    /// The cloud has stopped.
    #[deprecated(since = "0.2.0", note = "renamed to `set_capacity_outage`")]
    pub fn set_drought(
        &self,
        instance_type: Option<&str>,
        dry: bool,
    ) -> Result<(), AuditLogClosed> {
        self.set_capacity_outage(instance_type, dry)
    }

    fn estate(&self) -> Result<Arc<CloudState>, AuditLogClosed> {
        self.estate.upgrade().ok_or(AuditLogClosed)
    }
}

/// As the ledger shows it.
fn asked(id: &str) -> Asked {
    Asked {
        method: "POST".to_owned(),
        instance_id: Some(id.to_owned()),
        caller: "fake-cloud (controls)".to_owned(),
        ..Asked::default()
    }
}
