use crate::ProviderError;

/// The reason why a simulated cloud rejected a launch request. A rejected request has no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The launch request is malformed or invalid.
    #[error("{0}")]
    Invalid(String),
    /// The idempotency key was used before with a different body.
    #[error("idempotency key {0:?} was used before with another body")]
    Mismatch(String),
    /// All machines of the requested type are in use.
    #[error("all {capacity} machines of type {instance_type:?} are in use")]
    NoCapacity {
        /// The requested instance type.
        instance_type: String,
        /// The cloud's capacity for that type.
        capacity: u32,
    },
    /// The requested type has a capacity outage.
    #[error("instance type {0:?} is out of capacity")]
    SoldOut(String),
    /// The account has reached its machine quota.
    #[error("the account has reached its quota of {0} machines")]
    Quota(usize),
}

impl From<Refusal> for ProviderError {
    fn from(refusal: Refusal) -> Self {
        let message = refusal.to_string();
        match refusal {
            Refusal::Invalid(_) => Self::Invalid(message),
            Refusal::Mismatch(_) => Self::Ambiguous(message),
            Refusal::NoCapacity { .. } | Refusal::SoldOut(_) => Self::Capacity(message),
            Refusal::Quota(_) => Self::Quota(message),
        }
    }
}
