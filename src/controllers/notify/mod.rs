//! The notification targets, and notifications to observers.
//!
//! | module | contents |
//! |---|---|
//! | `notifiers` | `Notifiers`: the configured notification targets |
//! | `event_mapping` | converts fleet events into observer notifications |
//! | `observer_queue` | `ObserverQueue`: one observer's pending notifications |
//! | `observer_dispatcher` | the controller that reports health changes and failed instances to observers |

pub(crate) mod event_mapping;
pub(crate) mod notifiers;
pub(crate) mod observer_dispatcher;
mod observer_queue;
