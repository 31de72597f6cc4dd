//! Notifications to the workload system, observers and alert webhooks.
//!
//! | file | contents |
//! |---|---|
//! | `notifiers` | `Notifiers`: the configured notification targets |
//! | `keyed_calls` | `KeyedCalls`: at most one in-flight call per key |
//! | `event_mapping` | converts fleet events into observer notifications |
//! | `observer_queue` | `ObserverQueue`: one observer's pending notifications |
//! | `observer_dispatcher` | the controller that reports health changes and failed instances to observers |
//! | `alert_rules` | the conditions that raise alerts |
//! | `alerts` | the controller that records firing and resolved alerts |
//! | `alert_sender` | the controller that sends alerts to the configured webhook |
//! | `cordon_notifier` | the controller that reports cordons and uncordons to the workload system |
//! | `drainer` | the controller that reports drains to the workload system and completes them |
//! | `drains` | the proposals that accept, finish and reopen drains |
//! | `drain_backoff` | `DrainBackoff`: delays new drains of nodes whose drain was refused |

pub(super) mod alert_rules;
pub(super) mod alert_sender;
pub(super) mod alerts;
pub(super) mod cordon_notifier;
pub(super) mod drain_backoff;
pub(super) mod drainer;
pub(super) mod drains;
pub(super) mod event_mapping;
pub(super) mod keyed_calls;
pub(super) mod notifiers;
pub(super) mod observer_dispatcher;
pub(super) mod observer_queue;
