//! Encodes GPU readings that the agent could not obtain. They are sentinel values in the existing
//! fields, because an older replica would ignore a new field and read the absent value as 0. Every
//! release treats a utilization of NaN as unknown.

use crate::api::{GpuInfo, GpuMetrics};

impl GpuInfo {
    /// Returns whether the serial number, the part number or the InfoROM version is known.
    #[doc(hidden)]
    pub fn has_identity(&self) -> bool {
        [&self.serial_number, &self.board_part_number, &self.inforom_version] != [""; 3]
    }
}

impl GpuMetrics {
    /// GPU metrics in which every reading is unknown.
    pub const UNKNOWN: Self = Self {
        gpu_index: 0,
        temperature: -1,
        power_usage: -1,
        utilization_percent: f64::NAN,
        memory_used: -1,
    };

    /// Returns the temperature in degrees Celsius, if it is known.
    pub fn known_temperature(&self) -> Option<i32> {
        (self.temperature >= 0).then_some(self.temperature)
    }

    /// Returns the power draw in watts, if it is known.
    pub fn known_power_usage(&self) -> Option<i32> {
        (self.power_usage >= 0).then_some(self.power_usage)
    }

    /// Returns the utilization from 0 to 100 percent, if it is known.
    pub fn known_utilization(&self) -> Option<f64> {
        (self.utilization_percent >= 0.0).then(|| self.utilization_percent.min(100.0))
    }

    /// Returns the used memory in bytes, if it is known.
    pub fn known_memory_used(&self) -> Option<i64> {
        (self.memory_used >= 0).then_some(self.memory_used)
    }
}
