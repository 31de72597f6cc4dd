//! The top level of a configuration file. Its blocks depend on each other, so `load` reads them.
//! `diff` compares providers and pools one by one.

use navarch_proto::fleet::FleetSpec;

use crate::{
    access::identity::IDENTITY,
    group::replica::CLUSTER,
    instance::INSTANCE_MANAGER,
    key::{block::keys, declaration::Key},
    pool::{POOL, POOL_DEFAULTS},
    provider::PROVIDER,
    server::{self, SERVER},
};

keys! {
    /// The top level of a configuration file.
    pub(crate) static FILE: FleetSpec = "file" {
        /// The API port, and settings of the whole fleet.
        server: Key::new(SERVER.name).write(server::write).diff(server::diff);
        /// Single sign-on.
        identity: IDENTITY.optional().write(|all| IDENTITY.write(all.as_ref()?).nonempty())
            => settings;
        /// Timeouts of instances, and orphans.
        instance_manager: INSTANCE_MANAGER.optional() => settings;
        /// Sources of machines, by name.
        providers: PROVIDER.named(|one| &one.name).diff(|_, _, _| ()) => providers;
        /// Pools, by name.
        pools: POOL.named(|one| &one.name).diff(|_, _, _| ()) => pools;
        /// Values for pools that omit these keys.
        defaults: Key::new(POOL_DEFAULTS.name);
        /// This replica and its peers.
        cluster: Key::new(CLUSTER.name);
    }
}
