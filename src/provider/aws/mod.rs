//! The Amazon EC2 provider (`type: aws`). It uses version 2016-11-15 of the Query API:
//! <https://docs.aws.amazon.com/AWSEC2/latest/APIReference/>.
//!
//! | File | Contents |
//! |---|---|
//! | `provider.rs` | The provider implementation |
//! | `ec2.rs` | Signs and sends one API call |
//! | `launch.rs` | Converts a launch request to `RunInstances` parameters |
//! | `tags.rs` | Tags an adopted machine |
//! | `wire.rs` | Response types |
//! | `errors.rs` | Maps EC2 errors to provider errors |
//! | `credentials.rs` | Loads the access key from the environment, a file or the instance role |
//! | `signature.rs` | Signature Version 4 |

mod credentials;
mod ec2;
mod errors;
mod launch;
mod provider;
mod signature;
mod tags;
mod wire;

pub(super) use provider::AwsProvider;
#[doc(hidden)]
pub use signature::signed_by;
