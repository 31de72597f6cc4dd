use std::sync::Arc;

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use navarch_fleet::FleetState;
use navarch_host::{Clock, Instant};
use navarch_proto::api::{FleetEvent, WatchEventsRequest};
use navarch_store::ThrottledViews;
use prost::Message as _;
use tonic::Status;

use super::list_events::{EventFilter, check_happened, check_kept, check_not_lost};
use crate::{
    auth::principal::Principal,
    call::{Call, Consistency},
    dispatch::watchers::{MAX_CHUNK_EVENTS, MIN_POLL_INTERVAL, WatcherGuard, Watchers, framed},
};

/// Streams the event log as chunks of gRPC frames. The event log is replicated, so a watch can
/// resume on any replica without missing or repeating events.
pub(crate) async fn watch_event_frames(
    call: Call,
    request: WatchEventsRequest,
) -> Result<impl Stream<Item = Result<Bytes, Status>> + Send + use<>, Status> {
    follow(call, request, |watch, fleet| {
        let chunk = match watch.wanted.is_all() {
            true => watch.watchers.frames_after(fleet, watch.seen)?,
            false => framed(fleet, watch.seen, |event| watch.wanted.has(event))?,
        };
        let Some((last, frames)) = chunk else { return Ok(None) };
        watch.seen = last;
        Ok((!frames.is_empty()).then(|| (frames.len(), frames)))
    })
    .await
}

/// Streams the event log one event at a time.
pub(crate) async fn watch_events(
    call: Call,
    request: WatchEventsRequest,
) -> Result<impl Stream<Item = Result<FleetEvent, Status>> + Send + use<>, Status> {
    let batches = follow(call, request, |watch, fleet| {
        let (mut batch, mut bytes) = (Vec::new(), 0);
        for event in fleet.events_since(watch.seen, MAX_CHUNK_EVENTS) {
            watch.seen = event.index;
            if watch.wanted.has(event) {
                bytes += event.encoded_len();
                batch.push(Ok(FleetEvent::clone(event)));
            }
        }
        Ok((!batch.is_empty()).then_some((bytes, batch)))
    });
    let one_by_one = |batch: Result<Vec<_>, Status>| {
        futures::stream::iter(batch.unwrap_or_else(|status| vec![Err(status)]))
    };
    Ok(batches.await?.flat_map(one_by_one))
}

/// Calls `take` whenever there are new events and streams its results. `take` also returns the
/// number of bytes, for rate limiting.
async fn follow<T, F>(
    call: Call,
    request: WatchEventsRequest,
    take: F,
) -> Result<impl Stream<Item = Result<T, Status>> + Send + use<T, F>, Status>
where
    T: Send,
    F: Fn(&mut Watch, &FleetState) -> Result<Option<(usize, T)>, Status> + Clone + Send,
{
    let view = call.view().await?;
    let since = request.since.unwrap_or_else(|| view.fleet.last_event_index());
    check_kept(&view.fleet, since)?;
    check_not_lost(&view.fleet, since)?;
    if call.context.consistency == Consistency::Linearizable {
        check_happened(&view.fleet, since)?;
    }
    let watch = Watch {
        views: call.api.store.paced_views(MIN_POLL_INTERVAL),
        watchers: Arc::clone(&call.api.dispatch.watchers),
        _guard: call.api.dispatch.watchers.enter(),
        seen: since,
        known: view.fleet.last_event_index(),
        wanted: EventFilter {
            scope: call.context.principal.scope(),
            subject: request.subject,
            actor: request.actor,
            audit: request.audit,
            kind: request.kind,
            times: (None, None),
        },
        principal: call.context.principal.clone(),
        not_before: call.api.dispatch.watchers.charge(0, call.api.clock().now()),
        clock: call.api.clock().clone(),
    };
    let taken = futures::stream::unfold(Some(watch), move |watch| {
        let take = take.clone();
        async move {
            let mut watch = watch?;
            match watch.next(take).await {
                Ok(taken) => Some((Ok(taken), Some(watch))),
                Err(status) => Some((Err(status), None)),
            }
        }
    });
    // The stream ends on shutdown, because an open watch would block a graceful stop.
    let closing = call.api.closing.clone().cancelled_owned();
    Ok(taken.take_until(closing))
}

struct Watch {
    views: ThrottledViews,
    watchers: Arc<Watchers>,
    _guard: WatcherGuard,
    seen: u64,
    /// The index of the newest event that the watcher knows to exist.
    known: u64,
    wanted: EventFilter,
    principal: Principal,
    clock: Clock,
    /// The earliest time at which the shared rate limit allows the next send.
    not_before: Instant,
}

impl Watch {
    /// Waits until `take` returns new events. Fails if the watcher has fallen behind the event
    /// log's retention. Holds no fleet state between calls, because a stalled client would keep it
    /// in memory.
    async fn next<T>(
        &mut self,
        take: impl Fn(&mut Self, &FleetState) -> Result<Option<(usize, T)>, Status>,
    ) -> Result<T, Status> {
        self.clock.sleep_until(self.not_before).await;
        loop {
            if self.seen >= self.known {
                let stopping = "this replica is stopping; resume on another replica";
                self.views.set_rest(self.watchers.rest());
                let view = self.views.next().await;
                let view = view.ok_or_else(|| Status::unavailable(stopping))?;
                self.known = view.fleet.last_event_index();
            }
            let fleet = self.views.newest().fleet;
            self.principal.revalidate(&fleet, fleet.log_time())?;
            check_kept(&fleet, self.seen)?;
            if let Some((bytes, taken)) = take(self, &fleet)? {
                self.not_before = self.watchers.charge(bytes, self.clock.now());
                return Ok(taken);
            }
            // A watcher with a narrow filter can scan for a long time, so it yields to other tasks.
            tokio::task::yield_now().await;
        }
    }
}
