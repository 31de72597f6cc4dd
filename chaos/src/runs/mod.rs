//! The subcommands of the `navarch-chaos` binary.
//!
//! | run | checks or measures |
//! |---|---|
//! | [`kills`](fn@kills) | no lost writes, duplicate writes or stale reads while leaders are killed |
//! | [`availability`](fn@availability) | client downtime after each kind of fault, compared with etcd |
//! | [`power_loss`](fn@power_loss) | acknowledged writes survive power loss |
//! | [`formation`](fn@formation) | replicas that are killed during bootstrap still form a single group |
//! | [`commands`](fn@commands) | each agent command runs once and its result is recorded, despite dropped responses |
//! | [`outbox`](fn@outbox) | agents deliver every health event despite being disconnected and killed |
//! | [`etcd`](fn@etcd) | durable write performance, compared with a three-member etcd cluster |
//! | [`agents`](fn@agents) | what agents with their own TLS connections cost the replicas |
//! | [`fleet`](fn@fleet) | memory, restart time and snapshot overhead for a large fleet |
//! | [`rest`](fn@rest) | elections, memory and CPU time of an idle group |
//! | [`scale`](fn@scale) | how resource usage and latency grow with fleet size |
//! | [`leaders`](fn@leaders) | leader failures never cause a node that sends heartbeats to be declared lost |
//! | [`observers`](fn@observers) | observers are notified of every health change despite leader failures |
//! | [`sim`](fn@sim) | all invariants in simulated time, for many seeds |
//! | [`steps`](fn@steps) | no duplicate, leaked or wrongly terminated instances when the leader crashes at any controller step |
//! | [`upgrade`](fn@upgrade) | two releases interoperate, and no call fails during a rolling upgrade |
//! | [`orders`](fn@orders) | the time to launch many instances concurrently |
//! | [`watchers`](fn@watchers) | the catch-up time of an event watcher, and the effect of many watchers on writes |
//! | [`cutoff`](fn@cutoff) | when part of a pool is disconnected, the breaker stops replacements, and none follow reconnection |
//! | [`silence`](fn@silence) | a whole large fleet is disconnected and reconnects |
//! | [`clocks`](fn@clocks) | clock skew never causes a node to be declared lost |
//! | [`mutants`](fn@mutants) | each planted bug is detected by its expected invariant |
//! | [`recheck`](fn@recheck) | the consistency of a saved history |
//! | [`durability`](fn@durability) | each write was synced on a majority before it was acknowledged |

mod agents;
mod availability;
mod bench;
mod build;
mod clocks;
mod commands;
mod cutoff;
mod durability;
mod etcd;
mod fleet;
mod formation;
mod kills;
mod leaders;
mod mutants;
mod observers;
mod orders;
mod outbox;
mod power_loss;
mod progress;
mod recheck;
mod rest;
mod scale;
mod silence;
mod sim;
mod steps;
mod upgrade;
mod watcher_load;
mod watchers;

pub use agents::{AgentsOptions, AgentsReport, agents, generate_load};
pub use availability::{
    AvailabilityOptions, AvailabilityReport, Loads, MeasuredFault, availability,
};
pub(crate) use build::Build;
pub use clocks::{ClocksOptions, ClocksReport, clocks};
pub use commands::{CommandsOptions, CommandsReport, commands};
pub use cutoff::{CutoffOptions, CutoffReport, Share, cutoff};
pub use durability::{DurabilityOptions, DurabilityReport, durability};
pub use etcd::{EtcdOptions, EtcdReport, EtcdRound, Load, Ratios, etcd};
pub use fleet::{FleetOptions, FleetReplica, FleetReport, fleet};
pub use formation::{FormationOptions, FormationReport, formation};
pub use kills::{KillsOptions, KillsReport, Victims, kills};
pub use leaders::{LeadersOptions, LeadersReport, leaders};
pub use mutants::{BugHuntResult, MutantsOptions, MutantsReport, mutants};
pub use observers::{ObserversOptions, ObserversReport, observers};
pub use orders::{OrdersOptions, OrdersReport, orders};
pub use outbox::{OutboxOptions, OutboxReport, outbox};
pub use power_loss::{PowerLossOptions, PowerLossReport, power_loss};
pub use recheck::{RecheckReport, recheck};
pub use rest::{IdleReplica, RestOptions, RestReport, rest};
pub use scale::{ScaleOptions, ScaleReport, scale};
pub use silence::{SilenceOptions, SilenceReport, silence};
pub use sim::{SimOptions, SimReport, replay, run_in_process, sim};
pub use steps::{
    CrashPointResult, OperationResult, OperationsReport, StepsOptions, StepsReport, all_steps,
    operation_names, operation_steps, steps,
};
pub use upgrade::{UpgradeOptions, upgrade};
pub use watchers::{WatchersOptions, WatchersReport, Watching, watchers};
