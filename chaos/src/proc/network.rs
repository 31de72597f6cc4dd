use super::{
    Group, ReplicaPaths,
    group::MAX_REPLICAS,
    links::{LinkEndpoint, Links},
};
use crate::error::ChaosError;

/// Number of ports reserved for the replicas and the fake cloud. In the group's port list, the
/// proxies' ports come after these.
const PROCESS_PORTS: usize = 2 * MAX_REPLICAS + 1;

impl Group {
    /// Returns the proxies between the processes, if the group was started with them.
    pub fn links(&mut self) -> Option<&mut Links> {
        self.links.as_mut()
    }

    /// Returns the `host:port` at which replicas reach the fake cloud.
    pub(super) fn cloud_address_for_replicas(&self) -> String {
        match self.links {
            None => self.cloud_address(),
            Some(_) => format!("127.0.0.1:{}", self.ports[PROCESS_PORTS + 2 * MAX_REPLICAS]),
        }
    }

    pub(super) fn start_links(&mut self) -> Result<(), ChaosError> {
        if !self.options.linked {
            return Ok(());
        }
        let mut links = Links::new(&self.host);
        if self.options.cloud.is_some() {
            let port = self.ports[PROCESS_PORTS + 2 * MAX_REPLICAS];
            links.open(port, LinkEndpoint::Cloud, &self.cloud_address())?;
        }
        self.links = Some(links);
        Ok(())
    }

    /// Starts the client and peer proxies of replica `index`.
    pub(super) fn open_links(
        &mut self,
        index: usize,
        paths: &ReplicaPaths,
    ) -> Result<(), ChaosError> {
        let at = PROCESS_PORTS + 2 * index;
        let (port, peer_port) = (self.ports[at], self.ports[at + 1]);
        let Some(links) = &mut self.links else { return Ok(()) };
        let callee = LinkEndpoint::Replica(index);
        links.open(port, callee, &paths.address)?;
        links.open(peer_port, callee, &paths.peer_address)
    }

    pub(super) fn enter(&self, id: Option<u32>, party: LinkEndpoint) {
        if let (Some(links), Some(id)) = (&self.links, id) {
            links.enter(id, party);
        }
    }
}
