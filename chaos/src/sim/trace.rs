use std::{
    fmt,
    fs::File,
    io::{self, BufWriter, Write as _},
    path::Path,
    sync::Arc,
    time::Duration,
};

use navarch_host::{Mutex, MutexGuard};

/// A hash of every event in a simulation, used to detect nondeterminism. Can also log the events as
/// text.
#[derive(Clone, Default)]
pub(super) struct Trace(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    hasher: blake3::Hasher,
    events: u64,
    verbose: bool,
    file: Option<BufWriter<File>>,
}

impl Trace {
    /// Creates a trace that prints [`Trace::log`] events to stderr if `verbose` is set, and writes
    /// all events to `file`.
    ///
    /// # Errors
    ///
    /// Fails if the file cannot be created.
    pub(super) fn new(verbose: bool, file: Option<&Path>) -> io::Result<Self> {
        let file = file.map(File::create).transpose()?.map(BufWriter::new);
        Ok(Self(Arc::new(Mutex::new(Inner { verbose, file, ..Inner::default() }))))
    }

    /// Records a frequent event, which is never printed to stderr.
    pub(super) fn record(&self, what: fmt::Arguments<'_>) {
        self.lock().write(now(), what);
    }

    /// Records a notable event, which is also printed in verbose mode.
    pub(super) fn log(&self, what: fmt::Arguments<'_>) {
        self.log_at(now(), what);
    }

    /// Records a notable event at time `at`, for callers outside any simulated host.
    pub(super) fn log_at(&self, at: Duration, what: fmt::Arguments<'_>) {
        let mut inner = self.lock();
        inner.write(at, what);
        if inner.verbose {
            eprintln!("{:>9.3} s  {what}", at.as_secs_f64());
        }
    }

    /// Returns the current hash and the number of events.
    pub(super) fn hash(&self) -> (String, u64) {
        let inner = self.lock();
        (inner.hasher.finalize().to_hex()[..16].to_owned(), inner.events)
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock()
    }
}

impl Inner {
    fn write(&mut self, at: Duration, what: fmt::Arguments<'_>) {
        self.events += 1;
        let at = at.as_micros();
        if let Some(file) = &mut self.file {
            // An error writing the trace file is ignored, because only the trace's hash affects the
            // result.
            let _ = writeln!(file, "{at} {what}");
        }
        let mut sink = Sink(&mut self.hasher);
        // Writing to a hasher cannot fail.
        let _ = fmt::Write::write_fmt(&mut sink, format_args!("{at} {what}\n"));
    }
}

/// Returns the simulated time since the start of the run.
pub(super) fn now() -> Duration {
    turmoil::sim_elapsed().unwrap_or_default()
}

struct Sink<'a>(&'a mut blake3::Hasher);

impl fmt::Write for Sink<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        io::Write::write_all(self.0, text.as_bytes()).map_err(|_| fmt::Error)
    }
}
