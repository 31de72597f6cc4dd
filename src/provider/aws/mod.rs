//! Amazon EC2 (provider `type: aws`), by its Query API of version 2016-11-15:
//! <https://docs.aws.amazon.com/AWSEC2/latest/APIReference/>.
//!
//! | file | what is there |
//! |---|---|
//! | `provider.rs` | the questions |
//! | `ec2.rs` | one call: signed, answered or refused |
//! | `launch.rs` | from an order to the parameters of `RunInstances` |
//! | `tags.rs` | tags for a machine that is adopted |
//! | `wire.rs` | answers |
//! | `conclude.rs` | from its errors to ours |
//! | `credentials.rs` | the access key: of the environment, a file, or the machine's role |
//! | `signature.rs` | Signature Version 4 |

mod conclude;
mod credentials;
mod ec2;
mod launch;
mod provider;
mod signature;
mod tags;
mod wire;

pub(super) use provider::AwsProvider;
#[doc(hidden)]
pub use signature::signed_by;
