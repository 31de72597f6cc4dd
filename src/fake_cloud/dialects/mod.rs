//! Emulates the APIs of real clouds on top of the same machines, audit log and faults. Each request
//! is translated to the HTTP provider protocol, and the response is translated back.
//!
//! | file | contents |
//! |---|---|
//! | `dialect.rs` | the choice of a cloud API |
//! | `native.rs` | in-process calls to the HTTP provider protocol handlers |
//! | `lambda.rs`, `aws.rs`, `gcp.rs` | one cloud API each |
//! | `limits.rs` | EC2 rate limits |

mod aws;
mod dialect;
mod gcp;
mod lambda;
mod limits;
mod native;

use axum::Router;

pub use self::dialect::Dialect;
use super::http::Service;

impl Dialect {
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
