use std::collections::{HashMap, VecDeque};

use navarch_host::{Mutex, MutexGuard};
use navarch_provider::timestamp;
use serde::Serialize;

/// Maximum number of stored command delivery records. The oldest is evicted first.
const RECEIPT_LIMIT: usize = 100_000;

/// The delivery and execution counts of one command on one simulated node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Receipt {
    /// ID of the node that received the command.
    pub node_id: String,
    /// ID of the command.
    pub command_id: String,
    /// The full protobuf name of the command type.
    #[serde(rename = "type")]
    pub kind: String,
    /// Number of times the command was delivered.
    pub deliveries: u32,
    /// Number of times the command was executed.
    pub executions: u32,
    /// Number of acknowledgments that the control plane accepted.
    pub acknowledgements: u32,
    /// Time of the first delivery, in milliseconds since the Unix epoch. Serialized as RFC 3339.
    #[serde(rename = "first_at", with = "timestamp::required")]
    pub first_at_ms: u64,
}

/// Records the commands that simulated agents have received.
#[derive(Debug, Default)]
pub struct Receipts(Mutex<Records>);

#[derive(Debug, Default)]
struct Records {
    /// Command delivery records by node ID and command ID.
    receipts: HashMap<(String, String), Receipt>,
    order: VecDeque<(String, String)>,
}

impl Receipts {
    /// Returns the delivery record of every command, in order of first delivery.
    pub fn all(&self) -> Vec<Receipt> {
        let records = self.lock();
        records.order.iter().filter_map(|key| records.receipts.get(key).cloned()).collect()
    }

    /// Updates a command's delivery record, creating it on first delivery.
    pub(super) fn note(
        &self,
        node_id: &str,
        command_id: &str,
        kind: &str,
        at_ms: u64,
        change: impl FnOnce(&mut Receipt),
    ) {
        let key = (node_id.to_owned(), command_id.to_owned());
        let mut records = self.lock();
        let Records { receipts, order } = &mut *records;
        let receipt = receipts.entry(key.clone()).or_insert_with(|| {
            order.push_back(key);
            Receipt {
                node_id: node_id.to_owned(),
                command_id: command_id.to_owned(),
                kind: kind.to_owned(),
                deliveries: 0,
                executions: 0,
                acknowledgements: 0,
                first_at_ms: at_ms,
            }
        });
        change(receipt);
        if order.len() > RECEIPT_LIMIT
            && let Some(oldest) = order.pop_front()
        {
            receipts.remove(&oldest);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Records> {
        self.0.lock()
    }
}
