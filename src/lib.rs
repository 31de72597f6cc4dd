//! Navarch is a control plane for GPU fleets that has no single point of failure.
//!
//! Three or more replicas share a Raft log that holds the node, instance and pool state machine.
//! Every replica accepts every call: it answers reads itself and forwards writes to the leader.
//! Only the leader runs the control loops.
//!
//! This crate contains no code. It re-exports the stable API of the workspace's crates, which
//! `docs/architecture.md` describes.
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
//! | workload system | [`notify::Notifier`] | `server.notifier.type: custom` |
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
//!     .notifier(slurm)                             // server.notifier.type: custom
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

// Only the names in this file are a stable API. They are listed one by one, because the crates also
// export items that only other crates of the workspace use.

pub use navarch_fleet as fleet;
pub use navarch_host as host;
pub use navarch_proto as proto;

/// The agent that runs on each GPU machine.
pub mod agent {
    pub use navarch_agent::{
        Agent, AgentConfig, AgentError, BadDiagnostic, BmcAccess, Diagnostic, MachineOptions,
        MachineReport, NoticeSource, OutboxBounds, check_once, client_options, machine_id,
    };

    /// Access to the GPUs of a machine.
    pub mod gpu {
        pub use navarch_agent::gpu::{
            DriverFault, DriverFaultKind, Fabric, FakeGpus, GpuError, GpuEvents, GpuLinks,
            GpuReading, GpuSource, NoGpus, NvmlGpus, XidWatch, detect,
        };
    }

    /// Heartbeat timing.
    pub mod heartbeat {
        pub use navarch_agent::heartbeat::{LONGEST_CALL, next_heartbeat_delay};
    }
}

/// The API handlers, metrics and web UI of a replica.
pub mod api {
    pub use navarch_api::{
        Api, ApiParts, CertificateProblems, ControllerReports, Dispatcher, RelayedCalls,
        ReplicaAddresses, SecuritySettings, TokenAuthorizer, Tokens, event_stream, probes,
        probes_behind, program, services, ui,
    };

    /// The Connect protocol, translated to gRPC.
    pub mod connect {
        pub use navarch_connect::{
            Answer, Bridge, BridgeParts, CallAuthorizer, Limits, MethodTable, MethodTableError,
            OpenGate,
        };
    }

    /// The public port.
    pub mod listener {
        pub use navarch_connect::listener::{
            ListenError, Listener, ListenerConfig, ListenerCounts, PublicCertificate, TlsError,
            load_tls,
        };
    }
}

/// The command line.
pub mod cli {
    pub use navarch_cli::main;
}

/// A client that balances calls over the replicas.
pub mod client {
    pub use navarch_client::{
        Answer, Balance, CallError, CallOptions, Client, ClientError, ClientOptions, Failure, Rpc,
    };

    /// One type for each API method.
    pub mod rpc {
        pub use navarch_client::rpc::{
            AckCommand, AcknowledgeProblem, AddReplica, AdoptInstance, ApplyFleet, CancelOperation,
            CancelRollout, CancelSweep, ChangeLevel, CheckProvider, ClearRuleVerdicts, CreateToken,
            EndAdoption, Explain, ForgetNode, ForgiveGpu, GetCommand, GetCosts, GetFleetStatus,
            GetGpuHistory, GetInstance, GetLevel, GetMachineChecks, GetNode, GetNodeCommands,
            GetNodeMetrics, GetOccupancy, GetOperation, GetPool, GetRollout, GetSweep, Heartbeat,
            ImportTopology, IssueCommand, ListBreakers, ListCommands, ListEvents, ListGivenUpGpus,
            ListInstanceTypes, ListInstances, ListNodes, ListOperations, ListPools, ListReplicas,
            ListRollouts, ListSuspects, ListSweeps, ListTokens, OverrideBreaker, PauseFleet,
            PausePool, PauseRollout, PollCommands, PromoteReplica, RegisterNode, RemoveReplica,
            RenewNode, RepairNode, ReportHealth, ReportPoolMetrics, ResetBreaker, ResetNodeSecret,
            ResolveNodes, ResumeRollout, RetryOperation, RetryPool, RevokeToken, RotateToken, Rpc,
            ScalePool, SendHeartbeat, StartRollout, StartSweep, TerminateInstance,
            TerminateOrphans, TransferLeader, WhoAmI,
        };
    }
}

/// The configuration file.
pub mod config {
    pub use navarch_config::{
        BackupConfig, CertificateFiles, Config, ConfigError, DurationError, InitialReplica,
        Problem, Problems, ReplicaConfig, Timings, TlsFiles, dev_file, diff,
        diff_with_removal_notes, format_millis, load, parse, parse_duration, parse_fleet,
    };
}

/// The control loops that run on the leader.
pub mod controllers {
    pub use navarch_controllers::{
        ControllerParts, NotifierFactory, Notifiers, ProviderFactory, Providers, all,
    };
}

/// A fake cloud with fault injection.
pub mod fake_cloud {
    pub use navarch_fake_cloud::{
        Controls, Dialect, FakeCloud, FakeCloudError, FakeCloudOptions, Watcher, serve,
    };

    /// The agents of fake machines.
    pub mod agents {
        pub use navarch_fake_cloud::agents::{
            AgentOptions, HeartbeatLog, HeartbeatPeriod, Loads, NodeFault, NodeFaults, Receipt,
            Receipts, SimulatedAgents,
        };
    }

