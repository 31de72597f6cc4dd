//! Tests of the outbox under restarts, full disks and file corruption.

use std::{fs, io, path::Path};

use navarch_host::{FakeClock, SystemSpawner, TaskHandle};
use navarch_proto::api::HealthEventType;

use super::*;

fn xid(id: &str) -> HealthEvent {
    HealthEvent {
        event_id: id.to_owned(),
        event_type: HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), "79".to_owned())].into(),
        ..HealthEvent::default()
    }
}

fn thermal(id: &str) -> HealthEvent {
    let event_type = HealthEventType::Thermal.into();
    HealthEvent { event_id: id.to_owned(), event_type, ..HealthEvent::default() }
}

fn position(next: u64) -> Position {
    Position::new("boot".to_owned(), next)
}

fn ids(batch: Option<Batch>) -> Vec<String> {
    batch.into_iter().flat_map(|batch| batch.events).map(|event| event.event_id).collect()
}

fn writer(directory: &Path) -> OutboxWriter {
    let clock = Clock::fake(FakeClock::new(1_700_000_000_000));
    let claim = block_on(StateDir::claim(directory, &clock)).unwrap();
    OutboxWriter::open(Some(claim), OutboxBounds::default(), clock).unwrap()
}

/// Runs a future that needs no timers or I/O.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(future)
}

fn log_batch(events: Vec<HealthEvent>, next: u64) -> EventBatch {
    EventBatch { events, position: Some(position(next)), ..EventBatch::by(EventSource::KernelLog) }
}

fn by_driver(events: Vec<HealthEvent>) -> EventBatch {
    EventBatch { events, ..EventBatch::by(EventSource::Driver) }
}

#[test]
fn only_unacknowledged_events_survive_restart() {
    let directory = tempfile::tempdir().unwrap();
    let mut first = writer(directory.path());
    first.ingest(vec![log_batch(vec![xid("a"), xid("b")], 7), log_batch(vec![xid("c")], 9)]);
    // Drop the writer without saving, as `kill -9` would.
    drop(first);
    let mut second = writer(directory.path());
    let waiting = second.waiting();
    assert_eq!(waiting.lock().position(), Some(position(9)));
    let batch = waiting.lock().batch(2).unwrap();
    assert_eq!(ids(Some(batch.clone())), ["a", "b"]);
    waiting.lock().acknowledged(&batch);
    second.save();
    drop(second);
    let third = writer(directory.path());
    assert_eq!(ids(third.waiting().lock().batch(10)), ["c"]);
    // An event that is reread because the agent was killed before saving the log position is not
    // duplicated.
    let mut third = third;
    third.ingest(vec![log_batch(vec![xid("c"), xid("d")], 10)]);
    let waiting = third.waiting();
    let batch = waiting.lock().batch(10).unwrap();
    assert_eq!(ids(Some(batch.clone())), ["c"], "the in-flight batch should be unchanged");
    waiting.lock().acknowledged(&batch);
    assert_eq!(ids(waiting.lock().batch(10)), ["d"]);
}

#[test]
fn fatal_xid_survives_a_flood_of_harmless_ones_and_a_restart() {
    let event = |code, pid| crate::category::xid(code, 0, &format!("pid={pid}, name=train, fault"));
    let directory = tempfile::tempdir().unwrap();
    let mut first = writer(directory.path());
    first.ingest(vec![log_batch(vec![event(31, 0)], 1)]);
    let in_flight = first.waiting().lock().batch(500);
    let flood = (1..=10_500).map(|pid| event(31, pid));
    first.ingest(vec![log_batch([event(79, 0)].into_iter().chain(flood).collect(), 2)]);
    drop(first);
    let waiting = writer(directory.path()).waiting();
    let mut queue = waiting.lock();
    assert_eq!((queue.len(), queue.dropped(), &queue.batch(500)), (10_000, 502, &in_flight));
    queue.acknowledged(&in_flight.unwrap());
    assert_eq!(queue.batch(500).unwrap().events[0].metrics["xid_code"], "79");
}

#[test]
fn corrupt_queue_file_is_repaired_once_and_keeps_later_events() {
    let directory = tempfile::tempdir().unwrap();
    let mut first = writer(directory.path());
    ["a", "b", "c"].into_iter().zip(1..).for_each(|(id, next)| {
        first.ingest(vec![log_batch(vec![xid(id)], next)]);
    });
    drop(first);
    let path = directory.path().join("events.queue");
    let mut bytes = fs::read(&path).unwrap();
    bytes[20] ^= 0xff;
    fs::write(&path, bytes).unwrap();
    for _ in 0..2 {
        let again = writer(directory.path());
        assert_eq!(ids(again.waiting().lock().batch(10)), ["b", "c"]);
    }
    let aside = fs::read_dir(directory.path()).unwrap();
    let damaged = |name: &str| name.starts_with("events.damaged-");
    let names = aside.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert_eq!(names.filter(|name| damaged(name)).count(), 1);
}

