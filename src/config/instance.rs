//! The `instance_manager` block.

use navarch_proto::fleet::Settings;

use crate::key::{
    block::keys,
    types::{HOUR_MS, MINUTE_MS, duration, duration_or_zero, switch},
};

keys! {
    /// Timeouts of instances. An orphan is a machine with this cluster's tag but without an
    /// instance record.
    pub(crate) static INSTANCE_MANAGER: Settings = "instance-manager" {
        /// From the launch until the provider reports the machine as running; `2h` more with
        /// `market: flex`. Default: `45m`, or `registration_timeout` if that is longer.
        boot_timeout: duration() => boot_timeout_ms;
        /// From running until the agent registers.
        registration_timeout: duration().default(10 * MINUTE_MS) => registration_timeout_ms;
        /// How often these timeouts are checked.
        stale_check_interval: duration().default(MINUTE_MS) => stale_check_interval_ms;
        /// How long records of terminated instances and nodes are kept.
        retain_terminated: duration_or_zero().default(24 * HOUR_MS).keeps_zero()
            => retain_terminated_ms;
        /// How long a launch request may be unanswered before `explain` reports it. Without
        /// idempotency keys, it may then be abandoned.
        launch_timeout: duration().default(5 * MINUTE_MS) => launch_timeout_ms;
        /// How often providers are searched for orphans.
        orphan_sweep_interval: duration().default(2 * MINUTE_MS) => orphan_sweep_interval_ms;
        /// The age at which an orphan is handled.
        orphan_min_age: duration().default(5 * MINUTE_MS) => orphan_min_age_ms;
        /// What happens to orphans.
        orphans: switch("terminate", "report").default(false).keeps_zero() => orphans_report_only;
        /// A machine that fails sooner counts as a failed launch. Default: half of
        /// `registration_timeout`.
        min_ready_time: duration() => min_ready_ms;
        /// The first pause after a machine fails before `min_ready_time`. It doubles, up to 60
        /// times this value. Default: a fifth of `registration_timeout`.
        launch_backoff: duration() => launch_backoff_ms;
    }
}
