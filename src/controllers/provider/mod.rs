//! Calls to cloud providers.
//!
//! | module | contents |
//! |---|---|
//! | `rate_limited_provider` | `RateLimitedProvider`: enforces a provider's rate limits |
//! | `client` | `Client`: requires a permit for disruptive calls |
//! | `providers` | `Providers`: the configured providers |
//! | `in_flight_calls` | `InFlightCalls`: provider calls that are in progress |

mod client;
pub(crate) mod in_flight_calls;
pub(crate) mod providers;
pub(crate) mod rate_limited_provider;
