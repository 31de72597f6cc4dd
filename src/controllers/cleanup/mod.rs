//! Terminates instances and orphaned machines, and deletes old records.
//!
//! | file | contents |
//! |---|---|
//! | `listing_history` | `ListingHistory`: compares a provider's listings with the records |
//! | `ownership` | determines which provider a listed machine belongs to |
//! | `disposal` | `Disposal`: the preconditions for terminating an orphan |
//! | `orphans_limit` | holds orphans that are too many to be terminated automatically |
//! | `orphans_plan` | plans the drain and termination of the orphans of one listing |
//! | `vanished` | fails instances whose machine is gone |
//! | `orphans` | the controller that reconciles provider listings with instance records |
//! | `terminator` | the controller that terminates failed and terminating instances |
//! | `adopter` | the controller that creates records for unknown machines after a restore |
//! | `retention` | the controller that deletes old records and enforces expiry times |

pub(super) mod adopter;
mod disposal;
pub(super) mod listing_history;
pub(super) mod orphans;
pub(super) mod orphans_limit;
mod orphans_plan;
mod ownership;
pub(super) mod retention;
pub(super) mod terminator;
mod vanished;
