//! Navarch is a control plane for GPU fleets that has no single point of failure.
//!
//! Three or more replicas share a Raft log that holds the node, instance and pool state machine.
//! Every replica accepts every call: it answers reads itself and forwards writes to the leader.
//! Only the leader runs the control loops.
//!
//! This crate contains no code. It re-exports what a program needs to embed a replica, as
//! `docs/embedding.md` describes. The workspace's other crates are internal; `docs/architecture.md`
//! lists them.
//!
//! ## Embedding a replica
//!
//! Your program can run a replica, and replace some of its parts through [`server::Plugins`].
//! `cargo run --example embedded` shows all of them.
//!
//! | part | interface | replaces |
//! |---|---|---|
//! | autoscaler | [`scaling::Autoscaler`] | a pool's strategy; its limits and holds still apply |
//! | metrics | [`metrics_source::MetricsSource`] | a name in a pool's `metrics.order` |
//! | cloud | [`provider::Provider`] | a provider of `type: custom` |
//! | workload system | [`notify::Notifier`] | `server.scheduler.type: custom` |
//! | observers | [`notify::NodeHealthObserver`], [`notify::InstanceObserver`] | nothing |
//! | time | [`host::Clock`] | the fleet's clock; Raft and sockets use the system's |
//!
//! ```no_run
//! # use std::sync::Arc;
//! # async fn embed(
//! #     jobs: Arc<dyn navarch::metrics_source::MetricsSource>,
//! #     racks: Arc<dyn navarch::provider::Provider>,
//! #     slurm: Arc<dyn navarch::notify::Notifier>,
//! #     pager: Arc<dyn navarch::notify::NodeHealthObserver>,
//! #     audit: Arc<dyn navarch::notify::InstanceObserver>,
//! #     clock: navarch::host::Clock,
//! #     stop: tokio_util::sync::CancellationToken,
//! # ) -> Result<(), Box<dyn std::error::Error>> {
//! use navarch::{
//!     scaling::{Autoscaler, Decision, Needs, PoolView},
//!     server::{Options, Server},
//! };
//!
//! struct Backlog;
//!
//! impl Autoscaler for Backlog {
//!     fn name(&self) -> &str {
//!         "x-backlog"
//!     }
//!
//!     fn needs(&self) -> Needs {
//!         Needs { queue_depth: true, ..Needs::default() }
//!     }
//!
//!     fn decide(&self, view: &PoolView) -> Decision {
//!         match view.queue_depth {
//!             None => Decision::no_data(view, "the queue depth is unknown"),
//!             Some(jobs) => Decision::demand(view, jobs.div_ceil(10), &format!("{jobs} jobs")),
//!         }
//!     }
//! }
//!
//! let mut options = Options::load("r1.yaml")?;
//! options.plugins = options.plugins
//!     .autoscaler("training", Arc::new(Backlog))   // replaces the pool's strategy
//!     .metrics_source(jobs)                        // `x-...` in a pool's metrics.order
//!     .provider("racks", racks)                    // providers: {racks: {type: custom}}
//!     .notifier(slurm)                             // server.scheduler.type: custom
//!     .health_observer(pager)                      // called for unhealthy nodes
//!     .instance_observer(audit)                   // called for stale and failed instances
//!     .clock(clock);                               // the fleet's time; a fake one for tests
//! let server = Server::start(options).await?;
//! println!("listening on {}", server.address());
//! server.serve(stop).await?;
//! # Ok(())
//! # }
//! ```
//!
//! All replicas of a group should run the same program, because any of them may become the leader.
//! Secrets come from the environment (`NAVARCH_AUTH_TOKEN`, `NAVARCH_AGENT_TOKEN`), and logs go to
//! the program's `tracing` subscriber. A replica that cannot trust its disk exits the process.

/// A client that balances calls over the replicas.
pub mod client {
    pub use navarch_client::{
        Answer, Balance, CallError, CallOptions, Client, ClientError, ClientOptions, Failure, Rpc,
        rpc,
    };
}

/// The configuration file.
pub mod config {
    pub use navarch_config::{
        BackupConfig, CertificateFiles, Config, ConfigError, InitialReplica, Problem, Problems,
        ReplicaConfig, Timings, TlsFiles, load, parse,
    };
}

/// The fleet's state, as a metrics source reads it. `docs/embedding.md` lists the methods and fields
/// that belong to the library. The others are internal.
pub mod fleet {
    pub use navarch_fleet::{FleetState, InstanceId, Node, NodeId, Pool, PoolCounts, PoolName};
}

/// Clocks, and what a client runs on.
pub mod host {
    pub use navarch_host::{Clock, Elapsed, FakeClock, Instant, Network, Spawner, SystemSpawner};
}

/// The metrics that autoscaling uses.
pub mod metrics_source {
    pub use navarch_scaling::metrics_source::{
        AutoscalerPass, MetricValue, MetricsQuery, MetricsSource, PoolMetricValues, TimedValue,
        in_service,
    };
}

/// Notifications for schedulers and observers.
pub mod notify {
    pub use navarch_notify::{
        DrainStatus, HealthTransition, InstanceFailure, InstanceObserver, NodeHealthObserver,
        Notice, Notifier, NotifyError,
    };
}

/// The messages of the API, and those of the fleet's configuration.
pub mod proto {
    pub use navarch_proto::{api, fleet};
}

/// Cloud providers.
pub mod provider {
    pub use navarch_provider::{
        CallRate, HostFault, InstanceType, Machine, MachineEnd, MachineLocation, MachineState,
        Order, OrderCheck, OrderSpec, Provider, ProviderError, Reservation, Restart, RetryAdvice,
        Termination,
    };

    /// The labels that Navarch sets on machines.
    pub mod labels {
        pub use navarch_provider::labels::{CLUSTER, INSTANCE, POOL, PROVIDER, RESTORED};
    }
}

/// Autoscaling strategies.
pub mod scaling {
    pub use navarch_scaling::{
        Autoscaler, Cause, CustomNameError, Decision, Limits, Needs, Origins, PoolView, Sample,
        decide,
    };
}

/// One replica, and the plugins that it accepts.
pub mod server {
    pub use navarch_cluster::{FatalHook, Leadership};
    pub use navarch_server::{
        AddPoolError, Host, Options, PluginError, Plugins, PoolManager, Server, ServerError,
    };
}

/// Compiles the snippets of the manual's page on embedding.
#[cfg(doctest)]
#[doc = include_str!("../docs/embedding.md")]
struct EmbeddingPage;
