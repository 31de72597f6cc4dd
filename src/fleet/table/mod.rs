//! Indexed tables of the fleet's records. A record changes only through its table, which keeps the
//! indexes consistent.
//!
//! | module | main type |
//! |---|---|
//! | `index` | [`Index`]: a multimap from a key to ids |
//! | `node_table` | [`NodeTable`]: by id, number, pool; inactive nodes; last-seen times |
//! | `instance_table` | [`InstanceTable`]: by id, machine id, pool, state; counts; retention |
//! | `history_table` | [`HistoryTable`]: the health events of nodes; retention |
//! | `gpu_holders` | [`GpuHolders`]: which nodes report a GPU |
//! | `gpu_record_table` | [`GpuRecordTable`]: GPU incident history; retention |
//! | `command_table` | [`CommandTable`]: by id, node; deadlines; retention |

mod command_table;
mod gpu_holders;
mod gpu_record_table;
mod history_table;
mod index;
mod instance_table;
mod job_table;
mod node_table;

pub(crate) use command_table::CommandTable;
pub(crate) use gpu_holders::GpuHolders;
pub(crate) use gpu_record_table::GpuRecordTable;
pub(crate) use history_table::HistoryTable;
pub(crate) use index::Index;
pub(crate) use instance_table::InstanceTable;
pub(crate) use job_table::JobTable;
pub(crate) use node_table::NodeTable;
