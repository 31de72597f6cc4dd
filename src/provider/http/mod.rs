//! The provider for any cloud that implements the HTTP provider protocol (`type: http`).
//!
//! | File | Contents |
//! |---|---|
//! | [`HttpProvider`] (`provider.rs`) | The protocol's operations |
//! | `wire.rs` | Response types |
//! | [`HttpOptions`] (`options.rs`) | URL, token, CA file and timeout |
//! | `errors.rs` | Maps unexpected responses to a `ProviderError` |

mod errors;
mod options;
mod provider;
mod wire;

pub use options::{DEFAULT_TIMEOUT, HttpOptions, HttpOptionsError};
pub use provider::HttpProvider;
