use std::{
    sync::{Arc, Weak, atomic::AtomicBool, atomic::Ordering, mpsc::sync_channel},
    time::Duration,
};

use super::{
    DriverFault, DriverFaultKind, GpuBuffer, GpuError, GpuEvents, GpuReading, GpuSource, XidWatch,
    host_root,
    links::{self, GpuLinks},
    losses::Losses,
    nvml_library::NvmlLibrary,
    nvml_readings::{self, bytes},
    repair_state::RepairStates,
};
use navarch_host::{Clock, Mutex, MutexGuard, Spawner};
use navarch_proto::{
    api::{GpuInfo, GpuMetrics, HealthEvent, HealthEventType, HealthWatchSystem},
    timestamp::from_unix_ms,
};
use nvml_wrapper::{
    Device, EventSet, Nvml,
    bitmasks::{device::ThrottleReasons, event::EventTypes},
    cuda_driver_version_major, cuda_driver_version_minor,
    enum_wrappers::device::{EccCounter, MemoryError, TemperatureSensor, TemperatureThreshold},
    enums::event::XidError,
    error::NvmlError,
    struct_wrappers::event::EventData,
};

/// Timeout in milliseconds for one wait for XID events, after which the watcher thread checks for
/// shutdown.
const WAIT_MS: u32 = 1_000;
/// Delay before the watcher thread retries loading NVML after a failure.
const RETRY_AFTER: Duration = Duration::from_secs(5);
/// Counters and temperatures are read on every Nth iteration of the watcher loop.
const READ_EVERY: u64 = 10;
/// Fallback thermal threshold in degrees Celsius, for GPUs that report neither a threshold nor
/// throttle reasons.
const HOT: u32 = 85;

/// A GPU source backed by NVIDIA's NVML library, which is loaded at run time.
pub struct NvmlGpus {
    watch: Arc<Watch>,
}

/// State shared between the GPU source and its watcher thread.
struct Watch {
    library: NvmlLibrary,
    clock: Clock,
    buffer: Mutex<GpuBuffer>,
    watching: AtomicBool,
    unwatched_reason: Mutex<String>,
}

impl NvmlGpus {
    /// Loads NVML and starts a thread that waits for XID events and reads error counters and
    /// temperatures.
    ///
    /// # Errors
    /// Fails if the library is missing or the driver is not running.
    pub fn open(clock: Clock, spawner: &dyn Spawner) -> Result<Self, GpuError> {
        let library = NvmlLibrary::load(None);
        library.get()?;
        Ok(Self::watch(library, clock, spawner))
    }

    /// Starts the watcher thread, which also retries loading NVML until it succeeds.
    pub(super) fn watch(library: NvmlLibrary, clock: Clock, spawner: &dyn Spawner) -> Self {
        let watch = Arc::new(Watch {
            library,
            clock,
            buffer: Mutex::default(),
            watching: AtomicBool::new(false),
            unwatched_reason: Mutex::new("the XID event watcher has not started yet".to_owned()),
        });
        let shared = Arc::downgrade(&watch);
        let body = move || watch_library(&shared);
        if let Err(error) = spawner.thread("gpu watch", Box::new(body)) {
            watch.ended(&format!("the XID watcher thread failed to start: {error}"));
        }
        Self { watch }
    }

    fn count(&self, nvml: &Nvml) -> Result<u32, GpuError> {
        nvml.device_count().map_err(|error| self.watch.library.failed("count the GPUs", &error))
    }

