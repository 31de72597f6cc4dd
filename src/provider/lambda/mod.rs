//! The Lambda Cloud provider (`type: lambda`). It uses API version 1.10:
//! <https://docs-api.lambda.ai/api/cloud>.
//!
//! Lambda has no idempotency keys, so each launch request is sent only once. If the response is
//! lost, the machine is found by its tags. A machine cannot read its own Lambda ID, so Navarch
//! identifies it by the name from its launch request.
//!
//! | File | Contents |
//! |---|---|
//! | `provider.rs` | The provider implementation |
//! | `wire.rs` | Request and response types |
//! | `errors.rs` | Maps Lambda's errors to provider errors |

mod errors;
mod provider;
mod wire;

pub(super) use provider::LambdaProvider;
