//! Emulates the APIs of real clouds on top of the same machines, audit log and faults. Each request
//! is translated to the HTTP provider protocol, and the response is translated back.
//!
//! | file | contents |
//! |---|---|
//! | `native.rs` | in-process calls to the HTTP provider protocol handlers |
//! | `lambda.rs`, `aws.rs`, `gcp.rs` | one cloud API each |
//! | `limits.rs` | EC2 rate limits |

mod aws;
mod gcp;
mod lambda;
mod limits;
mod native;

use axum::Router;
use navarch_provider::fake::MachineIds;

use super::http::Service;

/// The cloud API that a fake cloud emulates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Dialect {
    /// The HTTP provider protocol.
    #[default]
    Http,
    /// Lambda Cloud.
    Lambda,
    /// Amazon EC2.
    Aws,
    /// Google Compute Engine.
    Gcp,
}

impl Dialect {
    /// Returns the format of machine IDs in this cloud.
    pub(super) fn ids(self) -> MachineIds {
        match self {
            Self::Http => MachineIds::Native,
            Self::Aws => MachineIds::Ec2,
            // On Lambda and Google Cloud, a machine's name serves as its ID, because that is the
            // only ID that the machine can read about itself.
            Self::Lambda | Self::Gcp => MachineIds::Names,
        }
    }

    /// Returns the routes of the emulated API, or `None` for the HTTP provider protocol.
    pub(super) fn routes(self) -> Option<Router<Service>> {
        match self {
            Self::Http => None,
            Self::Lambda => Some(lambda::routes()),
            Self::Aws => Some(aws::routes()),
            Self::Gcp => Some(gcp::routes()),
        }
    }
}