    /// Returns whether the machine has GPUs, and `test` shows that something is true of each one.
    fn holds_for_all(&self, test: fn(&Device<'_>, u32) -> Result<bool, NvmlError>) -> bool {
        let Ok(nvml) = self.watch.library.get() else { return false };
        let holds = |index| nvml.device_by_index(index).and_then(|one| test(&one, index));
        nvml.device_count()
            .is_ok_and(|count| count > 0 && (0..count).all(|index| holds(index).unwrap_or(false)))
    }

    /// Runs `query` on every GPU, and fails if any query fails.
    fn of_each<T>(
        &self,
        verb: &str,
        query: fn(&Nvml, u32) -> Result<T, NvmlError>,
    ) -> Result<Vec<T>, GpuError> {
        let library = &self.watch.library;
        let nvml = library.get()?;
        let of_one = |index| {
            query(&nvml, index)
                .map_err(|error| library.failed(&format!("{verb} GPU {index}"), &error))
        };
        (0..self.count(&nvml)?).map(of_one).collect()
    }
}

fn describe_one(nvml: &Nvml, index: u32, driver: &str, cuda: &str) -> Result<GpuInfo, NvmlError> {
    let device = nvml.device_by_index(index)?;
    Ok(GpuInfo {
        index: i32::try_from(index).unwrap_or(i32::MAX),
        uuid: device.uuid()?,
        name: device.name()?,
        pci_bus_id: device.pci_info()?.bus_id,
        // Some GPUs do not report their memory size (MIG without privileges, memory shared with the
        // CPU) but must still be registered.
        memory_total: device.memory_info().map_or(0, |memory| bytes(memory.total)),
        driver_version: driver.to_owned(),
        cuda_version: cuda.to_owned(),
        serial_number: identifier(device.serial()),
        board_part_number: identifier(device.board_part_number()),
        inforom_version: identifier(device.info_rom_image_version()),
    })
}

/// Returns an identifier from a board's InfoROM, or an empty text if the board does not provide it.
fn identifier(answer: Result<String, NvmlError>) -> String {
    answer.ok().filter(|text| text != "N/A").unwrap_or_default()
}

impl GpuSource for NvmlGpus {
    fn name(&self) -> &'static str {
        "nvml"
    }

    fn may_block(&self) -> bool {
        true
    }

    fn describe(&self) -> Result<Vec<GpuInfo>, GpuError> {
        let library = &self.watch.library;
        let nvml = library.get()?;
        let driver = nvml.sys_driver_version();
        let driver = driver.map_err(|error| library.failed("read the driver's version", &error))?;
        let cuda = nvml.sys_cuda_driver_version().map_or_else(
            |_| String::new(),
            |version| {
                let major = cuda_driver_version_major(version);
                format!("{major}.{}", cuda_driver_version_minor(version))
            },
        );
        let described = (0..self.count(&nvml)?).map(|index| {
            let gpu = describe_one(&nvml, index, &driver, &cuda);
            gpu.map_err(|error| library.failed(&format!("describe GPU {index}"), &error))
        });
        let (gpus, lost): (Vec<_>, Vec<_>) = described.partition(Result::is_ok);
        // A lost GPU must not prevent the other GPUs from being registered. The control plane
        // detects the loss from the low GPU count.
        if let Some(Err(error)) = lost.first().filter(|_| !gpus.is_empty()) {
            tracing::warn!(%error, "skipping a GPU that cannot be queried");
        }
        if gpus.is_empty() { lost } else { gpus }.into_iter().collect()
    }

    fn sample(&self) -> Result<Vec<GpuMetrics>, GpuError> {
        self.of_each("read", nvml_readings::sample)
    }

    fn processes(&self) -> Result<u32, GpuError> {
        if !self.sees_processes() {
            return Err(GpuError("the agent does not share the host's PID namespace".to_owned()));
        }
        Ok(self.of_each("list the processes of", nvml_readings::processes)?.into_iter().sum())
    }

    fn restarting_for(&self) -> Option<Duration> {
        self.watch.library.stopped_at().map(|at| self.watch.clock.now().since(at))
    }

    fn installed(&self) -> usize {
        self.watch.library.root.as_deref().map_or(0, host_root::installed_gpus)
    }

    fn driven(&self) -> usize {
        self.watch.library.root.as_deref().map_or(0, host_root::driven_gpus)
    }

    fn sees_processes(&self) -> bool {
        !self.watch.library.root.as_deref().is_some_and(host_root::hides_processes)
    }

    fn list_processes(&self) -> Vec<navarch_proto::api::GpuProcess> {
        let listed =
            |nvml: &Nvml, index| Ok(nvml_readings::listed(nvml, index).unwrap_or_default());
        let mut all = self.of_each("list the processes of", listed).unwrap_or_default().concat();
        all.retain(|process| !nvml_readings::is_daemon(process));
        all.sort_by_key(|process| process.pid);
        all.dedup_by_key(|process| process.pid);
        all
    }

