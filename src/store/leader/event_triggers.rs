use std::sync::Arc;

use navarch_fleet::{EventKind, FleetState};
use navarch_proto::api::FleetEvent;
use tokio::sync::Notify;

use super::Controller;
use crate::{ThrottledViews, View};

/// Maximum number of events examined per poll. A larger backlog wakes every controller.
const EVENTS_PER_POLL: usize = 1_000;

/// Wakes controllers when events of their subscribed kinds occur. One poll of the event log serves
/// all controllers.
#[derive(Default)]
pub(super) struct EventTriggers {
    triggers: Vec<Trigger>,
}

/// One controller's event subscription.
struct Trigger {
    /// The controller's actor name. Events from this actor do not wake the controller.
    actor: String,
    kinds: &'static [EventKind],
    wake: Arc<Notify>,
}

impl EventTriggers {
    /// Subscribes a controller to its trigger events and returns the handle that wakes it.
    pub(super) fn subscribe(&mut self, controller: &dyn Controller) -> Arc<Notify> {
        let wake = Arc::<Notify>::default();
        self.triggers.push(Trigger {
            actor: format!("controller:{}", controller.name()),
            kinds: controller.trigger_events(),
            wake: Arc::clone(&wake),
        });
        wake
    }

    /// Watches `views` for events after the given index and wakes the subscribed controllers. Runs
    /// until the replica stops.
    pub(super) async fn run(self, mut views: ThrottledViews, mut last_index: u64) {
        let mut next = Some(views.newest());
        while let Some(View { fleet, .. }) = next {
            self.poll(&fleet, last_index);
            last_index = fleet.last_event_index();
            // While a view is held, writes must copy what they change.
            drop(fleet);
            next = views.next().await;
        }
    }

    fn poll(&self, fleet: &FleetState, last_index: u64) {
        let missed = fleet.last_event_index().saturating_sub(last_index) > EVENTS_PER_POLL as u64;
        if missed {
            self.triggers.iter().for_each(|trigger| trigger.wake.notify_one());
            return;
        }
        for event in fleet.events_since(last_index, EVENTS_PER_POLL) {
            let woken = self.triggers.iter().filter(|trigger| trigger.matches(event));
            woken.for_each(|trigger| trigger.wake.notify_one());
        }
    }
}

impl Trigger {
    fn matches(&self, event: &FleetEvent) -> bool {
        let kind = event.kind.as_str();
        // Every controller is woken when adopt mode or a pause of the whole fleet ends, because
        // most of them have work pending.
        let resumptions = [EventKind::AdoptionEnded, EventKind::FleetResumed];
        resumptions.map(EventKind::as_str).contains(&kind)
            || (self.kinds.iter().any(|one| one.as_str() == kind) && event.actor != self.actor)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use async_trait::async_trait;

    use super::*;
    use crate::leader::{LeaderSession, Report};

    struct Watcher;

    #[async_trait]
    impl Controller for Watcher {
        fn name(&self) -> &'static str {
            "watcher"
        }

        fn period(&self, _: &FleetState, _: u64) -> Duration {
            Duration::from_secs(1)
        }

        fn trigger_events(&self) -> &'static [EventKind] {
            &[EventKind::NodeFound]
        }

        async fn reconcile(&mut self, _: &LeaderSession) -> Report {
            Report::default()
        }
    }

    #[test]
    fn controller_is_woken_only_by_its_trigger_events() {
        let mut triggers = EventTriggers::default();
        triggers.subscribe(&Watcher);
        let matches = |kind: &str| {
            let event = FleetEvent { kind: kind.to_owned(), ..FleetEvent::default() };
            triggers.triggers[0].matches(&event)
        };
        assert_eq!(["node-found", "pool-held"].map(matches), [true, false]);
    }
}
