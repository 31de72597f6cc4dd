//! The node agent. It registers the node, sends heartbeats, reports health and executes node
//! commands.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`Agent`] (`node_agent`) | Starts the loops below and stops them together |
//! | [`AgentConfig`], [`Diagnostic`] | The node's identity and the allowed diagnostics |
//! | `credential`, `secret_files`, `renewal` | Authentication: a token, then a per-node secret that rotates daily |
//! | `registration` | Registers, and re-registers (rate-limited) if the registration is lost or outdated |
//! | [`heartbeat`] | Heartbeats at the interval that the group sets |
//! | `collector` | Moves GPU events into the outbox |
//! | `health`, `checks`, `check_requests`, `recent_events`, `repeated_reports` | Reports health events and, separately, the configured health checks |
//! | `outbox/` | Stores health events until the group acknowledges them |
//! | `fair_queue`, `category` | Decides what a full buffer of events or log lines drops |
//! | `kernel_log/` | Reads XIDs from the kernel log |
//! | [`NoticeSource`] (`notice_source`), `notices`, `notice_reader`, `notice_dates` | Polls the cloud for interruption notices |
//! | `polls`, `poll_route`, `commands`, `command_history`, `diagnostic`, `diagnostic_socket` | Executes each node command once |
//! | `repair` | GPU resets and reboots |
//! | `evidence/` | Saves the evidence of a fault before the machine is repaired |
//! | `dcgm/` | Polls DCGM's health watches |
//! | [`MachineOptions`] (`machine/`) | Checks fabric ports, NVLink, PCIe, memory and disks, and runs custom checks |
//! | `machine_id` | Detects the machine's instance ID |
//! | `state_dir` | The directory that persists command history and health events |
//! | `shared` | State shared between the loops |
//! | `system` | CPU usage, memory usage and names from the operating system |
//! | [`gpu`] | GPU sources: NVML, fake and none |
//!
//! All loops are futures of the single task that runs [`Agent::run`]. Work that may block (GPU
//! driver calls, kernel log reads, outbox writes) runs on dedicated threads, so that a hang is
//! reported and does not stop heartbeats.

mod active_check;
mod adapter_guids;
mod category;
mod check_requests;
mod checks;
mod closed_driver;
mod collector;
mod command_history;
mod commands;
mod config;
mod credential;
mod dcgm;
mod diagnostic;
mod diagnostic_socket;
mod error;
mod evidence;
mod fair_queue;
pub mod gpu;
mod gpu_processes;
mod gpu_uses;
mod health;
pub mod heartbeat;
mod jitter;
mod kernel_log;
mod machine;
mod machine_id;
mod memo;
mod node_agent;
mod notice_dates;
mod notice_reader;
mod notice_source;
mod notices;
mod outage;
mod outbox;
mod poll_route;
mod polls;
mod process_reports;
mod recent_events;
mod registration;
mod renewal;
mod repair;
mod repeated_reports;
mod restores;
mod rollout;
mod secret_files;
mod shared;
mod state_dir;
mod system;

pub use config::{AgentConfig, client_options};
pub use credential::node_token;
pub use diagnostic::{BadDiagnostic, Diagnostic};
pub use error::AgentError;
pub use machine::{BmcAccess, MachineOptions, MachineReport, check_once};
pub use machine_id::machine_id;
pub use node_agent::Agent;
pub use notice_source::NoticeSource;
pub use outbox::OutboxBounds;