    fn processes_by_gpu(&self) -> Option<Vec<(String, Vec<u32>)>> {
        let all = self.of_each("list the processes of", nvml_readings::process_ids).ok()?;
        Some(all.into_iter().flatten().collect())
    }

    fn is_in_device_order(&self) -> bool {
        self.holds_for_all(|device, index| Ok(device.minor_number()? == index))
    }

    /// GPUs with NVLink can be reset individually from Ampere on, whose compute capability is 8.
    /// Source: `--gpu-reset` in nvidia-smi(1).
    fn resets_singly(&self) -> bool {
        self.holds_for_all(|device, _| Ok(device.cuda_compute_capability()?.major >= 8))
    }

    fn links(&self) -> Result<Vec<GpuLinks>, GpuError> {
        self.of_each("read the links of", links::read)
    }

    fn driver_fault(&self) -> Option<DriverFault> {
        self.watch.library.fault()
    }

    fn release(&self) {
        self.watch.library.release();
    }

    fn resume(&self) {
        self.watch.library.resume();
    }

    fn take_news(&self) -> GpuEvents {
        self.watch.buffer().take()
    }

    fn xid_watch(&self) -> XidWatch {
        match self.driver_fault() {
            Some(fault) if fault.kind == DriverFaultKind::NotInstalled => return XidWatch::NoGpus,
            Some(fault) => return XidWatch::Blind(fault.reason),
            None => {}
        }
        if self.watch.watching.load(Ordering::Acquire) {
            return XidWatch::Watching;
        }
        let reason = self.watch.unwatched_reason.lock();
        XidWatch::Blind(reason.clone())
    }
}

impl Watch {
    fn ended(&self, reason: &str) {
        reason.clone_into(&mut self.unwatched_reason.lock());
        self.watching.store(false, Ordering::Release);
    }

    fn buffer(&self) -> MutexGuard<'_, GpuBuffer> {
        self.buffer.lock()
    }
}

/// Runs the watcher thread until the source is dropped, reloading NVML as needed.
fn watch_library(shared: &Weak<Watch>) {
    // A receive timeout on an unused channel serves as a sleep that needs no async runtime.
    let (_sender, pause) = sync_channel::<()>(0);
    while let Some(watch) = shared.upgrade() {
        watch.library.retry();
        let library = watch.library.get();
        let has_failed = watch.library.fault().is_some();
        if let Err(error) = &library {
            watch.ended(&error.0);
        }
        drop(watch);
        if let Ok(nvml) = library {
            watch_gpus(&nvml, shared);
        }
        let wait = if has_failed { RETRY_AFTER } else { Duration::from_millis(WAIT_MS.into()) };
        let _ = pause.recv_timeout(wait);
    }
}

/// Waits for XIDs and reads counters until NVML is released or the source is dropped.
fn watch_gpus(nvml: &Arc<Nvml>, shared: &Weak<Watch>) {
    let (_sender, pause) = sync_channel::<()>(0);
    let (mut set, mut repairs, mut losses) = (None, RepairStates::default(), Losses::default());
    for round in 0_u64.. {
        if set.is_none() && round.is_multiple_of(READ_EVERY) {
            set = begin(nvml, shared);
        }
        let waited = match &set {
            Some(set) => set.wait(WAIT_MS),
            None => {
                let _ = pause.recv_timeout(Duration::from_millis(WAIT_MS.into()));
                Err(NvmlError::Timeout)
            }
        };
        let Some(watch) = shared.upgrade().filter(|watch| watch.library.is_current(nvml)) else {
            return;
        };
        watch.library.close_if_changing(watch.clock.now());
        match waited {
            Ok(data) => {
                let event = health_event(&data, watch.clock.wall_ms());
                watch.buffer().add_event(event);
            }
            Err(NvmlError::Timeout) => {}
            Err(error) => {
                set = None;
                mark_unwatched(shared, &format!("waiting for XIDs failed: {error}"));
            }
        }
        if round.is_multiple_of(READ_EVERY) {
            read_gpus(nvml, &watch, &mut repairs, &mut losses);
        }
    }
}

/// Subscribes to XID events. This is done at startup, and again if a lost GPU breaks the
/// subscription. Returns `None` on failure.
fn begin<'a>(nvml: &'a Nvml, shared: &Weak<Watch>) -> Option<EventSet<'a>> {
    match register(nvml) {
        Ok(set) => {
            let watch = shared.upgrade()?;
            watch.watching.store(true, Ordering::Release);
            Some(set)
        }
        Err(reason) => {
            mark_unwatched(shared, &reason);
            None
        }
    }
}

