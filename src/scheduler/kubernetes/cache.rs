use std::{collections::BTreeMap, pin::pin, sync::Arc, time::Duration};

use futures::TryStreamExt as _;
use http::StatusCode;
use kube::runtime::watcher::Event;
use navarch_host::{Instant, Mutex};
use navarch_util::doubled;
use serde::de::DeserializeOwned;
use tokio::{sync::watch, task::JoinHandle};

use super::{
    transport::Transport,
    watch::{Collection, Failure, Object, events},
};
use crate::SchedulerError;

/// The interval between list requests if Navarch lacks the permission to watch.
const LIST_PAUSE: Duration = Duration::from_secs(4);
/// The retry interval after the API server has forbidden a watch, or an optional resource type is
/// unavailable.
const RECHECK: Duration = Duration::from_secs(180);
/// The minimum and maximum retry delay. The delay doubles with each consecutive failure.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);
/// The time without a read after which a cache stops its task and frees its objects.
const IDLE_LIMIT: Duration = Duration::from_secs(120);
/// How long the first [`Cache::peek`] waits for the objects.
const FIRST_PEEK: Duration = Duration::from_secs(1);

/// A cached Kubernetes object and its resource version.
pub(super) struct Entry<T> {
    /// The namespace and the name, or only the name of a cluster-scoped object.
    pub key: String,
    pub version: String,
    /// The resource version since which the object has had no change that matters to the cache's
    /// reader, as defined by [`Source::is_significant`].
    pub stable_since: String,
    pub object: Arc<T>,
}

impl<T> TryFrom<Object<T>> for Entry<T> {
    type Error = SchedulerError;

    fn try_from(object: Object<T>) -> Result<Self, SchedulerError> {
        let key = object.key();
        let version = object.metadata.resource_version.unwrap_or_default();
        Ok(Self { key, stable_since: version.clone(), version, object: object.content? })
    }
}

/// The objects of a collection, by key.
pub(super) type Entries<T> = BTreeMap<String, Arc<Entry<T>>>;

/// Specifies which Kubernetes objects a cache holds, and which of their changes are significant.
pub(super) struct Source<T> {
    pub collection: Collection,
    /// Whether it is normal for the cluster to lack this resource type, or to forbid listing it.
    pub is_optional: bool,
    /// Returns whether the change from an old object (first argument) to its new version matters to
    /// the cache's reader. Such a change resets [`Entry::stable_since`].
    pub is_significant: fn(&T, &T) -> bool,
}

enum Status {
    Loading,
    CurrentUntil(Instant),
    Failed(SchedulerError),
}

struct State<T> {
    entries: Entries<T>,
    status: Status,
    last_read: Instant,
}

/// A copy of a collection that a background task keeps current. The first read starts the task. It
/// ends when the cache is dropped or is no longer read.
pub(super) struct Cache<T> {
    updater: Arc<Updater<T>>,
    task: Mutex<Option<JoinHandle<()>>>,
}

struct Updater<T> {
    transport: Arc<Transport>,
    source: Source<T>,
    state: watch::Sender<State<T>>,
}

impl<T: DeserializeOwned + Send + Sync + 'static> Cache<T> {
    pub(super) fn new(transport: &Arc<Transport>, source: Source<T>) -> Self {
        let last_read = transport.clock.now();
        let state = State { entries: Entries::new(), status: Status::Loading, last_read };
        let (transport, state) = (Arc::clone(transport), watch::Sender::new(state));
        Self { updater: Arc::new(Updater { transport, source, state }), task: Mutex::new(None) }
    }

    /// Returns the cached objects. If the cache is not current, waits for it for up to the request
    /// timeout.
    pub(super) async fn read(&self) -> Result<Entries<T>, SchedulerError> {
        let Updater { transport, source, state } = &*self.updater;
        let clock = &transport.clock;
        state.send_modify(|state| state.last_read = clock.now());
        self.start();
        let mut receiver = state.subscribe();
        let settled = receiver.wait_for(|state| match state.status {
            Status::Loading => false,
            Status::CurrentUntil(until) => clock.now() < until,
            Status::Failed(_) => true,
        });
        let Ok(Ok(state)) = clock.timeout(transport.timeout, settled).await else {
            return Err(SchedulerError::Failed(format!(
                "still reading the cluster's {} after {} s; if this continues, check the API \
                 server's load",
                source.collection.plural,
                transport.timeout.as_secs_f64()
            )));
        };
        match &state.status {
            Status::Failed(error) => Err(error.clone()),
            _ => Ok(state.entries.clone()),
        }
    }

    /// Returns the objects that were last seen, or `None` if they could not be listed. Only the
    /// first call waits, so a slow resource type does not delay its reader again.
    pub(super) async fn peek(&self) -> Option<Entries<T>> {
        let Updater { transport, state, .. } = &*self.updater;
        state.send_modify(|state| state.last_read = transport.clock.now());
        if self.start() {
            let mut receiver = state.subscribe();
            let loaded = receiver.wait_for(|state| !matches!(state.status, Status::Loading));
            drop(transport.clock.timeout(FIRST_PEEK, loaded).await);
        }
        let state = state.borrow();
        let is_listed =
            matches!(state.status, Status::CurrentUntil(_)) || !state.entries.is_empty();
        is_listed.then(|| state.entries.clone())
    }

    /// Starts the task unless it is running, and returns whether it did.
    fn start(&self) -> bool {
        let mut task = self.task.lock();
        let is_stopped = task.as_ref().is_none_or(JoinHandle::is_finished);
        if is_stopped {
            *task = Some(tokio::spawn(Arc::clone(&self.updater).run()));
        }
        is_stopped
    }
}

