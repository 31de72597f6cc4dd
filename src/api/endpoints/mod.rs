//! HTTP routes and standard gRPC services outside the Navarch API.

pub(crate) mod agent_binary;
pub(crate) mod event_stream;
pub(crate) mod openapi;
pub(crate) mod probes;
pub(crate) mod services;
