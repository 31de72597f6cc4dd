/// Name prefix of the instances that the test launches outside Navarch.
pub(super) const PLANTED: &str = "planted-";