    /// The record of every call to the fake cloud.
    pub mod audit_log {
        pub use navarch_fake_cloud::audit_log::{
            AuditLogClosed, AuditLogEntry, AuditLogFile, AuditLogWriter, Change, Effect, Line,
            Replay, Slot, Written,
        };
    }

    /// Faults that the fake cloud can inject.
    pub mod faults {
        pub use navarch_fake_cloud::faults::{
            Fault, FaultKind, FaultPlan, Faults, InjectedFault, InvalidFaultPlan, Operation,
            STALE_LIMIT,
        };
    }
}

/// Policies that evaluate health reports.
pub mod health {
    pub use navarch_health::{
        CHECK_NAME, HealthEvaluator, Policy, PolicyError, ReportContext, ReportError, RuleFailure,
        ShadowedRule, Verdict,
    };
}

/// Leader sessions, and the trait that controllers implement.
pub mod leader {
    pub use navarch_store::leader::{
        Controller, ControllerSet, Leader, LeaderParts, LeaderSession, LeaseUnconfirmed, Report,
        Reports,
    };
}

/// The time of the last heartbeat of each node.
pub mod liveness {
    pub use navarch_store::liveness::{
        DigestLine, LastHeartbeat, Liveness, UTILIZATION_UNKNOWN, interval_hint_ms, timeout_ms,
    };
}

/// The metrics that autoscaling uses.
pub mod metrics_source {
    pub use navarch_scaling::metrics_source::{
        AutoscalerPass, Environment, Heartbeats, MetricValue, MetricsQuery, MetricsSource,
        PoolMetricValues, Prometheus, Pushed, ResolvedMetrics, Sources, TimedValue, built_in,
        in_service,
    };
}

/// Notifications for workload systems and observers.
pub mod notify {
    pub use navarch_notify::{
        DrainStatus, Environment, HealthTransition, InstanceFailure, InstanceObserver,
        NodeHealthObserver, Noop, Notice, NotificationTargets, Notifier, NotifyError, Observers,
        Webhook, WebhookParts, has_workload_system,
    };
}

/// Cloud providers.
pub mod provider {
    pub use navarch_provider::{
        CallRate, CustomProviderFactory, CustomProviders, HostFault, InstanceType, Machine,
        MachineEnd, MachineState, Order, OrderCheck, OrderSpec, Provider, ProviderError,
        Reservation, Restart, RetryAdvice, Termination,
    };

    /// Instance types and their prices.
    pub mod catalogue {
        pub use navarch_provider::catalogue::{
            ABSTRACT_TYPES, AbstractType, NotOffered, ProviderKind, UnknownKind, abstract_type,
            abstract_types, provider_type,
        };
    }

    /// An in-memory provider.
    pub mod fake {
        pub use navarch_provider::fake::{
            AgentHandle, AgentLauncher, CloudFault, CloudOptions, FakeProvider, Filter,
            MachineHost, NoAgents, Ordered, Page, Refusal, SimulatedCloud, Terminated,
        };
    }

    /// A provider that uses the HTTP provider protocol.
    pub mod http {
        pub use navarch_provider::http::{
            DEFAULT_TIMEOUT, HttpOptions, HttpOptionsError, HttpProvider,
        };
    }

    /// The labels that Navarch sets on machines.
    pub mod labels {
        pub use navarch_provider::labels::{CLUSTER, INSTANCE, POOL, PROVIDER, RESTORED};
    }

    /// Builds providers from the configuration.
    pub mod registry {
        pub use navarch_provider::registry::{BuildContext, BuildError, Environment, build};
    }

    /// Selects a provider for a launch.
    pub mod selection {
        pub use navarch_provider::selection::{Candidate, Strategy, UnknownStrategy, rank};
    }
}

/// Autoscaling strategies.
pub mod scaling {
    pub use navarch_scaling::{
        Autoscaler, Autoscalers, Cause, CustomNameError, Decision, Limits, Needs, Origins,
        PoolView, Sample, ScalingHolds, check_custom_name, decide, from_inputs, plan_target,
        to_inputs,
    };
}

/// One replica, and the plugins that it accepts.
pub mod server {
    pub use navarch_server::{Host, Options, PluginError, Plugins, Server, ServerError, run};
}

/// Simulated fleets for testing policies.
pub mod sim {
    pub use navarch_sim::{
        BuiltInScenario, ExecutedStep, Line, LiveOptions, Mode, PoolSample, Run, Sample, Scenario,
        SimError, Verdict, load, parse, run_fast, run_live, shipped, write_report,
    };
}

/// A typed client of the replicated state.
pub mod store {
    pub use navarch_store::{
        Author, Committed, Consensus, FleetMachine, FleetStore, LeadershipState, LocalFault,
        LocalGroup, NextLevel, ProposeError, ReadError, RestoredFleet, SessionClock,
        SnapshotFileError, ThrottledViews, View, read_saved,
    };
}

/// Logging for this process.
pub mod telemetry {
    pub use navarch_cli::telemetry::{FilterError, LogFormat, start};
}

/// Compiles the snippets of the manual's page on embedding.
#[cfg(doctest)]
#[doc = include_str!("../docs/embedding.md")]
struct EmbeddingPage;
