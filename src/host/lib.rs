//! Injectable abstractions of the host: time, randomness, tasks and networking.
//!
//! | item | purpose |
//! |---|---|
//! | [`Clock`] | reading time and sleeping; [`FakeClock`] is advanced manually |
//! | [`SharedRng`] | randomness, reproducible with a seed |
//! | [`Spawner`] | starting tasks, threads and runtimes |
//! | `supervise` | noticing a task or thread that panics |
//! | `log_queue` | writing log lines without blocking |
//! | [`Network`] | listening and connecting |
//! | `crypto_provider` | the cryptography of TLS |
//! | [`Environment`] | reading environment variables, which may be secrets |
//! | `FileLimit` | reading files that a user names, up to a size limit |
//! | `from_yaml` | reading the YAML of such a file into a serde type |
//! | [`guarded`] | calling plugin code, which may panic or hang |
//! | [`run_program`] | running subprocesses with time and output limits |
//! | [`planted`] | deliberate bugs in test builds |
//! | [`with_deep_stack`] | a call that needs more stack than a worker has |
//!
//! No code outside this crate reads a clock or starts a thread, which clippy's `disallowed-methods`
//! enforces. This lets a test cover a day in a second, and a simulation run a whole group on one
//! deterministic thread.

mod client_kind;
mod clock;
mod crypto;
mod deep_stack;
mod environment;
mod fake_clock;
mod file_limit;
mod guard;
mod happy_eyeballs;
mod instant;
#[doc(hidden)]
pub mod log_queue;
mod network;
mod open_files;
mod plain_text;
pub mod planted;
mod program;
mod resolver;
mod shared_rng;
mod site_command;
mod spawner;
mod supervisor;
mod unvectored;
mod yaml;

pub use clock::{Clock, Elapsed};
pub use deep_stack::with_deep_stack;
pub use environment::Environment;
pub use fake_clock::FakeClock;
pub use guard::{PluginCallError, guarded, panic_message};
pub use instant::Instant;
// This mutex is never poisoned. A replica survives the panic of a plugin or a controller, and its
// other tasks must not fail in turn.
pub use network::{Acceptor, ByteStream, Detached, Network, ServerSocket, Stream, SystemNetwork};
pub use parking_lot::{Mutex, MutexGuard};
pub use program::{ProgramEnd, run_program, run_program_with_input};
pub use shared_rng::SharedRng;
pub use site_command::run_site_command;
pub use spawner::{Spawner, SystemSpawner, TaskHandle};
pub use unvectored::Unvectored;

#[doc(hidden)]
pub use self::{
    client_kind::ClientKind,
    crypto::{crypto_provider, install_crypto_provider, listener_crypto_provider},
    environment::TOKEN_VARIABLES,
    file_limit::FileLimit,
    network::listen_addresses,
    open_files::{open_files_limit, raise_open_files},
    plain_text::plain_text,
    program::run_observed_program,
    supervisor::{TaskPanic, supervise},
    yaml::{from_yaml, from_yaml_documents},
};
