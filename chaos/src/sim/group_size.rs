/// Number of replicas in a simulated group.
pub(super) const REPLICAS: usize = 3;
