//! The languages of real clouds, in front of the same machines, ledger and faults. Each request becomes one of the HTTP provider
//! protocol, and its answer is told in the cloud's own words.
//!
//! | file | what is there |
//! |---|---|
//! | `native.rs` | the protocol's requests, made from within |
//! | `lambda.rs`, `aws.rs`, `gcp.rs` | one cloud each |
//! | `limits.rs` | how many calls EC2 takes |

mod aws;
mod gcp;
mod lambda;
mod limits;
mod native;

use axum::Router;
use navarch_provider::fake::MachineIds;

use super::http::Service;

/// Which cloud a fake cloud speaks like.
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
    /// What its machines are called.
    pub(super) fn ids(self) -> MachineIds {
        match self {
            Self::Http => MachineIds::Own,
            Self::Aws => MachineIds::Ec2,
            // A machine cannot read another id there.
            Self::Lambda | Self::Gcp => MachineIds::Names,
        }
    }

    /// Its paths; none beside the protocol's own.
    pub(super) fn routes(self) -> Option<Router<Service>> {
        match self {
            Self::Http => None,
            Self::Lambda => Some(lambda::routes()),
            Self::Aws => Some(aws::routes()),
            Self::Gcp => Some(gcp::routes()),
        }
    }
}
