//! Calls to cloud providers.
//!
//! | file | contents |
//! |---|---|
//! | `rate_limited_provider` | `RateLimitedProvider`: enforces a provider's rate limits |
//! | `client` | `Client`: requires a permit for disruptive calls |
//! | `providers` | `Providers`: the configured providers |
//! | `in_flight_calls` | `InFlightCalls`: provider calls that are in progress |
//! | `locations` | the controller that records the locations of machines |

mod client;
pub(super) mod in_flight_calls;
pub(super) mod locations;
#[cfg(test)]
mod locations_test;
pub(super) mod providers;
pub(super) mod rate_limited_provider;
