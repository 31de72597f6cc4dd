//! The notification targets, and notifications to observers.
//!
//! | module | contents |
//! |---|---|
//! | `notifiers` | `Notifiers`: the configured notification targets |
//! | `event_mapping` | reads the fields of fleet events |
//! | `health_changes` | `HealthChanges`: the changes of nodes' health in the event log |
//! | `observer_queue` | `ObserverQueue`: one observer's pending notifications |
//! | `observer_dispatcher` | the controller that reports health changes and failed instances to observers |

pub(crate) mod event_mapping;
mod health_changes;
pub(crate) mod notifiers;
pub(crate) mod observer_dispatcher;
mod observer_queue;