impl<T> Drop for Cache<T> {
    fn drop(&mut self) {
        if let Some(task) = self.task.get_mut() {
            task.abort();
        }
    }
}

impl<T: DeserializeOwned + Send + Sync + 'static> Updater<T> {
    async fn run(self: Arc<Self>) {
        let clock = &self.transport.clock;
        let idle_at = || self.state.borrow().last_read + IDLE_LIMIT;
        let idle = async {
            while clock.now() < idle_at() {
                clock.sleep_until(idle_at()).await;
            }
        };
        tokio::select! {
            biased;
            () = idle => {}
            () = self.keep_current() => {}
        }
        self.state.send_modify(|state| {
            state.status = Status::Loading;
            state.entries.clear();
        });
    }

    /// Lists and watches the collection for ever. Every failure is followed by a new list, because
    /// a resumed watch does not report when it has caught up.
    async fn keep_current(self: &Arc<Self>) {
        let clock = &self.transport.clock;
        let (mut watch_from, mut backoff) = (clock.now(), FIRST_PAUSE);
        loop {
            let started = clock.now();
            let Err(failure) = self.follow(started >= watch_from).await else {
                backoff = FIRST_PAUSE;
                clock.sleep(LIST_PAUSE).await;
                continue;
            };
            if clock.now().since(started) > RECHECK {
                backoff = FIRST_PAUSE;
            }
            let pause = match failure.status {
                Some(StatusCode::FORBIDDEN) if failure.is_watch_request => {
                    watch_from = clock.now() + RECHECK;
                    clock.sleep(LIST_PAUSE).await;
                    continue;
                }
                Some(StatusCode::FORBIDDEN | StatusCode::NOT_FOUND) if self.source.is_optional => {
                    RECHECK
                }
                _ if started < watch_from => backoff.max(LIST_PAUSE),
                _ => backoff,
            };
            // An expired resource version is routine, so it is not reported as an error. Readers
            // wait until the objects have been listed again.
            let is_expired = failure.status == Some(StatusCode::GONE);
            self.set(if is_expired { Status::Loading } else { Status::Failed(failure.error) });
            // The objects outlast a brief failure, but not a lasting one.
            if self.source.is_optional && pause >= LONGEST_PAUSE {
                self.state.send_modify(|state| state.entries.clear());
            }
            clock.sleep(pause).await;
            backoff = doubled(backoff, 1).min(LONGEST_PAUSE);
            self.set(Status::Loading);
        }
    }

    /// Lists the collection into the cache. If `may_watch` is true, then applies watch events until
    /// the watch fails.
    async fn follow(self: &Arc<Self>, may_watch: bool) -> Result<(), Failure> {
        let updater = Arc::downgrade(self);
        let on_watch = move |until| {
            if let Some(updater) = updater.upgrade() {
                updater.set(Status::CurrentUntil(until));
            }
        };
        let transport = Arc::clone(&self.transport);
        let mut events = pin!(events::<T>(transport, self.source.collection, on_watch));
        let mut listed = Vec::new();
        while let Some(event) = events.try_next().await? {
            match event {
                Event::Init => listed.clear(),
                Event::InitApply(object) => listed.push(Entry::try_from(object)?),
                Event::InitDone => {
                    self.replace(std::mem::take(&mut listed));
                    if !may_watch {
                        break;
                    }
                }
                Event::Apply(object) => self.apply(object.try_into()?),
                Event::Delete(object) => {
                    self.state.send_modify(|state| drop(state.entries.remove(&object.key())));
                }
            }
        }
        Ok(())
    }

    fn replace(&self, listed: Vec<Entry<T>>) {
        let until = self.transport.clock.now() + LIST_PAUSE + self.transport.timeout;
        self.state.send_modify(|state| {
            let entries = listed.into_iter().map(|entry| {
                let unchanged = state.entries.get(&entry.key);
                let unchanged = unchanged.filter(|old| old.version == entry.version).cloned();
                (entry.key.clone(), unchanged.unwrap_or_else(|| Arc::new(entry)))
            });
            state.entries = entries.collect();
            state.status = Status::CurrentUntil(until);
        });
    }

    fn apply(&self, mut entry: Entry<T>) {
        self.state.send_modify(|state| {
            if let Some(old) = state.entries.get(&entry.key)
                && !(self.source.is_significant)(&old.object, &entry.object)
            {
                entry.stable_since.clone_from(&old.stable_since);
            }
            state.entries.insert(entry.key.clone(), Arc::new(entry));
        });
    }

    fn set(&self, status: Status) {
        self.state.send_modify(|state| state.status = status);
    }
}
