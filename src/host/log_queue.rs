//! Writes log lines to standard error. After [`start`], a thread does that, so that a full disk or a
//! pipe that is not read stalls no task. Lines that cannot be written are dropped and counted.
//!
//! `tracing-appender` does not fit. It drops the newest lines, which explain an exit, does not count
//! failed writes, and blocks on standard output at exit if its queue is full.

use std::{
    collections::VecDeque,
    io::{self, Write},
    sync::atomic::{AtomicU64, Ordering},
    thread,
    time::Duration,
};

use parking_lot::{Condvar, Mutex};

/// The size of the lines that may wait, which covers a burst of several thousand.
const CAPACITY_BYTES: usize = 2 << 20;
/// How long [`flush`] waits for the next line to be written.
const PATIENCE: Duration = Duration::from_secs(1);
/// How many lines [`flush`] waits for in all, so that other threads cannot keep it waiting.
const FLUSH_LINES: usize = 100_000;

static QUEUE: Queue = Queue::new();

/// Starts the thread. `notice` returns the line that reports a number of dropped lines.
///
/// # Errors
///
/// Fails if the thread cannot be started. Lines are then written directly.
pub fn start(notice: impl Fn(u64) -> String + Send + 'static) -> io::Result<()> {
    let mut state = QUEUE.state.lock();
    if !state.has_writer {
        let body = move || {
            let mut writer = Writer { output: io::stderr(), is_torn: false, reported: 0, notice };
            loop {
                QUEUE.write_next(&mut writer);
            }
        };
        thread::Builder::new().name("log lines".to_owned()).spawn(body)?;
        state.has_writer = true;
    }
    Ok(())
}

/// Writes `line`, which ends with a line break, or drops it.
pub fn write(line: String) {
    if let Some(line) = QUEUE.push(line)
        && io::stderr().write_all(line.as_bytes()).is_err()
    {
        QUEUE.dropped.fetch_add(1, Ordering::Relaxed);
    }
}

/// Waits until all lines are written, or writing has stalled. Call this before the process exits.
pub fn flush() {
    let mut state = QUEUE.state.lock();
    for _ in 0..FLUSH_LINES {
        if state.bytes == 0 || QUEUE.written.wait_for(&mut state, PATIENCE).timed_out() {
            return;
        }
    }
}

/// Returns the number of lines that this process has dropped.
pub fn dropped() -> u64 {
    QUEUE.dropped.load(Ordering::Relaxed)
}

struct Queue {
    state: Mutex<State>,
    pushed: Condvar,
    written: Condvar,
    dropped: AtomicU64,
}

struct State {
    has_writer: bool,
    lines: VecDeque<String>,
    /// The size of `lines`, and of the line that is being written.
    bytes: usize,
}

impl Queue {
    const fn new() -> Self {
        Self {
            state: Mutex::new(State { has_writer: false, lines: VecDeque::new(), bytes: 0 }),
            pushed: Condvar::new(),
            written: Condvar::new(),
            dropped: AtomicU64::new(0),
        }
    }

    /// Queues a line, or returns it if there is no thread. The oldest lines make room, because the
    /// last ones explain an exit.
    fn push(&self, line: String) -> Option<String> {
        let mut state = self.state.lock();
        if !state.has_writer {
            return Some(line);
        }
        state.bytes += line.len();
        while state.bytes > CAPACITY_BYTES
            && let Some(oldest) = state.lines.pop_front()
        {
            state.bytes -= oldest.len();
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        state.lines.push_back(line);
        self.pushed.notify_one();
        None
    }

    fn write_next(&self, writer: &mut Writer<impl Write, impl Fn(u64) -> String>) {
        let mut state = self.state.lock();
        self.pushed.wait_while(&mut state, |state| state.lines.is_empty());
        let line = state.lines.pop_front().unwrap_or_default();
        drop(state);
        if writer.write(&line, self.dropped.load(Ordering::Relaxed)).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
        self.state.lock().bytes -= line.len();
        self.written.notify_all();
    }
}

struct Writer<W, N> {
    output: W,
    /// Whether the output ends with a part of a line.
    is_torn: bool,
    /// The number of dropped lines that the output has reported.
    reported: u64,
    notice: N,
}

impl<W: Write, N: Fn(u64) -> String> Writer<W, N> {
    fn write(&mut self, line: &str, dropped: u64) -> io::Result<()> {
        if self.is_torn {
            self.write_whole(b"\n")?;
        }
        if dropped > self.reported {
            self.write_whole((self.notice)(dropped - self.reported).as_bytes())?;
            self.reported = dropped;
        }
        self.write_whole(line.as_bytes())
    }

    fn write_whole(&mut self, mut rest: &[u8]) -> io::Result<()> {
        while !rest.is_empty() {
            match self.output.write(rest) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => rest = &rest[count..],
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => return Err(error),
            }
            self.is_torn = !rest.is_empty();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk with a number of free bytes.
    struct Disk(Vec<u8>, usize);

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let count = bytes.len().min(self.1);
            self.0.extend(&bytes[..count]);
            self.1 -= count;
            if count == 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(count) }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn queue() -> Queue {
        let queue = Queue::new();
        queue.state.lock().has_writer = true;
        queue
    }

    #[test]
    fn lines_that_a_full_disk_refuses_are_counted_and_reported_once_it_has_room() {
        let (queue, notice) = (queue(), |count| format!("dropped {count}\n"));
        let mut writer =
            Writer { output: Disk(Vec::new(), 6), is_torn: false, reported: 0, notice };
        for (line, freed) in
            [("one\n", 0), ("two\n", 0), ("three\n", 0), ("four\n", 99), ("5\n", 0)]
        {
            writer.output.1 += freed;
            queue.push(line.to_owned());
            queue.write_next(&mut writer);
        }
        assert_eq!(String::from_utf8(writer.output.0).unwrap(), "one\ntw\ndropped 2\nfour\n5\n");
        assert_eq!(queue.state.lock().bytes, 0);
    }

    #[test]
    fn stalled_output_costs_the_oldest_lines_and_bounded_memory() {
        let queue = queue();
        for number in 0..3_000 {
            assert_eq!(queue.push(format!("{number:01023}\n")), None);
        }
        let state = queue.state.lock();
        assert_eq!((state.bytes, queue.dropped.load(Ordering::Relaxed)), (CAPACITY_BYTES, 952));
        assert!(state.lines.back().unwrap().ends_with("2999\n"));
    }
}
