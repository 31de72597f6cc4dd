use std::{net::IpAddr, path::PathBuf, sync::Arc};

use navarch_config::render;
use navarch_fleet::{FleetState, Instance};
use navarch_host::Clock;
use navarch_proto::fleet::{Bootstrap, PoolSpec};
use navarch_provider::set_up::{boots_agents, set_up};

use super::client::{Remote, Ssh};

/// The SSH client and settings that this replica uses to set up new machines while it is the
/// leader.
pub struct SshAccess {
    pub(crate) remote: Arc<dyn Remote>,
    /// Returns the value of the `{{.ControlPlane}}` template variable.
    control_plane: Box<dyn Fn() -> String + Send + Sync>,
}

impl SshAccess {
    /// Creates an `SshAccess` that runs the system's `ssh` and keeps its files in `folder`.
    pub fn new(
        clock: Clock,
        folder: PathBuf,
        control_plane: impl Fn() -> String + Send + Sync + 'static,
    ) -> Self {
        Self::by(Arc::new(Ssh::new(clock, folder)), control_plane)
    }

    pub(crate) fn by(
        remote: Arc<dyn Remote>,
        control_plane: impl Fn() -> String + Send + Sync + 'static,
    ) -> Self {
        Self { remote, control_plane: Box::new(control_plane) }
    }

    /// Returns why this replica cannot set up the pool's machines. Returns `None` if setup is
    /// possible or not needed.
    pub(crate) fn fault(&self, fleet: &FleetState, pool: &PoolSpec) -> Option<String> {
        let bootstrap = set_up(pool)?;
        if pool.providers.iter().all(|entry| boots_agents(fleet, &entry.name)) {
            return None;
        }
        set_up_fault(bootstrap, self.remote.fault(&bootstrap.ssh_private_key_path))
    }

    /// Returns why the system's `ssh` could not run a pool's setup commands.
    pub fn system_fault(bootstrap: &Bootstrap) -> Option<String> {
        set_up_fault(bootstrap, Ssh::client_fault(&bootstrap.ssh_private_key_path))
    }

    /// Renders a command template for `instance`, whose machine is at `host`.
    pub(crate) fn command(
        &self,
        instance: &Instance,
        host: &str,
        template: &str,
    ) -> Result<String, String> {
        let control_plane = (self.control_plane)();
        if template.contains(".ControlPlane") && !is_loopback(host) && all_loopback(&control_plane)
        {
            return Err(format!(
                "{{{{.ControlPlane}}}} is {control_plane}, which the machine at {host} cannot reach: set \
                 server.external_address on each replica"
            ));
        }
        let value = |name: &str| match name {
            "ControlPlane" => control_plane.clone(),
            "Pool" => instance.pool.to_string(),
            "NodeID" => instance.provider_ref.as_ref().map(ToString::to_string).unwrap_or_default(),
            "Provider" => instance.provider.to_string(),
            "Region" => instance.region.to_string(),
            "InstanceType" => instance.instance_type.to_string(),
            // This arm is never used, because `render` rejects unknown template variables.
            _ => String::new(),
        };
        render(template, value).map_err(|error| error.message)
    }
}

fn set_up_fault(bootstrap: &Bootstrap, of_client: Option<String>) -> Option<String> {
    // A configuration applied by an earlier release may refer to template variables that do not
    // exist.
    let wrong =
        bootstrap.setup_commands.iter().find_map(|one| render(one, |_| String::new()).err());
    let fault = wrong.map(|error| format!("setup_commands: {}", error.message)).or(of_client)?;
    Some(format!("new machines could not be set up: {fault}"))
}

/// Returns whether every URL in a comma-separated list has a loopback host.
fn all_loopback(urls: &str) -> bool {
    let host = |url: &str| url.parse::<http::Uri>().ok()?.host().map(ToOwned::to_owned);
    urls.split(',').all(|url| host(url).is_some_and(|host| is_loopback(&host)))
}

fn is_loopback(host: &str) -> bool {
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An agent that is given a loopback address never registers, and its machine costs money until
    /// the boot timeout.
    #[test]
    fn loopback_only_control_plane_urls_are_detected() {
        for (urls, expected) in [
            ("http://127.0.0.1:50051", true),
            ("http://localhost:1,https://[::1]:2", true),
            ("http://127.0.0.1:1,http://10.0.0.1:1", false),
            ("https://navarch.example", false),
            ("", false),
        ] {
            assert_eq!(all_loopback(urls), expected, "{urls}");
        }
    }
}
