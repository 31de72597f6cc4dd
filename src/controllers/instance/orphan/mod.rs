//! Compares provider listings with instance records, to find orphaned and vanished machines.
//!
//! | module | contents |
//! |---|---|
//! | `listing_history` | `ListingHistory`: compares a provider's listings with the records |
//! | `disposal` | `Disposal`: the preconditions for terminating an orphan |
//! | `orphans_limit` | holds orphans that are too many to be terminated automatically |
//! | `orphans_plan` | plans the drain and termination of the orphans of one listing |
//! | `vanished` | fails instances whose machine is gone |
//! | `orphans` | the controller that reconciles provider listings with instance records |

mod disposal;
mod listing_history;
mod listings;
pub(crate) mod orphans;
pub(crate) mod orphans_limit;
mod orphans_plan;
mod vanished;
