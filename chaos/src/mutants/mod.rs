//! Mutation testing of this suite: bugs planted in the binary, and the invariant that must detect
//! each.
//!
//! A `navarch` built with `--features planted-bugs` enables the bug named by the environment
//! variable [`VARIABLE`](navarch_host::planted::VARIABLE). `navarch-chaos mutants --navarch FILE`
//! tests each bug in turn. For bugs tested in simulation, `navarch-chaos` itself must be built with
//! that feature. An undetected bug is a gap in the suite, and known gaps are documented with a
//! reason.
//!
//! | bug | effect | run | detected by |
//! |---|---|---|---|
//! | `skip-sync` | the log acknowledges entries before syncing them | `kills` of all replicas simultaneously, with one writer | `acknowledged-kept` |
//! | `drop-fence` | a controller from an older session still acts | `sim`, 60 seeds | `one-session-acts`: not detected, a known gap |
//! | `count-only-registered` | requested and booting instances are not counted | `sim`, up to 50 seeds | `ordered-within-target` |
//! | `forget-request-table` | a retried call takes effect again | `kills` | `applied-once` |
//! | `buy-before-intent` | an instance is launched before the decision is recorded | `sim`, up to 50 seeds | `intent-first` |
//! | `node-clock-expiry` | heartbeat expiry uses the node's clock | `clocks` | `healthy-kept` |
//!
//! | file | purpose |
//! |---|---|
//! | `hunt` | [`BugHunt`], [`BugHuntRun`]: a bug, the run that exposes it, and the expected invariants; [`HUNTS`] lists them |

mod hunt;

pub use hunt::{BugHunt, BugHuntRun, HUNTS};
