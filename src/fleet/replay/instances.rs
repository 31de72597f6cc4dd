//! Launch backoffs and adoption below feature level 2.

use crate::{
    instance::model::Instance, outcome::Refusal, provider::model::Offering, state::FleetState,
};

/// Returns an instance's offering, which has no zone, market or reservation.
pub(crate) fn offering(instance: &Instance) -> Offering {
    instance.backoff_key().into()
}

/// Describes an instance's offering in the event of a backoff.
pub(crate) fn describe_offering(instance: &Instance) -> String {
    format!("{} in {:?}", instance.instance_type, &*instance.region)
}

/// Returns the rejection of an operator's adoption outside adopt mode.
pub(crate) fn adoption_refusal(state: &FleetState) -> Refusal {
    Refusal::precondition(format!(
        "adoption needs feature level 2, and the group is at level {}; upgrade every replica, then run \
             `navarch replica level --raise`",
        state.level()
    ))
}
