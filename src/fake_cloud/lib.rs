//! A fake cloud for testing (`navarch fake-cloud`). It implements the HTTP provider protocol, with
//! fault injection, simulated agents and an audit log (`--ledger`). The audit log is the source of
//! truth for launches and terminations. It survives control plane failures and restarts of the fake
//! cloud.
//!
//! | item | purpose |
//! |---|---|
//! | [`serve`], [`FakeCloud`] (`service.rs`) | starts and stops the service |
//! | [`FakeCloudOptions`] (`options.rs`), [`FakeCloudError`] (`error.rs`) | startup options and errors |
//! | [`Controls`] (`controls.rs`), [`Watcher`] (`watcher.rs`) | fault injection and change notifications for in-process use |
//! | `cloud_state.rs`, `delayed.rs`, `inner.rs` | machine state; every change is on disk before the response is sent |
//! | [`audit_log`] | the audit log's format, writer and replay |
//! | [`faults`] | fault plans, deterministic by seed and request number |
//! | `http/` | the protocol handlers and the listener |
//! | [`Dialect`] (`dialects/`) | emulation of other clouds' APIs |
//! | [`agents`] | thousands of lightweight agents in one task |
//!
//! # Endpoints outside the provider protocol
//!
//! | request | response |
//! |---|---|
//! | `GET /v1/ledger` | JSON lines, see [`audit_log::AuditLogEntry`] |
//! | `PUT /v1/faults`, `GET /v1/faults` | sets or returns the fault plan, see [`faults::FaultPlan`] |
//! | `PUT /v1/admin/cloud-fault` | sets a cloud-wide fault: `{"kind": K}`, where K is a [`CloudFault`](navarch_provider::fake::CloudFault) such as `never-boots`. Omit `kind` to clear it. A restart also clears it |
//! | `POST /v1/admin/instances/{id}/kill` | stops a machine's agent. Optional body: `{"machine": M}`, where M is `stays` (the default: the machine keeps running), `breaks` (restarts and repairs have no effect until it is revived), `terminates` (the cloud reclaims it, like a spot instance) or `vanishes` (no longer listed, 404 by ID). Returns 200 with the machine, or 404 |
//! | `POST /v1/admin/instances/{id}/revive` | restarts an agent. Returns 200 with the machine, 404, or 409 if the machine is not live |
//! | `GET /v1/admin/receipts` | JSON lines, one per node command that a simulated agent received, see [`agents::Receipt`] |
//! | `GET /v1/admin/beats` | JSON lines, one per simulated node: `node_id` and `stretches`, a list of [`agents::HeartbeatPeriod`] |
//!
//! Faults are never injected into these endpoints, and only kills and revivals are written to the
//! audit log. If a token is configured, every request needs it.

pub mod agents;
pub mod audit_log;
pub mod faults;

mod cloud_state;
mod controls;
mod delayed;
mod dialects;
mod error;
mod http;
mod inner;
mod options;
mod service;
mod watcher;

pub use controls::Controls;
pub use dialects::Dialect;
pub use error::FakeCloudError;
pub use options::FakeCloudOptions;
pub use service::{FakeCloud, serve};
pub use watcher::Watcher;