#[test]
fn events_stay_in_memory_while_disk_is_full_and_are_saved_later() {
    let directory = tempfile::tempdir().unwrap();
    let state = directory.path().join("state");
    fs::create_dir(&state).unwrap();
    let mut writer = writer(&state);
    writer.ingest(vec![log_batch(vec![xid("a")], 1)]);
    // Make both appending and rewriting fail, using `/dev/full` and a directory at the temporary
    // file's path.
    fs::create_dir(state.join("events.new")).unwrap();
    writer.divert(fs::OpenOptions::new().write(true).open("/dev/full").unwrap());
    writer.ingest(vec![log_batch(vec![xid("b")], 2)]);
    assert_eq!(ids(writer.waiting().lock().batch(10)), ["a", "b"]);
    fs::remove_dir(state.join("events.new")).unwrap();
    writer.save();
    drop(writer);
    assert_eq!(ids(self::writer(&state).waiting().lock().batch(10)), ["a", "b"]);
}

#[test]
fn queue_file_is_compacted_after_events_are_acknowledged() {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = writer(directory.path());
    let waiting = writer.waiting();
    for round in 0..40 {
        let events = (0..100).map(|number| xid(&format!("{round}-{number}"))).collect();
        writer.ingest(vec![log_batch(events, round)]);
        let batch = waiting.lock().batch(500).unwrap();
        waiting.lock().acknowledged(&batch);
        writer.save();
    }
    let length = fs::metadata(directory.path().join("events.queue")).unwrap().len();
    assert!(length < 80 << 10, "{length} bytes");
    drop(writer);
    let again = self::writer(directory.path());
    assert_eq!(again.waiting().lock().position(), Some(position(39)));
}

#[tokio::test]
async fn agent_events_are_queued_with_both_disk_and_memory_storage() {
    let directory = tempfile::tempdir().unwrap();
    let (clock, spawner) = (Clock::system(), SystemSpawner::current());
    let open = |claim| Outbox::open(claim, OutboxBounds::default(), &clock, &*spawner).unwrap();
    let claim = StateDir::claim(directory.path(), &clock).await.unwrap();
    let outbox = open(Some(claim));
    outbox.try_add(by_driver(vec![xid("")])).unwrap();
    outbox.added().await;
    outbox.add_from_log(vec![xid("log")], position(3)).unwrap();
    let batch = outbox.batch(10).unwrap();
    // The kernel log's XID duplicates the one that the driver reported.
    assert_eq!((batch.events.len(), outbox.counts()), (1, (1, 0)));
    assert_eq!(batch.events[0].event_id.len(), 36);
    outbox.acknowledged(&batch);
    assert_eq!(outbox.counts(), (0, 0));
    let memory = open(None);
    memory.try_add(by_driver(vec![xid("m")])).unwrap();
    assert_eq!(ids(memory.batch(10)), ["m"]);
}

#[test]
fn ecc_counters_are_persisted_together_with_their_events() {
    let directory = tempfile::tempdir().unwrap();
    let counters = |corrected| {
        let gpu = GpuCounters { uuid: "GPU-0".to_owned(), corrected, uncorrected: None };
        Some(SavedCounters { boot: "b1".to_owned(), gpus: vec![gpu] })
    };
    let mut first = writer(directory.path());
    first.ingest(vec![EventBatch {
        counters: counters(Some(1)),
        ..EventBatch::by(EventSource::Driver)
    }]);
    first.ingest(vec![EventBatch { counters: counters(Some(5)), ..by_driver(vec![thermal("a")]) }]);
    first.ingest(vec![log_batch(vec![xid("b")], 7)]);
    // Drop the writer without saving, as `kill -9` would, and then force a rewrite of the queue
    // file.
    drop(first);
    let mut second = writer(directory.path());
    assert_eq!(second.waiting().lock().counters(), counters(Some(5)));
    second.run_guarded(|_| panic!("a test"));
    second.save();
    drop(second);
    let third = writer(directory.path());
    let waiting = third.waiting();
    assert_eq!(waiting.lock().counters(), counters(Some(5)));
    assert_eq!(waiting.lock().position(), Some(position(7)));
    assert_eq!(ids(waiting.lock().batch(10)), ["a", "b"]);
}

