//! What has to go: instances, records, and machines without a record.
//!
//! | file | holds |
//! |---|---|
//! | `listing_history` | `ListingHistory`: compares a provider's listings with the records |
//! | `ownership` | which provider a listed machine belongs to |
//! | `disposal` | `Disposal`: what must happen before an orphan is terminated |
//! | `vanished` | fails records whose machine is gone |
//! | `orphans` | controller: providers have what the records say, and nothing else of ours |
//! | `terminator` | controller: failed and terminating instances are gone at their provider |
//! | `adopter` | controller: after a restore, unknown machines become records |
//! | `retention` | controller: old records go, and what has a deadline ends |

pub(super) mod adopter;
mod disposal;
pub(super) mod listing_history;
pub(super) mod orphans;
mod ownership;
pub(super) mod retention;
pub(super) mod terminator;
mod vanished;