/// Registers for XID events on all GPUs. Lost GPUs are skipped, because they emit no more XIDs.
fn register(nvml: &Nvml) -> Result<EventSet<'_>, String> {
    let count = nvml.device_count().map_err(|error| error.to_string())?;
    let mut set = nvml.create_event_set().map_err(|error| error.to_string())?;
    let mut lost = None;
    for index in 0..count {
        match nvml.device_by_index(index).and_then(|device| device.uuid().map(|_| device)) {
            Ok(device) => {
                set = device.register_events(EventTypes::CRITICAL_XID_ERROR, set).map_err(
                    |error| format!("cannot subscribe to XID events of GPU {index}: {error}"),
                )?;
            }
            Err(error) => lost = Some(format!("GPU {index} does not respond: {error}")),
        }
    }
    match lost {
        Some(reason) if count == 1 => Err(reason),
        _ => Ok(set),
    }
}

fn mark_unwatched(shared: &Weak<Watch>, reason: &str) {
    if let Some(watch) = shared.upgrade() {
        tracing::warn!(reason, "cannot watch the driver's XID events");
        watch.ended(reason);
    }
}

/// Reads the counters, temperature and repair state of each GPU. A lost GPU gives an event; any
/// other that does not respond is left to the health checks.
fn read_gpus(nvml: &Nvml, watch: &Watch, repairs: &mut RepairStates, losses: &mut Losses) {
    let wall_ms = watch.clock.wall_ms();
    for index in 0..nvml.device_count().unwrap_or(0) {
        let gpu_index = i32::try_from(index).unwrap_or(i32::MAX);
        let found = nvml.device_by_index(index).and_then(|device| Ok((device.uuid()?, device)));
        let loss = losses.read(gpu_index, found.as_ref().map(|(uuid, _)| &**uuid), wall_ms);
        loss.into_iter().for_each(|event| watch.buffer().add_event(event));
        let Ok((uuid, device)) = found else { continue };
        let errors = |kind| device.total_ecc_errors(kind, EccCounter::Volatile).ok();
        let events = repairs.read(&device, gpu_index, &uuid, wall_ms);
        events.into_iter().for_each(|event| watch.buffer().add_event(event));
        let temperature = device.temperature(TemperatureSensor::Gpu).ok();
        let reading = GpuReading {
            gpu_index,
            gpu_uuid: uuid,
            wall_ms,
            corrected: errors(MemoryError::Corrected),
            uncorrected: errors(MemoryError::Uncorrected),
            temperature,
            slowdown: slowdown(&device, temperature),
        };
        watch.buffer().add_reading(reading);
    }
}

/// Returns the GPU's thermal slowdown threshold in degrees Celsius. Newer GPUs report only a margin
/// to an undisclosed limit, so their current temperature is returned while they are thermally
/// throttled.
fn slowdown(device: &Device<'_>, temperature: Option<u32>) -> Option<u32> {
    if let Ok(limit) = device.temperature_threshold(TemperatureThreshold::Slowdown) {
        return Some(limit);
    }
    match device.current_throttle_reasons() {
        Ok(reasons) => {
            temperature.filter(|_| reasons.contains(ThrottleReasons::HW_THERMAL_SLOWDOWN))
        }
        Err(_) => Some(HOT),
    }
}

fn health_event(data: &EventData<'_>, wall_ms: u64) -> HealthEvent {
    let code = match data.event_data {
        Some(XidError::Value(code)) => code.to_string(),
        _ => "unknown".to_owned(),
    };
    HealthEvent {
        timestamp: Some(from_unix_ms(wall_ms)),
        gpu_index: data
            .device
            .index()
            .ok()
            .and_then(|index| i32::try_from(index).ok())
            .unwrap_or(-1),
        gpu_uuid: data.device.uuid().unwrap_or_default(),
        system: HealthWatchSystem::Driver.into(),
        event_type: HealthEventType::Xid.into(),
        message: format!("XID {code}"),
        metrics: [("xid_code".to_owned(), code)].into(),
        event_id: String::new(),
    }
}
