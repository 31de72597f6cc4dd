//! The tags that Navarch puts on every machine, so that the machine can be found even if a launch
//! response or the fleet state is lost.

/// Tag for the cluster that launched the machine. A cluster never modifies machines that lack its
/// ID in this tag.
pub const CLUSTER: &str = "navarch.cluster";

/// Tag for the pool that the machine belongs to.
pub const POOL: &str = "navarch.pool";

/// Tag for the machine's `InstanceId`, which is also the launch request's idempotency key.
pub const INSTANCE: &str = "navarch.instance";

/// Tag for the provider's configured name. A simulated agent registers its node with this name.
pub const PROVIDER: &str = "navarch.provider";

/// Tag for the time at which the group that launched the machine was restored from a snapshot, in
/// milliseconds since the Unix epoch. The tag is absent if the group was never restored. If a group
/// finds a machine with a later restore time, a newer restore has superseded that group.
pub const RESTORED: &str = "navarch.restored";
