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
//! | `request.rs` | Reads what a launch request needs from EC2, and tests the request |
//! | `template.rs`, `efa.rs` | Launch templates, and the network cards of an instance type |
//! | `reservations.rs` | Capacity Reservations and Capacity Blocks |
//! | `terminations.rs` | Terminates instances in batches |
//! | `groups.rs` | Has Auto Scaling groups replace their instances |
//! | `topology.rs` | The locations of instances |
//! | `credentials.rs`, `chain.rs` | Caches the access key, and finds it as the AWS CLI does |
//! | `instance_role.rs`, `sdk_http.rs` | The metadata service, and HTTP for the SDK's credential providers |
//! | `signature.rs` | Signature Version 4 |

mod chain;
mod credentials;
mod ec2;
mod efa;
mod errors;
mod groups;
mod instance_role;
mod launch;
mod provider;
mod request;
mod reservations;
mod sdk_http;
mod signature;
mod tags;
mod template;
mod terminations;
mod topology;
mod wire;

#[doc(hidden)]
pub use groups::ec2_machine;
pub(super) use launch::USER_DATA_LIMIT;
pub(super) use provider::AwsProvider;
pub use provider::configured_aws_regions;
#[doc(hidden)]
pub use signature::signed_by;