#[test]
fn count_of_events_dropped_by_gpu_source_survives_restart() {
    let directory = tempfile::tempdir().unwrap();
    let mut first = writer(directory.path());
    first.ingest(vec![EventBatch { dropped: 3, ..by_driver(vec![xid("a")]) }]);
    first.ingest(vec![EventBatch { dropped: 4, ..EventBatch::by(EventSource::Driver) }]);
    let waiting = first.waiting();
    assert_eq!(waiting.lock().len(), 1);
    assert_eq!(waiting.lock().dropped(), 7);
    drop(first);
    assert_eq!(writer(directory.path()).waiting().lock().dropped(), 7);
}

#[test]
fn panic_while_queuing_agent_events_drops_only_the_batch_that_caused_the_panic() {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = writer(directory.path());
    let mut passing = true;
    writer.trap = Some(Box::new(move |event| {
        // Make the writer panic once on event `b`, and every time on event `poison`.
        let first = event.event_id == "b" && std::mem::take(&mut passing);
        assert!(!first && event.event_id != "poison", "a test");
    }));
    writer.ingest(vec![log_batch(vec![xid("a"), xid("b")], 1), by_driver(vec![thermal("c")])]);
    writer.ingest(vec![log_batch(vec![xid("d")], 2), by_driver(vec![xid("poison")])]);
    writer.ingest(vec![log_batch(vec![xid("e")], 3)]);
    let expected = ["a", "b", "c", "d", "e"];
    assert_eq!(ids(writer.waiting().lock().batch(10)), expected);
    assert_eq!(writer.waiting().lock().dropped(), 1, "the dropped event should be counted");
    drop(writer);
    let again = self::writer(directory.path());
    assert_eq!(ids(again.waiting().lock().batch(10)), expected);
    assert_eq!(again.waiting().lock().dropped(), 1);
}

/// A spawner that stores thread bodies without running them. Dropping a body simulates the thread's
/// exit.
struct Idle(Mutex<Vec<Box<dyn FnOnce() + Send>>>);

impl Spawner for Idle {
    fn spawn_boxed(
        &self,
        _: &'static str,
        _: futures::future::BoxFuture<'static, ()>,
    ) -> TaskHandle {
        unreachable!("an outbox has no tasks")
    }

    fn thread(&self, _: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        self.0.lock().push(body);
        Ok(())
    }

    fn runtime(&self, _: &str) -> io::Result<Arc<dyn Spawner>> {
        unreachable!("an outbox has no runtime")
    }
}

#[tokio::test]
async fn outbox_returns_different_errors_for_full_queue_and_stopped_writer() {
    let directory = tempfile::tempdir().unwrap();
    let clock = Clock::system();
    let claim = StateDir::claim(directory.path(), &clock).await.unwrap();
    let spawner = Idle(Mutex::default());
    let bounds = OutboxBounds::default();
    let outbox = Outbox::open(Some(claim), bounds, &clock, &spawner).unwrap();
    for number in 0..MAX_PENDING_BATCHES {
        outbox.try_add(by_driver(vec![xid(&number.to_string())])).unwrap();
    }
    match outbox.try_add(by_driver(vec![xid("too many")])) {
        Err(NotAdded::Full(log_batch)) => assert_eq!(log_batch.events[0].event_id, "too many"),
        other => panic!("{other:?}"),
    }
    assert!(!outbox.has_ended());
    spawner.0.lock().clear();
    assert!(matches!(outbox.try_add(by_driver(vec![xid("b")])), Err(NotAdded::Ended)));
    assert!(matches!(outbox.add_from_log(Vec::new(), position(1)), Err(NotAdded::Ended)));
    assert!(outbox.has_ended());
}

#[tokio::test]
async fn only_events_of_an_earlier_boot_name_their_boot() {
    let (clock, spawner) = (Clock::system(), SystemSpawner::current());
    let mut outbox = Outbox::open(None, OutboxBounds::default(), &clock, &*spawner).unwrap();
    for boot in ["1", "2"] {
        outbox = outbox.in_boot(Some(boot.to_owned()));
        let event = HealthEvent { event_id: boot.to_owned(), ..HealthEvent::default() };
        outbox.add_from_log(vec![event], Position::default()).unwrap();
    }
    let events = outbox.batch(10).unwrap().events;
    let boots: Vec<_> = events.iter().map(|one| one.metrics.get("earlier_boot").cloned()).collect();
    assert_eq!(boots, [Some("1".to_owned()), None]);
}
