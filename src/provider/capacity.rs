//! Capacity reservations and scheduled machine terminations, as reported by a provider.

/// Capacity that is set aside for the account in one zone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reservation {
    /// The zone that machines must be launched in.
    pub zone: String,
    /// The provider's name for the instance type. Empty if unknown.
    pub instance_type: String,
    /// The number of machines that can still be launched, if known.
    pub free: Option<u32>,
    /// The provider's name for the reservation's state, such as `expired`, if it prevents launches.
    pub closed_state: Option<String>,
    /// When the reservation begins, in Unix milliseconds.
    pub starts_at_ms: Option<u64>,
    /// When the reservation ends, in Unix milliseconds.
    pub ends_at_ms: Option<u64>,
    /// When the provider terminates the reservation's machines, if it does, in Unix milliseconds.
    pub reclaimed_at_ms: Option<u64>,
}

/// The time at which a provider will terminate a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MachineEnd {
    /// The provider's ID for the machine.
    pub machine: String,
    /// The time in Unix milliseconds, or `None` if the machine may run indefinitely.
    pub at_ms: Option<u64>,
    /// The reservation or time limit that expires, such as `Capacity Block cr-0abc`.
    pub cause: String,
}
