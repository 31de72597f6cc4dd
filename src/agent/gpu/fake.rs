use navarch_host::Mutex;
use navarch_proto::api::{GpuInfo, GpuMetrics, HealthEvent};

use super::{GpuBuffer, GpuError, GpuEvents, GpuSource, XidWatch};

/// Memory size of a fake GPU in bytes: 80 GiB, like an H100.
const MEMORY: i64 = 80 << 30;

/// Simulated GPUs. Utilization follows a random walk, and temperature, power and memory usage are
/// derived from it.
#[derive(Debug)]
pub struct FakeGpus {
    node_id: String,
    /// Utilization of each GPU, in percent.
    utilization: Mutex<Vec<f64>>,
    buffer: Mutex<GpuBuffer>,
}

impl FakeGpus {
    /// Creates `count` fake GPUs whose UUIDs are derived from `node_id`.
    pub fn new(node_id: &str, count: usize) -> Self {
        Self {
            node_id: node_id.to_owned(),
            utilization: Mutex::new((0..count).map(|_| rand::random_range(20.0..90.0)).collect()),
            buffer: Mutex::default(),
        }
    }

    /// Queues a health event for the next report. If the buffer is full, an event is dropped and
    /// counted.
    pub fn inject(&self, event: HealthEvent) {
        self.buffer.lock().add_event(event);
    }
}

impl GpuSource for FakeGpus {
    fn name(&self) -> &'static str {
        "fake"
    }

    fn may_block(&self) -> bool {
        false
    }

    fn describe(&self) -> Result<Vec<GpuInfo>, GpuError> {
        let count = self.utilization.lock().len();
        let digest = blake3::hash(self.node_id.as_bytes()).to_hex();
        let gpus = (0..count).map(|index| GpuInfo {
            index: i32::try_from(index).unwrap_or(i32::MAX),
            uuid: format!("GPU-fake-{}-{index}", self.node_id),
            name: "Fake H100 80GB".to_owned(),
            pci_bus_id: format!("0000:{:02x}:00.0", index + 1),
            memory_total: MEMORY,
            driver_version: "550.54.15".to_owned(),
            cuda_version: "12.4".to_owned(),
            serial_number: format!("FAKE-{}-{index}", &digest[..10]),
            board_part_number: "FAKE-H100".to_owned(),
            inforom_version: "FAKE.0001".to_owned(),
        });
        Ok(gpus.collect())
    }

    #[allow(
        clippy::cast_possible_truncation,
        reason = "percentages, degrees, watts and bytes all fit their types"
    )]
    #[allow(clippy::cast_precision_loss, reason = "the value is simulated")]
    fn sample(&self) -> Result<Vec<GpuMetrics>, GpuError> {
        let mut gpus = self.utilization.lock();
        let samples = gpus.iter_mut().enumerate().map(|(index, utilization)| {
            *utilization = (*utilization + rand::random_range(-5.0..5.0)).clamp(0.0, 100.0);
            let share = *utilization / 100.0;
            GpuMetrics {
                gpu_index: i32::try_from(index).unwrap_or(i32::MAX),
                temperature: (35.0 + 40.0 * share) as i32,
                power_usage: (80.0 + 600.0 * share) as i32,
                utilization_percent: *utilization,
                memory_used: (MEMORY as f64 * (0.05 + 0.85 * share)) as i64,
            }
        });
        Ok(samples.collect())
    }

    fn is_in_device_order(&self) -> bool {
        true
    }

    fn resets_singly(&self) -> bool {
        true
    }

    fn take_news(&self) -> GpuEvents {
        self.buffer.lock().take()
    }

    fn xid_watch(&self) -> XidWatch {
        XidWatch::Watching
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fake_gpu_metrics_stay_in_plausible_ranges() {
        let gpus = FakeGpus::new("n1", 8);
        assert_eq!(gpus.describe().unwrap().len(), 8);
        for _ in 0..1_000 {
            for gpu in gpus.sample().unwrap() {
                assert!((30..85).contains(&gpu.temperature), "{gpu:?}");
                assert!((0.0..=100.0).contains(&gpu.utilization_percent), "{gpu:?}");
                assert!((0..=MEMORY).contains(&gpu.memory_used), "{gpu:?}");
            }
        }
    }
}
