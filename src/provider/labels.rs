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

/// Tag for the time at which the launching group was restored from a snapshot, in milliseconds
/// since the Unix epoch. It is absent if the group was never restored. A group that finds a later
/// time than its own has been superseded.
pub const RESTORED: &str = "navarch.restored";
