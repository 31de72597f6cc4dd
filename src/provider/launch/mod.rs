//! Launch planning for a pool, shared by the provisioner and the `provider check` command.
//!
//! | File | Contents |
//! |---|---|
//! | `place.rs` | The places where a pool may launch, and the request for one of them |
//! | `placement_state.rs` | A pool's distribution over zones and reservations |
//! | `offers.rs`, `reservations.rs` | Caches of a provider's instance types and reservations |
//! | `delivery.rs` | How a new machine starts its agent, and why it could not |

mod delivery;
mod offers;
mod place;
mod placement_state;
mod reservations;

pub use self::{
    delivery::{AgentDelivery, BootPlan, EXAMPLE_INSTANCE},
    offers::{Offer, Offers},
    place::{NoPlace, Place, Places},
    placement_state::PlacementState,
    reservations::{Reading, Reservations, describe, obstacle},
};
pub(crate) use place::OPTIONAL_ZONE;
