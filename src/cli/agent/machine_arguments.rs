//! The flags that `navarch agent` and `navarch agent check` share.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use clap::Args;
use navarch_agent::{
    AgentConfig, BmcAccess, Diagnostic, MachineOptions,
    gpu::{self, FakeGpus, GpuSource},
};
use navarch_agent_protocol::machine_checks::{MAX_CUSTOM_CHECKS, check_custom_name};

use crate::invocation::Invocation;

/// Maximum value of `--fake-gpus`.
const MAX_FAKE_GPUS: i64 = 64;

/// Flags that select where the agent reads the machine's state, and what it checks.
#[derive(Clone, Debug, Args)]
pub(crate) struct MachineArguments {
    /// Simulate N GPUs instead of querying NVML
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(0..=MAX_FAKE_GPUS))]
    fake_gpus: Option<u8>,
    /// Expected number of GPUs; the boot check fails if the node has fewer
    #[arg(long, value_name = "N")]
    expected_gpus: Option<usize>,
    /// Custom check: a program or socket with Nagios exit codes; may be repeated
    #[arg(long = "check", value_name = "NAME=/PROGRAM ARG...", value_parser = parse_check)]
    checks: Vec<(String, Diagnostic)>,
    /// How to read the BMC's sensors: ipmitool with its options, the repair helper's socket, or
    /// `none` [default: either of the first two, if --sys-dir shows a BMC]
    #[arg(long, value_name = "/PROGRAM ARG...", value_parser = parse_ipmitool)]
    ipmitool: Option<BmcAccess>,
    /// Kernel log to scan for faults: a device, a file in the same format, or `none` [default:
    /// /dev/kmsg, or none with --fake-gpus]
    #[arg(long, value_name = "PATH")]
    kmsg: Option<PathBuf>,
    /// Path to the host's /proc, for an agent that runs in a container
    #[arg(long, value_name = "DIR", default_value = "/proc")]
    proc_dir: PathBuf,
    /// Path to the host's /sys, or `none` to check no ports, PCIe links, memory or drives [default:
    /// /sys, or none with --fake-gpus]
    #[arg(long, value_name = "DIR")]
    sys_dir: Option<PathBuf>,
    /// Path to the host's root directory, for an agent that runs in a container; the agent finds the
    /// GPU driver there, and expects every GPU on the host's PCI bus
    #[arg(long, value_name = "DIR")]
    root_dir: Option<PathBuf>,
}

fn parse_check(text: &str) -> Result<(String, Diagnostic), String> {
    let (name, program) = Diagnostic::parse(text)
        .map_err(|_| "use NAME=/path/to/program, followed by space-separated arguments")?;
    check_custom_name(&name)?;
    Ok((name, program))
}

fn parse_ipmitool(text: &str) -> Result<BmcAccess, &'static str> {
    match text {
        "none" => Ok(BmcAccess::Off),
        _ => text
            .parse()
            .map(BmcAccess::Through)
            .map_err(|_| "use an absolute path, followed by space-separated arguments, or `none`"),
    }
}

impl MachineArguments {
    /// Returns a path flag's value or `default`. With `--fake-gpus` there is no default, so that
    /// the real machine's state is not read.
    fn path(&self, given: Option<&PathBuf>, default: &str) -> Option<PathBuf> {
        match given {
            Some(path) => Some(path.clone()).filter(|path| path.as_os_str() != "none"),
            None => self.fake_gpus.is_none().then(|| PathBuf::from(default)),
        }
    }

    /// Returns whether the GPUs are simulated.
    pub(crate) fn is_simulated(&self) -> bool {
        self.fake_gpus.is_some()
    }

    /// Checks that the path given with `--kmsg` exists.
    pub(crate) fn check_kernel_log(&self) -> Result<(), String> {
        match self.kmsg.as_ref().filter(|one| one.as_os_str() != "none" && !one.exists()) {
            Some(path) => Err(format!(
                "--kmsg {} does not exist; specify the kernel log's path, or `none`",
                path.display()
            )),
            None => Ok(()),
        }
    }

    pub(crate) fn options(&self) -> Result<MachineOptions, String> {
        // Validate `--sys-dir`, because a mistyped path would make every expected network port
        // appear to be missing.
        if let Some(path) =
            self.sys_dir.as_ref().filter(|one| one.as_os_str() != "none" && !one.is_dir())
        {
            return Err(format!(
                "--sys-dir {} is not a directory; specify the mount point of sysfs",
                path.display()
            ));
        }
        if let Some(path) = self.root_dir.as_ref().filter(|path| !path.is_dir()) {
            return Err(format!(
                "--root-dir {} is not a directory; specify the mount point of the host's /",
                path.display()
            ));
        }
        let mut checks = BTreeMap::new();
        for (name, program) in &self.checks {
            if checks.insert(name.clone(), program.clone()).is_some() {
                return Err(format!("--check {name} is given twice; rename or remove one"));
            }
        }
        if checks.len() > MAX_CUSTOM_CHECKS {
            let count = checks.len();
            return Err(format!(
                "--check is given {count} times; combine them into at most {MAX_CUSTOM_CHECKS}"
            ));
        }
        let mut options = MachineOptions::new(self.path(self.sys_dir.as_ref(), "/sys"), checks);
        options.bmc = self.ipmitool.clone().unwrap_or_default();
        Ok(options)
    }

    pub(crate) fn config(&self, node_id: String, invocation: &Invocation) -> AgentConfig {
        let gpus: Arc<dyn GpuSource> = match self.fake_gpus {
            Some(count) => Arc::new(FakeGpus::new(&node_id, usize::from(count))),
            None => gpu::detect_in(self.root_dir.clone(), &invocation.clock, &*invocation.spawner),
        };
        AgentConfig {
            gpus,
            expected_gpus: self.expected_gpus,
            kernel_log: self
                .path(self.kmsg.as_ref(), "/dev/kmsg")
                .filter(|path| path.as_os_str() != "/dev/null"),
            proc_dir: self.proc_dir.clone(),
            ..AgentConfig::new(node_id)
        }
    }
}
