//! Incidents, which are the lasting records of outages, and their totals.
//!
//! | module | contents |
//! |---|---|
//! | `outage` | why a node is out of service |
//! | `apply/follow` | opens and closes incidents after each log entry |
//! | `evidence` | what agents collect about a fault before its repair |
//! | `ledger` | the totals, which outlive the records |

pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod evidence;
pub(crate) mod ledger;
pub(crate) mod model;
mod outage;
mod queries;
pub(crate) mod table;
