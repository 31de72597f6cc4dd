use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use navarch_host::FileLimit;
use tokio::net::UdpSocket;

/// Reads the machine's names and resource usage from procfs.
pub(super) struct System {
    proc_dir: PathBuf,
    last: Option<CpuTimes>,
}

/// The host name and kernel version. Each is empty if unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Facts {
    pub(super) hostname: String,
    pub(super) kernel_version: String,
}

/// CPU time since boot, in clock ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CpuTimes {
    busy: u64,
    total: u64,
}

/// Returns the kernel's boot ID, which changes on every boot.
pub(super) fn boot_id(proc_dir: &Path) -> io::Result<String> {
    let text = FileLimit::DEFAULT.read_text(proc_dir.join("sys/kernel/random/boot_id"))?;
    Ok(text.trim().to_owned())
}

/// Returns the time since the machine booted (proc_uptime(5)).
pub(super) fn uptime(proc_dir: &Path) -> Option<Duration> {
    let text = FileLimit::DEFAULT.read_text(proc_dir.join("uptime")).ok()?;
    Duration::try_from_secs_f64(text.split_ascii_whitespace().next()?.parse().ok()?).ok()
}

impl System {
    pub(super) fn new(proc_dir: PathBuf) -> Self {
        Self { proc_dir, last: None }
    }

    pub(super) fn facts(&self) -> Facts {
        Facts {
            hostname: self.read("sys/kernel/hostname").trim().to_owned(),
            kernel_version: self.read("sys/kernel/osrelease").trim().to_owned(),
        }
    }

    /// Returns the CPU utilization since the previous call, or since boot on the first call.
    /// Returns 0 if it cannot be read.
    pub(super) fn cpu_percent(&mut self) -> f64 {
        let Some(now) = parse_cpu(&self.read("stat")) else {
            return 0.0;
        };
        let before = self.last.replace(now).unwrap_or(CpuTimes { busy: 0, total: 0 });
        percent(now.busy.saturating_sub(before.busy), now.total.saturating_sub(before.total))
    }

    /// Returns the percentage of memory that is not available to processes, or 0 if it cannot be
    /// read.
    pub(super) fn memory_percent(&self) -> f64 {
        parse_memory(&self.read("meminfo"))
            .map_or(0.0, |(available, total)| percent(total.saturating_sub(available), total))
    }

    fn read(&self, name: &str) -> String {
        FileLimit::DEFAULT.read_text(self.proc_dir.join(name)).unwrap_or_default()
    }
}

/// Returns the local IP address used to reach `endpoint` (`host:port`), or an empty string if there
/// is no route.
pub(super) async fn address_towards(endpoint: &str) -> String {
    for local in ["0.0.0.0:0", "[::]:0"] {
        let Ok(socket) = UdpSocket::bind(local).await else {
            continue;
        };
        // Connecting a UDP socket only performs a route lookup and sends no packets.
        if socket.connect(endpoint).await.is_ok()
            && let Ok(address) = socket.local_addr()
        {
            return address.ip().to_string();
        }
    }
    String::new()
}

/// Parses the first line of `/proc/stat`: user nice system idle iowait irq softirq steal guest
/// guest_nice. Guest time is skipped because user time includes it (proc(5)).
fn parse_cpu(text: &str) -> Option<CpuTimes> {
    let line = text.lines().find(|line| line.starts_with("cpu "))?;
    let ticks: Vec<u64> = line
        .split_ascii_whitespace()
        .skip(1)
        .take(8)
        .map(str::parse)
        .collect::<Result<_, _>>()
        .ok()?;
    let idle = ticks.get(3)? + ticks.get(4).unwrap_or(&0);
    let total = ticks.iter().sum();
    Some(CpuTimes { busy: total - idle, total })
}

/// Parses available and total memory, in kB. Kernels before 3.14 have no `MemAvailable`, so free
/// plus cached memory is used there.
fn parse_memory(text: &str) -> Option<(u64, u64)> {
    let field = |name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
        line.split_ascii_whitespace().next()?.parse::<u64>().ok()
    };
    let total = field("MemTotal")?;
    let available = field("MemAvailable").or_else(|| Some(field("MemFree")? + field("Cached")?))?;
    Some((available, total))
}

#[allow(
    clippy::cast_precision_loss,
    reason = "the precision loss does not matter for a percentage"
)]
fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 {
        return 0.0;
    }
    (part as f64 / whole as f64 * 100.0).clamp(0.0, 100.0)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    const STAT: &str = "cpu  100 20 30 800 50 5 5 10 60 0\ncpu0 1 2 3 4 5 6 7 8 9 10\nintr 1\n";

    #[rstest]
    #[case(STAT, Some((170, 1020)))]
    #[case("cpu  1 2 3 4\n", Some((6, 10)))]
    #[case("cpu  1 2 x 4\n", None)]
    #[case("cpu  1\n", None)]
    #[case("", None)]
    fn cpu_busy_time_excludes_iowait_and_counts_guest_time_once(
        #[case] text: &str,
        #[case] expected: Option<(u64, u64)>,
    ) {
        assert_eq!(parse_cpu(text).map(|times| (times.busy, times.total)), expected);
    }

    #[rstest]
    #[case("MemTotal:  1000 kB\nMemFree: 100 kB\nMemAvailable:   700 kB\n", Some((700, 1000)))]
    #[case("MemTotal:  1000 kB\nMemFree: 100 kB\nCached: 300 kB\n", Some((400, 1000)))]
    #[case("MemFree: 100 kB\n", None)]
    #[case("MemTotal: many kB\n", None)]
    fn page_cache_counts_as_available_memory(
        #[case] text: &str,
        #[case] expected: Option<(u64, u64)>,
    ) {
        assert_eq!(parse_memory(text), expected);
    }

    proptest! {
        #[test]
        fn procfs_parsers_do_not_panic_on_arbitrary_text(text in "(cpu |MemTotal:)?[ 0-9a-z\n]{0,80}") {
            let _ = (parse_cpu(&text), parse_memory(&text));
        }
    }

    #[test]
    fn cpu_usage_covers_the_time_since_the_previous_reading() {
        let directory = tempfile::tempdir().unwrap();
        let stat = directory.path().join("stat");
        let mut system = System::new(directory.path().to_owned());
        fs::write(&stat, "cpu  100 0 0 900\n").unwrap();
        assert_eq!(system.cpu_percent(), 10.0);
        fs::write(&stat, "cpu  175 0 0 925\n").unwrap();
        assert_eq!(system.cpu_percent(), 75.0);
        assert_eq!(system.cpu_percent(), 0.0);
        fs::remove_file(&stat).unwrap();
        assert_eq!(system.cpu_percent(), 0.0);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn real_procfs_yields_plausible_metrics() {
        let mut system = System::new(PathBuf::from("/proc"));
        assert!(!system.facts().kernel_version.is_empty());
        assert!((0.0..=100.0).contains(&system.cpu_percent()));
        let memory = system.memory_percent();
        assert!(memory > 0.0 && memory < 100.0, "{memory}");
    }

    #[tokio::test]
    async fn internal_ip_is_the_source_address_of_the_route_to_the_replica() {
        assert_eq!(address_towards("127.0.0.1:9").await, "127.0.0.1");
        assert_eq!(address_towards("no such host:9").await, "");
    }
}
