//! A bridge from the Connect protocol to the gRPC services, so that one port serves all clients.
//!
//! gRPC calls go directly to their service. Connect calls are converted to gRPC in process and
//! their responses are converted back, so one handler serves every protocol. tonic-web does the
//! same for gRPC-Web. All other requests go to a plain HTTP router.
//!
//! | module | purpose |
//! |---|---|
//! | `bridge` | [`Bridge`]: routes requests by path, method and content type |
//! | `core` | state shared by all protocols |
//! | `gate` | [`CallAuthorizer`]: authorizes a call before its body is read |
//! | `limits` | [`Limits`]: per-call and global resource limits |
//! | `methods` | [`MethodTable`]: methods and message types, from the descriptors |
//! | `unary`, `stream` | unary and streaming Connect calls |
//! | `head`, `get`, `media` | parsing of headers, query string and content type |
//! | `body` | request bodies with size, idle and memory limits |
//! | `json`, `gzip`, `frame` | message encodings |
//! | `offload` | threads for slow conversions |
//! | `backend`, `grpc_response` | the inner gRPC call and its response |
//! | `reply` | [`Answer`], and HTTP-level error responses |
//! | `error` | conversion of gRPC statuses to HTTP status and JSON |

mod backend;
mod body;
mod bridge;
mod core;
mod error;
mod frame;
mod gate;
mod get;
mod grpc_response;
mod gzip;
mod head;
mod json;
mod limits;
pub mod listener;
mod media;
mod methods;
mod offload;
mod reply;
mod stream;
mod unary;

#[cfg(test)]
mod fuzz_test;

#[doc(hidden)]
pub use error::{code_name, refusal};
#[doc(hidden)]
pub use json::from_protobuf as json;

pub use bridge::{Bridge, BridgeParts};
pub use gate::{CallAuthorizer, OpenGate};
pub use limits::Limits;
pub use methods::{MethodTable, MethodTableError};
pub use reply::Answer;
