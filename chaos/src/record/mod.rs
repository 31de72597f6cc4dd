//! The result records that runs write for the report, one JSON file per run.
//!
//! | file | purpose |
//! |---|---|
//! | `run_record` | [`RunRecord`]: all results of a run |
//! | `fault_record` | [`FaultRecord`]: a fault, and whether it was injected |
//! | `invariant_record` | [`InvariantRecord`]: an invariant's verdict and evidence |
//! | `load_point` | [`LoadPoint`]: client throughput and latency over time |
//! | `availability_record` | [`AvailabilityRecord`]: write downtime after a fault |
//! | `availability_target` | [`AvailabilityTarget`]: the target for that downtime |
//! | `bug_record` | [`BugRecord`]: whether a planted bug was detected |
//! | `rejoin_record` | [`RejoinRecord`]: the recovery time of a wiped replica |
//! | `seeds_record` | [`SeedsRecord`]: simulation results |

mod availability_record;
mod availability_target;
mod bug_record;
mod fault_record;
mod invariant_record;
mod load_point;
mod rejoin_record;
mod run_record;
mod seeds_record;

pub use availability_record::AvailabilityRecord;
pub use availability_target::AvailabilityTarget;
pub use bug_record::BugRecord;
pub use fault_record::{FaultRecord, Injection};
pub use invariant_record::{InvariantRecord, Verdict};
pub use load_point::LoadPoint;
pub use rejoin_record::RejoinRecord;
pub use run_record::RunRecord;
pub use seeds_record::{FailedSeed, SeedsRecord};
