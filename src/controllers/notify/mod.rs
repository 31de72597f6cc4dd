//! What the workload system and observers are told.
//!
//! | file | holds |
//! |---|---|
//! | `notifiers` | `Notifiers`: whom the configuration has told |
//! | `keyed_calls` | `KeyedCalls`: one call a key at a time |
//! | `event_mapping` | what the journal's events mean to observers |
//! | `observer_queue` | `ObserverQueue`: the journal as one observer is told it |
//! | `observer_dispatcher` | controller: observers are told of changes of health and of failed instances |
//! | `alert_rules` | what wants a person |
//! | `alerts` | controller: that is noted, and when it is over |
//! | `alert_sender` | controller: whoever the configuration names is told |
//! | `cordon_notifier` | controller: the workload system is told of cordons and uncordons |
//! | `drainer` | controller: the workload system is told of a drain, and the drain ends |
//! | `drain_backoff` | `DrainBackoff`: nodes whose drain the workload system refused |

pub(super) mod alert_rules;
pub(super) mod alert_sender;
pub(super) mod alerts;
pub(super) mod cordon_notifier;
pub(super) mod drain_backoff;
pub(super) mod drainer;
pub(super) mod event_mapping;
pub(super) mod keyed_calls;
pub(super) mod notifiers;
pub(super) mod observer_dispatcher;
pub(super) mod observer_queue;
